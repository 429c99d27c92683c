/**
 * Makes records durable in groups: one sync for the data of all segments in the group, one append
 * to the sidecar, and one sync of the sidecar. Then the records take effect. While one group is
 * synced, the next one collects records, so a record waits for at most two syncs.
 *
 * Three waits make groups larger or give way to readers:
 * - A group in which no reader waits for a segment is held back for up to 100 ms while a reader
 *   waits for any fill. The commit of that fill then finds no sync in progress, and the held
 *   records are written with it.
 * - After a group of fewer than 16 records the next group collects for up to 20 ms, because a sync
 *   costs the same for one large segment as for several.
 * - Records that nobody waits for, such as leases, wait for up to 50 ms for one that needs a sync.
 *
 * Invariant: a record takes effect only after its data and the record itself are durable. A failed
 * sync is never repeated: the group fails, and its region is not written to any more. If the disk
 * refuses a write because it is full, only the group fails.
 */
import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoint.ts';
import type { Region } from '../../regions/region.ts';
import { isDiskFull } from './disk.ts';
import type { RegionFiles } from './region-files.ts';

/** Most records of a run. Each of them starts further work when it takes effect. */
const RUN_MAX_COUNT = 32;
/** Most runs in a group, which bounds the memory of one append. */
const GROUP_MAX_COUNT = 128;
/**
 * How long a group is held back for readers at most, and how often it checks whether readers still
 * wait.
 */
const REST_MAX_MS = 100;
const CHECK_INTERVAL_MS = 4;
/** How long the next group collects records after a group with fewer than `FEW_COUNT`. */
const GATHER_MS = 20;
const FEW_COUNT = 16;
const LAZY_MS = 50;

export interface NewRecord {
  readonly region: Region;
  /** True when the record describes data that was written since the last sync. */
  readonly isAboutNewData: boolean;
  /** Says whether a reader waits for the segment. Absent: the record is written without delay. */
  readonly urgency?: AwaitedNow | undefined;
  /** Returns the bytes of the record. Called when the group is written. */
  encode(): Uint8Array;
  /** Makes the durable record take effect. */
  apply?(indexOffset: number, recordBytes: number): void;
  /** Called once, when the record has taken effect or has failed. */
  ended?(): void;
}

/** Whether a reader waits at this moment. */
export interface AwaitedNow {
  readonly isUrgent: boolean;
}

/** The number of fills that readers wait for, and the clock for holding groups back. */
export interface CommitRest {
  readonly clock: Clock;
  readonly demands: { readonly value: number };
}

/** The part of the cache directory that a commit uses. */
export interface CommitTarget {
  readonly files: Pick<RegionFiles, 'syncData' | 'writeRecords' | 'keepRecords'>;
  /** @throws cache_io when the directory is out of service. */
  checkServing(): void;
  attempt<T>(action: string, work: () => Promise<T>): Promise<T>;
  abandon(region: Region): void;
  /** The disk is too full for a few more records. */
  writeRefused(): void;
  unpin(region: Region): void;
}

/** Records of one region that share a promise, and take effect in one turn of the event loop. */
class RecordRun {
  readonly region: Region;
  readonly records: NewRecord[] = [];
  readonly done: Promise<void>;
  /** Those of the records that somebody waits for. */
  readonly awaited: NewRecord[] = [];
  #settle: ((error?: RingloadError) => void) | undefined;

  constructor(region: Region) {
    this.region = region;
    this.done = new Promise((resolve, reject) => {
      this.#settle = (error) => (error ? reject(error) : resolve());
    });
  }

  /** Only the first call counts. */
  end(error?: RingloadError): void {
    if (this.#settle) this.records.forEach((record) => record.ended?.());
    this.#settle?.(error);
    this.#settle = undefined;
  }
}

export class GroupCommit {
  readonly #directory: CommitTarget;
  readonly #pending: RecordRun[] = [];
  /** Of the pending records, those that somebody waits for. */
  #pendingCount = 0;
  /** So many of them end the current pause. */
  #awaitedCount = 0;
  /** Callers of {@link idle} that wait: no group is held back then. */
  #idleCount = 0;
  #running: Promise<void> | undefined;
  readonly #rest: CommitRest | undefined;
  #wake: () => void = () => undefined;

  /** @param rest absent: no group is held back. */
  constructor(directory: CommitTarget, rest?: CommitRest) {
    this.#directory = directory;
    this.#rest = rest;
  }

  /**
   * Resolves when the record is durable and applied. Records that follow each other may get the same
   * promise.
   * @throws cache_io
   */
  commit(record: NewRecord): Promise<void> {
    return this.#add(record, false);
  }

  /**
   * Writes the record with the next group. Errors are ignored here: the directory has counted them.
   */
  commitLater(record: NewRecord): void {
    this.#add(record, true).catch(() => undefined);
  }

  #add(record: NewRecord, isLazy: boolean): Promise<void> {
    const { region } = record;
    const { state, id } = region;
    if (state !== 'open' && state !== 'sealed') {
      record.ended?.();
      const message = `cannot write to cache file ${id}: it is ${state}`;
      return Promise.reject(new RingloadError('cache_io', message));
    }
    let run = this.#pending.at(-1);
    if (run?.region !== region || run.records.length === RUN_MAX_COUNT) {
      run = new RecordRun(region);
      region.pinCount++;
      this.#pending.push(run);
    }
    run.records.push(record);
    if (!isLazy) {
      run.awaited.push(record);
      if (++this.#pendingCount === this.#awaitedCount || !isAhead(record)) this.#wake();
    }
    this.#running ??= this.#run();
    return run.done;
  }

  /** Resolves when nothing is pending. */
  async idle(): Promise<void> {
    this.#idleCount++;
    this.#wake();
    while (this.#running) await this.#running;
    this.#idleCount--;
  }

  async #run(): Promise<void> {
    // Wait for the next turn of the event loop, so that all commits of this turn share the first
    // group.
    await new Promise((resolve) => setImmediate(resolve));
    while (this.#pending.length > 0) {
      if (this.#pendingCount === 0) await this.#pause(LAZY_MS, 1);
      for (
        let restedMs = 0;
        restedMs < REST_MAX_MS && this.#mayRest();
        restedMs += CHECK_INTERVAL_MS
      ) {
        await this.#pause(CHECK_INTERVAL_MS, FEW_COUNT);
      }
      const group = this.#pending.splice(0, GROUP_MAX_COUNT);
      const count = group.reduce((sum, { awaited }) => sum + awaited.length, 0);
      this.#pendingCount -= count;
      const byRegion = Map.groupBy(group, ({ region }) => region);
      await Promise.all([...byRegion].map(([region, runs]) => this.#writeRegion(region, runs)));
      const areFew = count > 0 && count < FEW_COUNT && this.#pendingCount < FEW_COUNT;
      if (areFew && this.#areAllAhead()) await this.#pause(GATHER_MS, FEW_COUNT);
    }
    this.#running = undefined;
  }

  #mayRest(): boolean {
    return this.#rest !== undefined && this.#rest.demands.value > 0 && this.#areAllAhead();
  }

  #areAllAhead(): boolean {
    return this.#pending.every(({ awaited }) => awaited.every(isAhead));
  }

  /** Waits for `ms`, for so many pending records, or for one that a reader waits for. */
  async #pause(ms: number, awaitedCount: number): Promise<void> {
    const clock = this.#rest?.clock;
    if (!clock || this.#idleCount > 0) return;
    this.#awaitedCount = awaitedCount;
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(ms, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
    this.#wake = () => undefined;
  }

  async #writeRegion(region: Region, runs: readonly RecordRun[]): Promise<void> {
    try {
      const encoded = runs.map(({ records }) => records.map((record) => record.encode()));
      const isAboutNewData = runs.some(({ records }) => records.some((one) => one.isAboutNewData));
      let indexOffset = await this.#append(region, Buffer.concat(encoded.flat()), isAboutNewData);
      for (const [position, run] of runs.entries()) {
        if (position > 0) {
          await new Promise((next) => setImmediate(next));
          this.#directory.checkServing();
        }
        run.records.forEach((record, at) => {
          const recordBytes = encoded[position]?.[at]?.length ?? 0;
          record.apply?.(indexOffset, recordBytes);
          indexOffset += recordBytes;
        });
        run.end();
      }
    } catch (error) {
      for (const run of runs) run.end(error as RingloadError);
    } finally {
      runs.forEach(() => this.#directory.unpin(region));
    }
  }

  /** Appends the records and returns the offset of the first one. */
  async #append(region: Region, bytes: Uint8Array, isAboutNewData: boolean): Promise<number> {
    const directory = this.#directory;
    directory.checkServing();
    if (region.state === 'abandoned') {
      throw new RingloadError(
        'cache_io',
        `cannot write to cache file ${region.id}: it is abandoned`,
      );
    }
    const indexOffset = region.indexTail;
    let isWriting = false as boolean;
    try {
      await directory.attempt(`commit to cache file ${region.id}`, async () => {
        if (isAboutNewData) {
          await directory.files.syncData(region);
          failpoint('cache.data.synced');
        }
        isWriting = true;
        await directory.files.writeRecords(region, bytes);
        isWriting = false;
        failpoint('cache.record.appended');
        await directory.files.keepRecords(region, bytes);
        failpoint('cache.record.synced');
      });
    } catch (error) {
      // On a full disk the write was refused and no sync failed, so the content of the region is
      // known.
      const isRefused = isWriting && error instanceof RingloadError && isDiskFull(error);
      if (isRefused) directory.writeRefused();
      else directory.abandon(region);
      throw error;
    }
    directory.checkServing();
    return indexOffset;
  }
}

function isAhead({ urgency }: NewRecord): boolean {
  return urgency?.isUrgent === false;
}
