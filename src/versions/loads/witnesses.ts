/**
 * Tells which version of a file is loaded while its only metadata owner is away.
 *
 * A member sends the records that it alone owns to its *witness*: the next reachable member in the order of
 * the ids. The witness stores them in a space of its own. Nothing is ever served by such a record. It only shows
 * that the store's state is not the loaded one, so a load does not wait for the witness.
 */
import { gather, type Call } from '../../base/calls/peer-call.ts';
import { sleep, type Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Owners } from '../../base/model/placement.ts';
import {
  isCorrupt,
  nameOf,
  WITNESS_SPACE as space,
  type FileCatalog,
  type FileRecord,
} from '../../cache/file-catalog.ts';
import type { ChangesInForce } from '../changes-in-force.ts';

type Records = readonly FileRecord[];
export type WitnessedRecord = FileRecord & { readonly heldAt: PeerId };

export interface WitnessSearch {
  readonly calls: { readonly records: Pick<Call<readonly string[], Records>, 'ask'> };
  readonly changes: Pick<ChangesInForce, 'doubts' | 'isFreed' | 'loadMarks'>;
  readonly placement: () => Pick<Owners, 'members' | 'isReachable'>;
}

export interface WitnessesOptions extends Omit<WitnessSearch, 'calls'> {
  readonly self: PeerId;
  readonly calls: { readonly witness: Call<Records> };
  readonly catalog: Pick<FileCatalog, 'putAll' | 'deleteAll'>;
  readonly isMember: (peer: PeerId) => boolean;
  readonly clock: Clock;
}

/** Of the members that are asked. Those before the witness may have been away, or may be new. */
const CANDIDATE_COUNT = 3;
const BATCH_MAX_COUNT = 1000;
/** Beyond this backlog, the witness gets a record with the next walk of repair. */
const WAITING_MAX_COUNT = 50_000;
/** Between small batches, each of which costs the witness a sync. */
const GATHER_MS = 50;

/** By path, the newest record that one of these members has and that no change has overtaken. Never rejects. */
export async function witnessedAt(
  { calls, changes, placement }: WitnessSearch,
  owners: ReadonlySet<PeerId>,
  paths: readonly string[],
): Promise<ReadonlyMap<string, WitnessedRecord>> {
  const asked = new Set([...owners].flatMap((owner) => candidatesOf(placement(), owner)));
  const names = paths.map((path) => nameOf({ path, space }));
  const { responses } = await gather([...asked], (peer) => calls.records.ask(peer, names));
  const records = ([...responses.values()].flat() as WitnessedRecord[])
    .filter((record) => owners.has(record.heldAt) && isStillHeld(changes, record))
    .sort((a, b) => (a.loadNumber ?? 0) - (b.loadNumber ?? 0));
  return new Map(records.map((record) => [record.path, record]));
}

/** The witness of a member while all are reachable. */
export function witnessOf({ members }: Pick<Owners, 'members'>, owner: PeerId): PeerId | undefined {
  return candidatesOf({ members, isReachable: () => true }, owner)[0];
}

export class Witnesses {
  readonly #options: WitnessesOptions;
  readonly #waiting: FileRecord[] = [];
  #sending: Promise<void> | undefined;

  constructor(options: WitnessesOptions) {
    this.#options = options;
    options.calls.witness.handle((records, heldAt) =>
      options.catalog.putAll(records.map((record) => ({ ...record, heldAt, space }))),
    );
  }

  /** Sends those of this member's records that need a witness. */
  tell(records: Records): void {
    if (this.#waiting.length > WAITING_MAX_COUNT) return;
    for (const record of records) if (needsWitness(record)) this.#waiting.push(record);
    if (this.#waiting.length > 0) this.#sending ??= this.#sendWaiting();
  }

  /** For a page of the catalogue, after members have come or gone. Deletes what nobody would ask for. */
  async repair(page: Records): Promise<void> {
    const { self, catalog, changes, placement, isMember } = this.#options;
    const witnessed = page.filter((record): record is WitnessedRecord => record.space === space);
    const owners = [...new Set(witnessed.map(({ heldAt }) => heldAt))].filter(
      (owner) => isMember(owner) && candidatesOf(placement(), owner).includes(self),
    );
    const useless = witnessed.filter(
      (it) => !owners.includes(it.heldAt) || !isStillHeld(changes, it),
    );
    if (useless.length > 0) await catalog.deleteAll(useless.map(nameOf));
    const own = page.filter(needsWitness);
    if (own.length > 0) await this.#send(own);
  }

  async #sendWaiting(): Promise<void> {
    while (this.#waiting.length > 0) {
      await this.#send(this.#waiting.splice(0, BATCH_MAX_COUNT));
      if (this.#waiting.length < BATCH_MAX_COUNT) await sleep(this.#options.clock, GATHER_MS);
    }
    this.#sending = undefined;
  }

  async #send(records: Records): Promise<void> {
    const { self, calls, placement } = this.#options;
    const bare = records.map(
      ({ attributes: _, comparison: _sum, loadedBy: _job, ...rest }) => rest,
    );
    for (const candidate of candidatesOf(placement(), self)) {
      const { failed } = await gather([candidate], (peer) => calls.witness.ask(peer, bare));
      if (failed.length === 0) return;
    }
  }
}

/** Records have a number only once all peers know the space. Selectors may match guests alone. */
function needsWitness(record: FileRecord): boolean {
  const isLoaded = record.space === undefined && record.loadNumber !== undefined;
  return isLoaded && record.replicaCount === 1 && !record.isDoubted && !isCorrupt(record);
}

function isStillHeld(changes: WitnessSearch['changes'], witnessed: WitnessedRecord): boolean {
  const { space: _, heldAt, ...record } = witnessed;
  return !(
    changes.doubts(record) ||
    changes.isFreed(record) ||
    changes.loadMarks.isBehind(heldAt, record)
  );
}

function candidatesOf(
  { members, isReachable }: ReturnType<WitnessSearch['placement']>,
  owner: PeerId,
): PeerId[] {
  const sorted = members.filter((peer) => isReachable(peer)).sort();
  const onwards = [...sorted.filter((it) => it > owner), ...sorted.filter((it) => it < owner)];
  return onwards.slice(0, CANDIDATE_COUNT);
}
