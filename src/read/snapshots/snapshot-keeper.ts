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
  JOINT_SPACE,
  type FileRecord,
  type FileRef,
} from '../../cache/file-catalog.ts';
import {
  segmentKeyOf,
  segmentKeysOf,
  type SegmentKey,
  type SegmentCache,
} from '../../cache/segment-cache.ts';
import {
  currentOf,
  isDeadSpace,
  snapshotJobs,
  snapshotSetAt,
  type SnapshotState,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { recordsBelow } from './spaces.ts';
import {
  recordIn,
  spacesOf,
  isSharedSpace,
  passSpaceOf,
  spacesIn,
} from '../../cache/snapshots/shared-spaces.ts';
import type { SharingParts } from '../../cache/snapshots/sharing-catalog.ts';
import { PromisedSegments } from '../../cache/snapshots/promised-segments.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import { isSpace } from '../../base/model/snapshots/snapshot-path.ts';
import { SnapshotSets } from '../../cluster/state/snapshots/snapshot-sets.ts';

export interface SnapshotKeeperOptions extends SharingParts {
  readonly state: { readonly current: SnapshotState; onChange(listener: () => void): () => void };
  readonly cache: Pick<SegmentCache, 'lookup' | 'lease' | 'releaseLease'> & {
    openLeaseHolders(): readonly JobId[];
    settleLease(job: JobId): void;
    leasesOf(key: SegmentKey): JobId[];
    endLease(key: SegmentKey, job: JobId): unknown;
    awaitProtection(protect: () => Promise<unknown>): void;
    whenRead(): Promise<void>;
  };
  /** No snapshot keeps these versions any more: the judge of versions may drop them. */
  readonly onGivenUp: (records: readonly FileRecord[]) => Promise<unknown>;
  readonly logger: Logger;
}

interface KeptFile {
  /** Only a whole record is noted. */
  readonly record: FileRecord | FileRef;
  /** Of its segments. Absent: all. */
  readonly indexes?: readonly number[];
}

export class SnapshotKeeper {
  readonly #options: SnapshotKeeperOptions;
  readonly #unsubscribe: () => void;
  /** The work on the catalogue, one step after the other. */
  #work: Promise<void> = Promise.resolve();
  readonly #promised = new PromisedSegments();
  #leased: Promise<void> | undefined;
  #isSweepQueued = false;
  #sets = SnapshotSets.of();
  /** The roots of the running loads of snapshots, by number. */
  #living = new Map<number, string>();
  /** Roots at which some of them have ended. Empty: any. */
  readonly #unswept = new Set(['']);
  #lastSnapshot = 0;
  #isClosed = false;

  constructor(options: SnapshotKeeperOptions) {
    this.#options = options;
    options.cache.awaitProtection(() => (this.#leased = this.#queue(() => this.#leaseAll())));
    // The index on the disk has the leases of snapshots that were removed since.
    void options.cache.whenRead().then(() => this.#release());
    this.#unsubscribe = options.state.onChange(() => {
      this.#follow();
    });
    this.#follow();
  }

  /** Resolves when the leases were taken again after a start. Never rejects. */
  async whenLeased(): Promise<void> {
    await this.#leased;
  }

  /**
   * Keeps those of these segments of snapshots that this peer has.
   * @returns the indexes that are kept, for each file
   */
  async keep(files: readonly Required<KeptFile>[]): Promise<number[][]> {
    const { catalog } = this.#options;
    const kept = await this.#lease(files);
    const records = files.flatMap(({ record }, at) =>
      kept[at]?.length && 'mtimeMs' in record ? record : [],
    );
    if (records.length === 0) return kept;
    const here = await catalog.getAll(records.map(nameOf));
    const held = records
      .filter((_, at) => !here[at])
      .flatMap((record) => this.#holdersOf(record).map((space) => recordIn(space, record)));
    const known = await catalog.getAll(held.map(nameOf));
    await this.#note(held.filter((_, at) => !known[at]));
    return kept;
  }

  /**
   * Ends the leases of the segments that `findSpare` finds kept by other peers. One that this peer is asked
   * to keep meanwhile stays.
   * @returns those whose leases have ended
   */
  release<Segment extends { readonly record: FileRecord; readonly index: number }>(
    findSpare: () => Promise<readonly Segment[]>,
  ): Promise<Segment[]> {
    return this.#promised.during(async (isPromised) => {
      const spare = await findSpare();
      const released = spare.filter(
        ({ record, index }) => !isPromised(segmentKeyOf(record, index)),
      );
      for (const { record, index } of released)
        for (const space of spacesOf(record))
          this.#options.cache.endLease(segmentKeyOf(record, index), space as JobId);
      return released;
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unsubscribe();
    await this.#work;
  }

  async #note(records: readonly FileRecord[]): Promise<void> {
    const { catalog, snapshotRecords } = this.#options;
    await snapshotRecords.notes.add(records.filter(({ space }) => isSharedSpace(space)));
    const parts = records
      .filter(({ space }) => !isSharedSpace(space))
      .map((record) => ({ ...record, space: partsSpaceOf(record.space ?? '') }));
    const known = await catalog.getAll(parts.map(nameOf));
    const unknown = parts.filter(({ version }, at) => known[at]?.version !== version);
    if (unknown.length > 0) await catalog.putAll(unknown);
  }

  #follow(): void {
    const { current } = this.#options.state;
    if (current.lastSnapshot === 0) return;
    // At once, so that a free which has removed a snapshot finds its segments without a lease.
    this.#release();
    for (const { root, before } of current.snapshots.changesSince(this.#sets)) {
      for (const { space } of before?.snapshots ?? []) {
        if (!isDeadSpace(current, space)) continue;
        this.#options.cache.releaseLease(space as JobId);
        this.#unswept.add(root);
      }
    }
    this.#sets = current.snapshots;
    const living = new Map<number, string>();
    for (const { snapshotNumber = 0, spec } of snapshotJobs(current))
      living.set(snapshotNumber, spec.path);
    for (const [name, root] of this.#living) if (!living.has(name)) this.#unswept.add(root);
    // This peer has skipped entries of the log, in which a snapshot may have come and gone.
    const newCount = current.lastSnapshot - this.#lastSnapshot;
    if (newCount > Number(living.has(current.lastSnapshot))) this.#unswept.add('');
    [this.#living, this.#lastSnapshot] = [living, current.lastSnapshot];
    if (this.#unswept.size === 0) return;
    if (this.#isSweepQueued) return;
    this.#isSweepQueued = true;
    void this.#queue(() => this.#sweep());
  }

  /** A published snapshot ends with a change of its set, which {@link #follow} sees. */
  #release(): void {
    const { cache, state } = this.#options;
    for (const holder of cache.openLeaseHolders().filter(isSpace)) {
      if (isDeadSpace(state.current, passSpaceOf(holder))) cache.releaseLease(holder);
      else if (this.#sets.withSpace(holder)) cache.settleLease(holder);
    }
  }

  #queue(step: () => Promise<void>): Promise<void> {
    return (this.#work = this.#work.then(step).catch((thrown: unknown) => {
      this.#options.logger.warn('the metadata of snapshots could not be read', errorFields(thrown));
    }));
  }

  async #leaseAll(): Promise<void> {
    const { catalog, snapshotRecords } = this.#options;
    const walks = [this.#pagesOf(JOINT_SPACE), snapshotRecords.notes.joints('')];
    for await (const { space } of spacesIn(catalog)) walks.push(this.#pagesOf(space));
    for (const walk of walks) {
      for await (const page of walk) {
        if (this.#isClosed) return;
        await this.#lease(page.map((record) => ({ record })));
      }
    }
  }

  /** @returns the indexes that are leased, for each file */
  async #lease(files: readonly KeptFile[]): Promise<number[][]> {
    const { cache } = this.#options;
    const all: { readonly keys: SegmentKey[]; readonly others: JobId[] }[] = [];
    for (const { record, indexes } of files) {
      const [first, ...others] = this.#holdersOf(record);
      const keys: SegmentKey[] = [];
      all.push({ keys, others });
      if (first === undefined) continue;
      for (const key of indexes?.map((index) => segmentKeyOf(record, index)) ??
        segmentKeysOf(record)) {
        this.#promised.promise(key);
        // After a start a look-up brings the segment into the index.
        if (cache.lease(key, first) || ((await cache.lookup(key)) && cache.lease(key, first)))
          keys.push(key);
      }
    }
    // Leases of one holder in a row cost the least.
    for (const [holder, ofHolder] of groupBy(all, ({ others }) => others))
      for (const key of ofHolder.flatMap(({ keys }) => keys)) cache.lease(key, holder);
    return all.map(({ keys }) => keys.map(({ index }) => index));
  }

  #holdersOf(record: FileRef): JobId[] {
    const spaces = spacesOf(record).map(passSpaceOf) as JobId[];
    return spaces.filter((space) => !isDeadSpace(this.#options.state.current, space));
  }

  /** Deletes the records of dead spaces. */
  async #sweep(): Promise<void> {
    const { catalog, state, snapshotRecords } = this.#options;
    this.#isSweepQueued = false;
    for (const root of this.#unswept) {
      this.#unswept.delete(root);
      await snapshotRecords.sweep(
        root,
        (records) => this.#giveUp(records),
        () => this.#isClosed,
      );
    }
    for await (const { space } of spacesIn(catalog)) {
      if (!isDeadSpace(state.current, passSpaceOf(space))) continue;
      this.#release();
      for await (const page of this.#pagesOf(space)) {
        await this.#giveUp(page);
        await catalog.deleteAll(page.map(nameOf));
      }
    }
  }

  async #giveUp(records: readonly FileRecord[]): Promise<void> {
    const givenUp = records.filter((record) => this.#isGivenUp(record));
    if (givenUp.length > 0) await this.#options.onGivenUp(givenUp);
  }

  /** What a load has brought since the current snapshot stays cached, for its next attempt. */
  #isGivenUp(record: FileRecord): boolean {
    const { state, cache } = this.#options;
    const set = snapshotSetAt(state.current, record.path);
    const number = Math.min(
      ...spacesOf(record).map((space) => Number.parseInt(space.slice(1), 10)),
    );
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
