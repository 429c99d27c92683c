/** Finds and removes deleted and replaced files on all members for a load, and does this peer's part of that. */
import { lastPassOver } from '../../cluster/state/records/loaded-paths.ts';
import type { JobId, PeerId } from '../../base/ids.ts';
import { gather, type Call } from '../../base/calls/peer-call.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
} from '../../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentCache, type SegmentKey } from '../../cache/segment-cache.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { CachedFile, Caches } from '../../load/job/leader/deleted-files.ts';
import type { FileReader } from '../../read/engine/file-reader.ts';
import { comparePaths } from '../../stores/path.ts';
import { MergedCatalogue } from '../../repair/verify/merged-catalogue.ts';
import type { ChangeQueue } from '../../versions/change-queue.ts';
import type { Owners } from '../../base/model/placement.ts';
import {
  updateOtherHolders,
  type OtherHoldersOptions,
  type UpdatedHolders,
} from '../../versions/loads/other-holders.ts';
import type { PassNumber } from '../../versions/loads/pass-number.ts';
import type { Reload } from '../../versions/loads/reloaded-bytes.ts';

/** `knownTo`: the newest number of the log when its removal began. Peers of 0.9.0 send none. */
export type RemovedRecord = FileRecord & { readonly knownTo?: number };

export interface RemovalLinkOptions extends Omit<OtherHoldersOptions, 'placement'> {
  readonly calls: OtherHoldersOptions['calls'] & {
    readonly deletedCandidates: Call<ScanRequest, readonly FileRecord[]>;
    readonly holds: Call<readonly SegmentKey[], readonly boolean[]>;
    readonly reloadEnded: Call<Reload>;
    readonly deletedRemove: Call<readonly RemovedRecord[]>;
    readonly deletedRetire: Call<readonly FileRecord[]>;
  };
  readonly ring: { readPlacement(): Owners };
  readonly state: { readonly current: ClusterState };
  readonly catalog: FileCatalog;
  readonly queue: Pick<ChangeQueue, 'add'>;
  readonly cache: Pick<SegmentCache, 'retire'>;
  readonly readers: Pick<FileReader, 'forget' | 'readThroughBelow'>;
}

export class RemovalLink implements Caches {
  readonly #options: RemovalLinkOptions;

  constructor(options: RemovalLinkOptions) {
    this.#options = options;
    options.calls.deletedCandidates.handle((request) => this.#candidatesHere(request));
    options.calls.deletedRemove.handle((records) => this.#removeHere(records));
    options.calls.deletedRetire.handle((records) => this.#retireHere(records));
  }

  async *files(
    roots: readonly string[],
    { notHeldBy, unreached }: { notHeldBy: JobId | undefined; unreached: Set<PeerId> },
  ): AsyncGenerator<CachedFile> {
    const { calls, ring } = this.#options;
    const scan = (peer: PeerId, request: ScanRequest): Promise<readonly FileRecord[]> =>
      calls.deletedCandidates.askTogether(peer, {
        ...request,
        ...(notHeldBy !== undefined && { notHeldBy }),
      });
    const merged = new MergedCatalogue(roots, { scan }, ring.readPlacement());
    yield* merged.files();
    for (const peer of merged.unread) unreached.add(peer);
  }

  async remove(records: readonly FileRecord[], unreached: Set<PeerId>): Promise<void> {
    const { calls, ring, queue, state } = this.#options;
    const removed = records.map((record) => ({ ...record, knownTo: state.current.changes.last }));
    await queue.add(records.map(({ path, version }) => ({ kind: 'removal', path, version })));
    // The change brings no segments, and tells nobody when they are gone.
    const { members, isReachable } = ring.readPlacement();
    for (const peer of this.unreachable()) unreached.add(peer);
    const { failed } = await gather(members.filter(isReachable), (peer) =>
      calls.deletedRemove.askTogether(peer, removed),
    );
    for (const peer of failed) unreached.add(peer);
  }

  async retire(records: readonly FileRecord[]): Promise<void> {
    const { members, isReachable } = this.#options.ring.readPlacement();
    await this.#options.calls.deletedRetire.askAll(members.filter(isReachable), records);
  }

  update(files: readonly CachedFile[], number: PassNumber | undefined): Promise<UpdatedHolders> {
    const others = files.flatMap(({ records }) =>
      [...records].map(([peer, record]) => ({ peer, record })),
    );
    return updateOtherHolders(
      { ...this.#options, placement: this.#options.ring.readPlacement() },
      others,
      number,
    );
  }

  async dropOutdated(reload: Reload): Promise<readonly PeerId[]> {
    const { calls, ring } = this.#options;
    const { members, isReachable } = ring.readPlacement();
    const asked = members.filter(isReachable);
    return [...this.unreachable(), ...(await calls.reloadEnded.askAll(asked, reload)).failed];
  }

  unreachable(): readonly PeerId[] {
    const { members, isReachable } = this.#options.ring.readPlacement();
    return members.filter((peer) => !isReachable(peer));
  }

  /** Records, and the files that were read through this peer without a load. */
  async #candidatesHere(request: ScanRequest): Promise<readonly FileRecord[]> {
    const { catalog, readers } = this.#options;
    const read = await readers.readThroughBelow(request);
    const all = [...read, ...(await catalog.scan(request))];
    const byPath = new Map(all.map((record) => [record.path, record]));
    return [...byPath.values()]
      .sort((a, b) => comparePaths(a.path, b.path))
      .slice(0, request.limit);
  }

  /**
   * The records go first, so that no repair restores the segments. Another version stays. So does a file that a later
   * pass may have found in the store again: the removal's entry in the log decides about that one.
   */
  async #removeHere(all: readonly RemovedRecord[]): Promise<void> {
    const { catalog, readers, state } = this.#options;
    const records = all.filter(
      ({ path, knownTo = Infinity }) => lastPassOver(state.current, path) <= knownTo,
    );
    const names = records.map(({ path }) => path);
    const same = (await catalog.getAll(names)).flatMap((record, at) =>
      record && record.version === records[at]?.version ? record : [],
    );
    await catalog.deleteAll(same.map(nameOf));
    for (const { path, version } of all) readers.forget(path, version);
    await this.#retireHere(records);
  }

  async #retireHere(records: readonly FileRecord[]): Promise<void> {
    for (const record of records)
      for (const key of segmentKeysOf(record)) await this.#options.cache.retire(key);
  }
}
