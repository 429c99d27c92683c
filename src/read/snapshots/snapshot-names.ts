/**
 * The files of a snapshot, from the catalogues of all peers.
 *
 * A listing is whole or fails, and a file is missing only if the snapshot never had it. The certificate
 * proves that while fewer members are silent than there are copies, and none has come, gone or started
 * again. Otherwise the sums of the members prove it (`name-proofs.ts`), once for each set of them.
 *
 * A member that has removed the snapshot counts as silent. A cut-off peer does not know of that removal.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Clock } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { nameOf, type FileCatalog, type FileRecord } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  startsDigestOf,
  type SnapshotRecord,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import type { FilePage } from '../engine/door.ts';
import type { LevelScan } from '../engine/records/level-scan.ts';
import { listFiles, type SkippedMembers } from '../engine/records/names.ts';
import { recordAtHomes, type ReadNetwork } from '../engine/sources/read-network.ts';
import type { ReadPlacement } from '../../base/model/placement.ts';
import type { Run } from './runs.ts';
import { scanIn } from './spaces.ts';
import type { GuestNames } from '../engine/records/record-search.ts';
import { type NameProofs, sureCopiesOf } from './name-proofs.ts';

export interface SnapshotNamesOptions {
  readonly state: () => ClusterState;
  readonly catalog: Pick<FileCatalog, 'get' | 'scan'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  readonly proofs: Pick<NameProofs, 'prove'>;
  /** Present on a guest. Its records count only if they are all, because the proofs are about members. */
  readonly kept: GuestNames | undefined;
  readonly clock: Clock;
}

const PROOF_MAX_COUNT = 1000;
/** A member that has failed to list is left out for this time. */
const LEFT_OUT_MS = 5000;
const ATTEMPT_MAX_COUNT = 3;

export class SnapshotNames {
  readonly #options: SnapshotNamesOptions;
  /** By space and members: the number of the proof that these have all records. */
  readonly #proofs = new BoundedMap<string, Promise<number | undefined>>(PROOF_MAX_COUNT);
  #proofCount = 0;
  readonly #silentUntilMs = new Map<PeerId, number>();

  constructor(options: SnapshotNamesOptions) {
    this.#options = options;
  }

  /** A link to the member has opened. */
  noteAlive(peer: PeerId): void {
    this.#silentUntilMs.delete(peer);
  }

  /** Undefined: the snapshot has no such file. @throws snapshot_lost, peer_unreachable */
  async get(snapshot: SnapshotRecord, path: string): Promise<FileRecord | undefined> {
    const { catalog, network, placement, kept } = this.#options;
    const name = nameOf({ path, space: snapshot.space });
    const search = {
      network,
      placement: placement(),
      isFreed: () => false,
      needsSlow: () => false,
    };
    const isWhole = kept && (await kept.wholeAt(name));
    const own = await catalog.get(name);
    if (own ?? isWhole) return own;
    const found = await recordAtHomes(search, path, name);
    if (found) return found;
    const hasFile = ({ files }: FilePage): boolean => files[0]?.path === path;
    const page = await this.#wholePage(snapshot, { root: path, limit: 1 }, hasFile);
    return hasFile(page) ? page.files[0] : undefined;
  }

  /** @throws snapshot_lost, peer_unreachable */
  async list(snapshot: SnapshotRecord, request: LevelScan): Promise<Run<FileRecord>> {
    const page = await this.#wholePage(snapshot, request);
    return { items: page.files, end: page.next };
  }

  /** Whether the verdict of the load proves that the other members have all records. */
  #isCertified(snapshot: SnapshotRecord, without: readonly PeerId[] = []): boolean {
    const starts = startsDigestOf(this.#options.state());
    return starts === snapshot.starts && without.length < sureCopiesOf(snapshot);
  }

  /**
   * A page from members that are known to have had all records when it began.
   * @param suffices whether a page will do without that proof
   */
  async #wholePage(
    snapshot: SnapshotRecord,
    request: LevelScan,
    suffices?: (page: FilePage) => boolean,
  ): Promise<FilePage> {
    const { kept } = this.#options;
    const scan = scanIn(snapshot.space, request);
    if (kept && (await kept.wholeAt(scan.root)))
      return listFiles({ ...this.#options, guestNames: kept }, scan);
    const { members, isSlow } = this.#options.placement();
    const slow = members.filter((peer) => isSlow?.(peer));
    if (slow.length > 0 && this.#isCertified(snapshot, slow)) {
      const page = await this.#scan(snapshot, request, slow);
      if (this.#isCertified(snapshot, page.unanswered)) return page;
    }
    let failed: string | undefined;
    for (let attempt = 1; ; attempt++) {
      const proofCount = this.#proofCount;
      const page = await this.#scan(snapshot, request);
      const { unanswered = [] } = page;
      const starts = startsDigestOf(this.#options.state());
      if (this.#isCertified(snapshot, unanswered) || suffices?.(page)) return page;
      const name = [snapshot.space, starts, ...unanswered].join(' ');
      if (name === failed || attempt > ATTEMPT_MAX_COUNT)
        throw this.#notWhole(snapshot, unanswered, request.root);
      const counted = this.#proofs.getOrInsertComputed(name, () =>
        this.#prove(snapshot, request.root, unanswered),
      );
      const proof = await counted.catch(() => undefined);
      if (proof !== undefined && proof <= proofCount) return page;
      if (proof !== undefined) continue;
      // Records may have been on their way between peers, so only a whole count is kept.
      this.#proofs.delete(name);
      failed = name;
    }
  }

  #notWhole({ id }: SnapshotRecord, unanswered: readonly PeerId[], path: string): RingloadError {
    const what = `snapshot ${id} cannot list the names at ${path}`;
    if (unanswered.length === 0) {
      return new RingloadError(
        'snapshot_lost',
        `${what}: some of them were on a peer that is gone`,
      );
    }
    const { members } = this.#options.state();
    const away = unanswered.map((peer) => members.get(peer)?.address ?? peer).join(', ');
    return new RingloadError('peer_unreachable', `${what}: some of them are only on ${away}`);
  }

  /** Resolves with the number of the proof, if all records are there without these members. */
  async #prove(
    snapshot: SnapshotRecord,
    path: string,
    without: readonly PeerId[],
  ): Promise<number | undefined> {
    const { placement, proofs } = this.#options;
    const peers = placement().members.filter((peer) => !without.includes(peer));
    return (await proofs.prove(snapshot.space, path, peers)) ? ++this.#proofCount : undefined;
  }

  /** A member that has just fallen silent still counts as reachable: the next attempt is without it. */
  async #scan(
    { space }: SnapshotRecord,
    request: LevelScan,
    without: readonly PeerId[] = [],
  ): Promise<FilePage> {
    const { clock } = this.#options;
    const lacking = new Set(without);
    const leftOut: SkippedMembers = {
      has: (peer) =>
        lacking.has(peer) || clock.nowMs() < (this.#silentUntilMs.get(peer) ?? -Infinity),
      add: (peer, thrown) => {
        if (toRingloadError(thrown).code === 'snapshot_lost') lacking.add(peer);
        else this.#silentUntilMs.set(peer, clock.nowMs() + LEFT_OUT_MS);
      },
    };
    for (let attempt = 1; ; attempt++) {
      try {
        return await listFiles(
          this.#options,
          { ...scanIn(space, request), wholeSpace: space },
          leftOut,
        );
      } catch (thrown) {
        if (attempt === ATTEMPT_MAX_COUNT) throw thrown;
      }
    }
  }
}
