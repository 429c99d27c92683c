/**
 * Keeps the segments of snapshots on this peer, and lets go of them when a snapshot is gone.
 *
 * A segment stays while the space of a snapshot leases it: eviction, expiry, quotas, frees and reloads all
 * spare leased segments. The index logs hold leases only as far as they have room, so after a start the
 * leases are taken again from the catalogue, and the cache drops nothing until then. No other peer is
 * asked, so nothing is lost because a peer was away or a record was on its way.
 */
import { errorFields } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import {
  nameOf,
  partsSpaceOf,
  type FileCatalog,
  type FileRecord,
} from '../../cache/file-catalog.ts';
import {
  segmentKeyOf,
  segmentKeysOf,
  segmentName,
  type SegmentKey,
  type SegmentCache,
} from '../../cache/segment-cache.ts';
import {
  currentOf,
  isDeadSpace,
  snapshotJobs,
  snapshotSetAt,
  type SnapshotState,
} from '../../cluster/state/records/snapshot-record.ts';
import { isSpace, passSpaceOf, recordsBelow, spacesIn } from './spaces.ts';

export interface SnapshotKeeperOptions {
  readonly state: { readonly current: SnapshotState; onChange(listener: () => void): () => void };
  readonly catalog: FileCatalog;
  readonly cache: Pick<SegmentCache, 'lookup' | 'lease' | 'releaseLease'> & {
    leaseHolders(): ReadonlySet<JobId>;
    leasesOf(key: SegmentKey): JobId[];
    endLease(key: SegmentKey, job: JobId): unknown;
    awaitLeases(lease: () => Promise<unknown>): void;
  };
  /** No snapshot keeps these versions any more: the judge of versions may drop them. */
  readonly onGivenUp: (records: readonly FileRecord[]) => Promise<unknown>;
  readonly logger: Logger;
}

export class SnapshotKeeper {
  readonly #options: SnapshotKeeperOptions;
  readonly #unsubscribe: () => void;
  /** The work on the catalogue, one step after the other. */
  #work: Promise<void> = Promise.resolve();
  /** For each release that is under way, the segments that were kept since it began. */
  readonly #promised = new Set<Set<string>>();
  #isSweepQueued = false;
  #seen = '';
  #isClosed = false;

  constructor(options: SnapshotKeeperOptions) {
    this.#options = options;
    options.cache.awaitLeases(() => this.#queue(() => this.#leaseAll()));
    this.#unsubscribe = options.state.onChange(() => {
      this.#follow();
    });
    this.#follow();
  }

  /**
   * Keeps those of these segments of snapshots that this peer has.
   * @returns the indexes that are kept, for each file
   */
  async keep(
    files: readonly { readonly record: FileRecord; readonly indexes: readonly number[] }[],
  ): Promise<number[][]> {
    const { catalog, state } = this.#options;
    const kept: number[][] = [];
    for (const { record, indexes } of files) {
      const isLive = record.space && !isDeadSpace(state.current, record.space);
      kept.push(isLive ? await this.#lease(record, indexes) : []);
    }
    const held = files.filter((_, at) => kept[at]?.length).map(({ record }) => record);
    const parts = held.map((record) => ({ ...record, space: partsSpaceOf(record.space ?? '') }));
    const known = await catalog.getAll([...held, ...parts].map(nameOf));
    const unknown = parts.filter(
      ({ version }, at) => !known[at] && known[held.length + at]?.version !== version,
    );
    if (unknown.length > 0) await catalog.putAll(unknown);
    return kept;
  }

  /**
   * Ends the leases of the segments that `findSpare` finds kept by other peers. One that this peer is asked
   * to keep meanwhile stays: peers with different rings might else let go of it in trust of each other.
   */
  async release(space: string, findSpare: () => Promise<readonly SegmentKey[]>): Promise<void> {
    const promised = new Set<string>();
    this.#promised.add(promised);
    try {
      for (const key of await findSpare()) {
        if (!promised.has(segmentName(key))) this.#options.cache.endLease(key, space as JobId);
      }
    } finally {
      this.#promised.delete(promised);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unsubscribe();
    await this.#work;
  }

  #follow(): void {
    const { current } = this.#options.state;
    if (current.lastSnapshot === 0) return;
    // At once, so that a free which has removed a snapshot finds its segments without a lease.
    this.#release();
    const kept = [...current.snapshots.values()].flatMap(({ snapshots }) => snapshots);
    const living = [...kept, ...snapshotJobs(current)].map(({ id }) => id);
    const seen = [current.lastSnapshot, ...living].join();
    if (seen === this.#seen) return;
    this.#seen = seen;
    if (this.#isSweepQueued) return;
    this.#isSweepQueued = true;
    void this.#queue(() => this.#sweep());
  }

  #release(): void {
    const { cache, state } = this.#options;
    for (const holder of cache.leaseHolders()) {
      if (isSpace(holder) && isDeadSpace(state.current, holder)) cache.releaseLease(holder);
    }
  }

  #queue(step: () => Promise<void>): Promise<void> {
    return (this.#work = this.#work.then(step).catch((thrown: unknown) => {
      this.#options.logger.warn('the metadata of snapshots could not be read', errorFields(thrown));
    }));
  }

  async #leaseAll(): Promise<void> {
    for await (const space of spacesIn(this.#options.catalog)) {
      for await (const page of this.#pagesOf(space)) {
        for (const record of page) await this.#lease(record);
      }
    }
  }

  async #lease(record: FileRecord, indexes?: readonly number[]): Promise<number[]> {
    const { cache } = this.#options;
    const holder = passSpaceOf(record.space ?? '') as JobId;
    const leased: number[] = [];
    for (const key of indexes?.map((index) => segmentKeyOf(record, index)) ??
      segmentKeysOf(record)) {
      for (const names of this.#promised) names.add(segmentName(key));
      // After a start a look-up brings the segment into the index.
      if (cache.lease(key, holder) || ((await cache.lookup(key)) && cache.lease(key, holder)))
        leased.push(key.index);
    }
    return leased;
  }

  /** Deletes the records of dead spaces. */
  async #sweep(): Promise<void> {
    const { catalog, state, onGivenUp } = this.#options;
    this.#isSweepQueued = false;
    for await (const space of spacesIn(catalog)) {
      if (!isDeadSpace(state.current, passSpaceOf(space))) continue;
      this.#release();
      for await (const page of this.#pagesOf(space)) {
        const givenUp = page.filter((record) => this.#isGivenUp(record));
        if (givenUp.length > 0) await onGivenUp(givenUp);
        await catalog.deleteAll(page.map(nameOf));
      }
    }
  }

  /** What a load has brought since the current snapshot stays cached, for its next attempt. */
  #isGivenUp(record: FileRecord): boolean {
    const { state, cache } = this.#options;
    const set = snapshotSetAt(state.current, record.path);
    const number = Number.parseInt(record.space?.slice(1) ?? '', 10);
    if (set && number > currentOf(set).number) return false;
    return ![...segmentKeysOf(record)].some((key) => cache.leasesOf(key).some(isSpace));
  }

  async *#pagesOf(space: string): AsyncGenerator<readonly FileRecord[]> {
    for await (const page of recordsBelow((scan) => this.#options.catalog.scan(scan), space)) {
      if (this.#isClosed) return;
      yield page;
    }
  }
}
