/**
 * Tells listings where the names of a loaded path can be found: at the reachable members, and at a guest also
 * in its own catalogue.
 */
import type { PeerId } from '../base/ids.ts';
import type { ReadPlacement } from '../base/model/placement.ts';
import type { KnownNamesOptions } from '../read/engine/listing/known-names.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { RingRanges } from '../versions/sums/ring-sums.ts';
import { summedAmong } from '../versions/sums/summed-members.ts';
import type { KeptNames } from './kept-names.ts';
import { touches } from '../cluster/state/records/loaded-paths.ts';

export interface NameBasisOptions {
  readonly ring: { readPlacement(): ReadPlacement };
  readonly changes: Pick<ChangesInForce, 'loadMarks'>;
  readonly ranges: RingRanges;
  /** Undefined on a member. */
  readonly guestNames: KeptNames | undefined;
}

type Ranges = KnownNamesOptions['ranges'];

export class NameBasis {
  readonly #options: NameBasisOptions;

  constructor(options: NameBasisOptions) {
    this.#options = options;
  }

  reachable(): PeerId[] {
    const { members, isReachable } = this.#options.ring.readPlacement();
    return members.filter(isReachable);
  }

  ranges(asked: Parameters<Ranges>[0]): ReturnType<Ranges> {
    const { guestNames, ranges } = this.#options;
    const query = { ...asked, peers: summedAmong(this.#options, asked.root, asked.peers) };
    // A guest also lists its own records.
    const hasCopies = guestNames?.selections().some((it) => touches(it.paths, asked.root));
    return (hasCopies && guestNames?.ranges(query)) || ranges(query);
  }

  /** The members whose names would be missing from a listing of the path that asks only the members in `asked`. */
  async absentAt(path: string, asked: readonly PeerId[]): Promise<PeerId[]> {
    const { guestNames, ring } = this.#options;
    const whole = await guestNames?.wholeAt(path);
    const isAbsent = (peer: PeerId) => whole?.unanswered.includes(peer) ?? !asked.includes(peer);
    return ring.readPlacement().members.filter(isAbsent);
  }
}
