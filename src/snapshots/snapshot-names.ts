/**
 * The files of a snapshot, from the catalogues of all peers.
 *
 * A listing is whole or fails, and a file is missing only if the snapshot never had it. The certificate
 * proves that while every member responds and none has come, gone or started again. Otherwise the records
 * are counted, once for each set of members.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import type { Clock } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import {
  nameOf,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
} from '../cache/file-catalog.ts';
import { segmentKeysOf, type SegmentKey } from '../cache/segment-store.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { startsDigestOf, type SnapshotRecord } from '../cluster/snapshot-record.ts';
import type { FilePage } from '../files/door.ts';
import { listFiles, type LeftOut } from '../files/names.ts';
import { recordAtHomes, type ReadNetwork, type ReadPlacement } from '../files/read-network.ts';
import { pagesOf } from '../ufs/browse.ts';
import type { Run } from './runs.ts';
import { scanIn } from './spaces.ts';

export interface SnapshotNamesOptions {
  readonly state: () => ClusterState;
  readonly catalog: Pick<FileCatalog, 'get' | 'scan'>;
  readonly network: ReadNetwork;
  readonly placement: () => ReadPlacement;
  readonly clock: Clock;
}

/** The files of a snapshot of which no reachable peer has the name, or some segment. */
export interface MissingFiles {
  readonly count: number;
  /** Some of those whose names are known. */
  readonly examples: readonly string[];
}

const PAGE_MAX_COUNT = 1000;
const EXAMPLE_MAX_COUNT = 10;
const COUNT_MAX_COUNT = 1000;
/** A member that has failed to list is left out for this time. */
const LEFT_OUT_MS = 5000;
const ATTEMPT_MAX_COUNT = 3;

export class SnapshotNames {
  readonly #options: SnapshotNamesOptions;
  /** By space and members: whether these have all records. */
  readonly #counts = new BoundedMap<string, Promise<boolean>>(COUNT_MAX_COUNT);
  readonly #silentUntilMs = new Map<PeerId, number>();
  readonly #leftOut: LeftOut = {
    has: (peer) => this.#options.clock.nowMs() < (this.#silentUntilMs.get(peer) ?? -Infinity),
    add: (peer) => this.#silentUntilMs.set(peer, this.#options.clock.nowMs() + LEFT_OUT_MS),
  };

  constructor(options: SnapshotNamesOptions) {
    this.#options = options;
  }

  /** A link to the member has opened. */
  noteAlive(peer: PeerId): void {
    this.#silentUntilMs.delete(peer);
  }

  /** Undefined: the snapshot has no such file. @throws snapshot_lost, peer_unreachable */
  async get(snapshot: SnapshotRecord, path: string): Promise<FileRecord | undefined> {
    const { catalog, network, placement } = this.#options;
    const name = nameOf({ path, space: snapshot.space });
    const search = { network, placement: placement(), isFreed: () => false };
    const found = (await catalog.get(name)) ?? (await recordAtHomes(search, path, name));
    if (found) return found;
    const page = await this.#scan(snapshot, { root: path, limit: 1 });
    if (page.files[0]?.path === path) return page.files[0];
    await this.#requireWhole(snapshot, page, path);
    return undefined;
  }

  /** @throws snapshot_lost, peer_unreachable */
  async list(snapshot: SnapshotRecord, request: ScanRequest): Promise<Run<FileRecord>> {
    const page = await this.#scan(snapshot, request);
    await this.#requireWhole(snapshot, page, request.root);
    return { items: page.files, end: page.next };
  }

  async missing(root: string, snapshot: SnapshotRecord): Promise<MissingFiles> {
    const examples: string[] = [];
    let count = snapshot.fileCount;
    for await (const { files } of this.#pagesOf(snapshot, root)) {
      const keys = await this.#unheld(files.flatMap((record) => [...segmentKeysOf(record)]));
      const paths = [...new Set(keys.map(({ path }) => path))];
      count -= files.length - paths.length;
      examples.push(...paths.slice(0, EXAMPLE_MAX_COUNT - examples.length));
    }
    return { count, examples };
  }

  async #unheld(all: readonly SegmentKey[]): Promise<readonly SegmentKey[]> {
    const { network, placement } = this.#options;
    const { members, self, isReachable } = placement();
    let keys = all;
    for (const peer of members) {
      if (peer !== self && (!isReachable(peer) || this.#leftOut.has(peer))) continue;
      const held = await network.holds(peer, keys).catch(() => []);
      keys = keys.filter((_, at) => held[at] !== true);
    }
    return keys;
  }

  async #requireWhole(
    snapshot: SnapshotRecord,
    { unanswered = [] }: FilePage,
    path: string,
  ): Promise<void> {
    const state = this.#options.state();
    const starts = startsDigestOf(state);
    if (unanswered.length === 0 && starts === snapshot.starts) return;
    const name = [snapshot.space, starts, ...unanswered].join(' ');
    const counted = this.#counts.get(name) ?? this.#count(snapshot, path);
    this.#counts.set(name, counted);
    // Records may have been on their way between peers, so only a whole count is kept.
    const isWhole = await counted.catch(() => false);
    if (isWhole) return;
    this.#counts.delete(name);
    const what = `snapshot ${snapshot.id} cannot tell the names at ${path}`;
    if (unanswered.length === 0) {
      throw new RingloadError('snapshot_lost', `${what}: some of them were on a peer that is gone`);
    }
    const away = unanswered.map((peer) => state.members.get(peer)?.address ?? peer).join(', ');
    throw new RingloadError('peer_unreachable', `${what}: some of them are only on ${away}`);
  }

  async #count(snapshot: SnapshotRecord, path: string): Promise<boolean> {
    let count = 0;
    const scheme = path.slice(0, path.indexOf('://') + 3);
    for await (const { files } of this.#pagesOf(snapshot, scheme)) count += files.length;
    return count === snapshot.fileCount;
  }

  #pagesOf(snapshot: SnapshotRecord, root: string): AsyncGenerator<FilePage> {
    return pagesOf((after) => this.#scan(snapshot, { root, after, limit: PAGE_MAX_COUNT }));
  }

  /** A member that has just fallen silent still counts as reachable: the next attempt is without it. */
  async #scan({ space }: SnapshotRecord, request: ScanRequest): Promise<FilePage> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await listFiles(this.#options, scanIn(space, request), this.#leftOut);
      } catch (thrown) {
        if (attempt === ATTEMPT_MAX_COUNT) throw thrown;
      }
    }
  }
}
