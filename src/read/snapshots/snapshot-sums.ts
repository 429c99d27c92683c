/**
 * Proves by one number from each peer that some peers together have all records of a snapshot.
 *
 * A peer's *sum* is that of the digests of its records in the space. Records of a snapshot are only added,
 * so a process has for all its life what it has summed up once. It takes its sum from the certificate, or
 * reads its catalogue for it in the background after its start. The peers have all records if:
 *
 * - fewer of the certificate's peers than there are copies lack the sum that it has for them;
 * - or their total is a multiple of the snapshot's digest;
 * - or some peer has counted the files while the sums had this total.
 *
 * Nothing of this is stored, so a damaged or older catalogue has another sum and proves nothing.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import { DigestSum, recordDigestText } from '../../cache/digest.ts';
import { JOINT_SPACE, type FileCatalog, type RecordInventory } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { JobCheckpoint } from '../../cluster/state/records/job-record.ts';
import {
  isDeadSpace,
  spaceOfPass,
  startsDigestOf,
  type SnapshotRecord,
} from '../../cluster/state/records/snapshot-record.ts';
import { recordsBelow } from './spaces.ts';
import { isSharedSpace, spacesOf } from '../../cache/sharing/shared-spaces.ts';

export interface SumRequest {
  readonly space: string;
  /** True: the sum has to include the records that were added since the last one. */
  readonly isFresh?: boolean;
}

export interface SpaceSum extends RecordInventory {
  /** Of the peer's process. */
  readonly generation: number;
  /** Totals with which a count has found all records. */
  readonly counted: readonly string[];
}

export interface SnapshotSumsOptions {
  readonly self: PeerId;
  /** Start generation of this process. */
  readonly generation: number;
  readonly state: () => ClusterState;
  readonly catalog: Pick<FileCatalog, 'scan' | 'damageCount'>;
  readonly calls: { readonly snapshotSum: Call<SumRequest, SpaceSum> };
}

interface Known {
  own?: { readonly sum: Promise<RecordInventory>; readonly damageCount: number | undefined };
  /** It is kept here when its job leaves the state. */
  certificate?: ReadonlyMap<PeerId, RecordInventory>;
  counted: readonly string[];
}

const COUNTED_MAX_COUNT = 8;

/** Peers on which the certificate has found each record. */
export function sureCopiesOf({ replicaCount, on }: SnapshotRecord): number {
  return on ? 1 : replicaCount;
}

export class SnapshotSums {
  readonly #options: SnapshotSumsOptions;
  /** By space. */
  readonly #known = new Map<string, Known>();
  #seen: ClusterState['snapshots'] | undefined;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(options: SnapshotSumsOptions) {
    this.#options = options;
    options.calls.snapshotSum.handle(async ({ space, isFresh }) => {
      const known = this.#knownOf(space);
      if (isFresh) delete known.own;
      return {
        ...(await this.#own(space)),
        generation: options.generation,
        counted: known.counted,
      };
    });
  }

  /** Must be called after every change of the replicated state. */
  follow(): void {
    const { self, generation, catalog } = this.#options;
    const state = this.#options.state();
    // Before that the state may be an old one from this peer's log.
    if (state.snapshots === this.#seen || state.members.get(self)?.generation !== generation)
      return;
    this.#seen = state.snapshots;
    for (const space of this.#known.keys())
      if (isDeadSpace(state, space)) this.#known.delete(space);
    const starts = startsDigestOf(state);
    const all = [...state.snapshots.values()].flatMap(({ snapshots }) => snapshots);
    for (const snapshot of all.sort((a, b) => b.number - a.number)) {
      const { space } = snapshot;
      const known = this.#knownOf(space);
      const certified = this.#certificateOf(snapshot)?.get(self);
      if (known.own) continue;
      if (certified && snapshot.starts === starts && !catalog.damageCount) {
        known.own = { sum: Promise.resolve(certified), damageCount: catalog.damageCount };
        continue;
      }
      // A failure shows when the sum is asked for.
      this.#reading = this.#reading
        .then(() => (this.#known.has(space) ? this.#own(space) : undefined))
        .catch(() => undefined);
    }
  }

  /** True as soon as the sums that have come prove that these peers have all records. Never rejects. */
  prove(snapshot: SnapshotRecord, peers: readonly PeerId[]): Promise<boolean> {
    const request = { space: snapshot.space };
    const sums = new Map<PeerId, SpaceSum>();
    return new Promise((resolve) => {
      const asked = peers.map(async (peer) => {
        sums.set(peer, await this.#options.calls.snapshotSum.askTogether(peer, request));
        if (this.#areWhole(snapshot, sums)) resolve(true);
      });
      void Promise.allSettled(asked).then(() => resolve(false));
    });
  }

  /**
   * Notes that a count has found all records at these peers. Never rejects.
   * @param members as they were before the count
   */
  async noteCount(
    { space }: SnapshotRecord,
    peers: readonly PeerId[],
    members: ClusterState['members'],
  ): Promise<void> {
    const request = { space, isFresh: true };
    const { responses } = await this.#options.calls.snapshotSum.askAll(peers, request);
    const isSame = (peer: PeerId): boolean =>
      responses.get(peer)?.generation === members.get(peer)?.generation;
    if (peers.every(isSame)) this.#remember(space, totalOf([...responses.values()]));
  }

  #areWhole(snapshot: SnapshotRecord, sums: ReadonlyMap<PeerId, SpaceSum>): boolean {
    const certified = [...(this.#certificateOf(snapshot) ?? [])];
    const lacking = certified.filter(([peer, { digest }]) => sums.get(peer)?.digest !== digest);
    if (certified.length > 0 && lacking.length < sureCopiesOf(snapshot)) return true;
    const all = [...sums.values()];
    const total = totalOf(all);
    const copyCount = all.reduce((sum, each) => sum + each.recordCount, 0) / snapshot.fileCount;
    const copies = Array.from({ length: Math.floor(copyCount) }, () => snapshot);
    if (copies.length > 0 && totalOf(copies) === total) return true;
    if (!all.some(({ counted }) => counted.includes(total))) return false;
    this.#remember(snapshot.space, total);
    return true;
  }

  #remember(space: string, total: string): void {
    const known = this.#knownOf(space);
    known.counted = [...new Set([total, ...known.counted])].slice(0, COUNTED_MAX_COUNT);
  }

  #certificateOf({ space, jobId }: SnapshotRecord): Known['certificate'] {
    const known = this.#knownOf(space);
    const job = this.#options.state().jobs.get(jobId);
    if (job?.checkpoint && spaceOfPass(job, job.checkpoint.pass) === space)
      known.certificate ??= recordsIn(job.checkpoint);
    return known.certificate;
  }

  #own(space: string): Promise<RecordInventory> {
    const { damageCount } = this.#options.catalog;
    const sumOf = ({ own }: Known) => (own?.damageCount === damageCount ? own?.sum : undefined);
    const kept = sumOf(this.#knownOf(space));
    if (kept) return kept;
    // One walk serves all snapshots that share their records.
    const open = [...this.#known].filter(
      ([it, known]) => it === space || (isSharedSpace(it) && isSharedSpace(space) && !sumOf(known)),
    );
    const sums = this.#read(open.length > 1 ? JOINT_SPACE : space);
    for (const [each, known] of open) {
      const sum = sums.then((of) => of(each));
      known.own = { sum, damageCount };
      sum.catch(() => {
        if (known.own?.sum === sum) delete known.own;
      });
    }
    return sums.then((of) => of(space));
  }

  async #read(root: string): Promise<(space: string) => RecordInventory> {
    const sums = new Map<string, { recordCount: number; readonly digest: DigestSum }>();
    const sumOf = (space: string) => sums.get(space) ?? { recordCount: 0, digest: new DigestSum() };
    for await (const page of recordsBelow((scan) => this.#options.catalog.scan(scan), root)) {
      for (const record of page) {
        const digest = recordDigestText(record);
        for (const space of spacesOf(record)) {
          const sum = sumOf(space);
          sum.recordCount += 1;
          sum.digest.add(digest);
          sums.set(space, sum);
        }
      }
    }
    return (space) => ({ ...sumOf(space), digest: sumOf(space).digest.toString() });
  }

  #knownOf(space: string): Known {
    const known = this.#known.get(space) ?? { counted: [] };
    this.#known.set(space, known);
    return known;
  }
}

/** Of the peers that have any. */
function recordsIn({ expected }: JobCheckpoint): Map<PeerId, RecordInventory> {
  const sums = new Map<PeerId, RecordInventory>();
  for (const [peer, { recordCount, recordDigest: digest }] of Object.entries(expected))
    if (recordCount && digest) sums.set(peer as PeerId, { recordCount, digest });
  return sums;
}

function totalOf(sums: readonly { readonly digest: string }[]): string {
  const total = new DigestSum();
  for (const { digest } of sums) total.add(digest);
  return total.toString();
}
