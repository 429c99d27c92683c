/**
 * Makes records durable in groups: one sync for the data of all segments in the group, one append
 * to the sidecar, and one sync of the sidecar. Then the records take effect. While one group is
 * synced, the next one collects records, so a record waits for at most two syncs.
 *
 * Two waits make groups larger or give way to readers:
 * - A group in which no reader waits for a segment is held back for up to 100 ms while a reader
 *   waits for any fill. The commit of that fill then finds no sync in progress, and the held
 *   records are written with it.
 * - After a group of fewer than 16 records the next group collects for up to 20 ms, because a sync
 *   costs the same for one large segment as for several.
 *
 * Invariant: a record takes effect only after its data and the record itself are durable. A failed
 * sync is never repeated: the group fails, and its region is not written to any more. If the disk
 * refuses a write because it is full, only the group fails.
 */
import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoint.ts';
import { groupBy } from '../../../base/group-by.ts';
import type { Region } from '../../regions/region.ts';
import { isDiskFull } from './disk.ts';
import type { RegionFiles } from './region-files.ts';

/** Largest number of records in a group, which bounds the memory of one append. */
const GROUP_MAX_COUNT = 4096;

/**
 * Number of records that take effect in one turn of the event loop: each of them starts further
 * work.
 */
const TURN_MAX_COUNT = 32;
/**
 * How long a group is held back for readers at most, and how often it checks whether readers still
 * wait.
 */
const REST_MAX_MS = 100;
const LOOK_MS = 4;
/** How long the next group collects records after a group with fewer than `FEW_COUNT`. */
const GATHER_MS = 20;
const FEW_COUNT = 16;

export interface NewRecord {
  readonly region: Region;
  /** True when the record describes data that was written since the last sync. */
  readonly isAboutNewData: boolean;
  /** Says whether a reader waits for the segment. Absent: the record is written without delay. */
  readonly urgency?: AwaitedNow | undefined;
  /** Returns the bytes of the record. Called when the group is written. */
  encode(): Uint8Array;
  /** Makes the durable record take effect. */
  apply?(recordOffset: number): void;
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

interface PendingRecord {
  readonly record: NewRecord;
  readonly resolve: () => void;
  readonly reject: (error: RingloadError) => void;
}

export class GroupCommit {
  readonly #directory: CommitTarget;
  #pending: PendingRecord[] = [];
  #running: Promise<void> | undefined;
  readonly #rest: CommitRest | undefined;
  #wake: () => void = () => undefined;

  /** @param rest absent: no group is held back. */
  constructor(directory: CommitTarget, rest?: CommitRest) {
    this.#directory = directory;
    this.#rest = rest;
  }

  /** Resolves when the record is durable and applied. @throws cache_io */
  commit(record: NewRecord): Promise<void> {
    return new Promise((resolve, reject) => {
      const { state, id } = record.region;
      if (state !== 'open' && state !== 'sealed') {
        reject(new RingloadError('cache_io', `cannot write to region ${id}: it is ${state}`));
        return;
      }
      record.region.pinCount++;
      this.#pending.push({ record, resolve, reject });
      if (!isAhead(record) || this.#pending.length === FEW_COUNT) this.#wake();
      this.#running ??= this.#run();
    });
  }

  /**
   * Writes the record with the next group. Errors are ignored here: the directory has counted them.
   */
  commitLater(record: NewRecord): void {
    this.commit(record).catch(() => undefined);
  }

  /** Resolves when nothing is pending. */
  async idle(): Promise<void> {
    while (this.#running) {
      this.#wake();
      await this.#running;
    }
  }

  async #run(): Promise<void> {
    // Wait for the next turn of the event loop, so that all commits of this turn share the first
    // group.
    await new Promise((resolve) => setImmediate(resolve));
    while (this.#pending.length > 0) {
      await this.#letReadersGoFirst();
      const group = this.#pending.splice(0, GROUP_MAX_COUNT);
      await this.#writeGroup(group);
      if (group.length < FEW_COUNT) await this.#gather();
    }
    this.#running = undefined;
  }

  async #letReadersGoFirst(): Promise<void> {
    if (!this.#rest) return;
    const { clock, demands } = this.#rest;
    const mayRest = (): boolean =>
      demands.value > 0 && this.#pending.every(({ record }) => isAhead(record));
    for (let restedMs = 0; restedMs < REST_MAX_MS && mayRest(); restedMs += LOOK_MS) {
      await this.#pause(clock, LOOK_MS);
    }
  }

  /** Waits until there are more records, or one for which a reader waits. */
  async #gather(): Promise<void> {
    if (!this.#rest || this.#pending.length >= FEW_COUNT) return;
    if (this.#pending.every(({ record }) => isAhead(record))) {
      await this.#pause(this.#rest.clock, GATHER_MS);
    }
  }

  /** Waits for `ms`, or until a call of `#wake`. */
  async #pause(clock: Clock, ms: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(ms, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
    this.#wake = () => undefined;
  }

  async #writeGroup(group: readonly PendingRecord[]): Promise<void> {
    const byRegion = groupBy(group, ({ record }) => [record.region]);
    await Promise.all([...byRegion].map(([region, records]) => this.#writeRegion(region, records)));
  }

  async #writeRegion(region: Region, group: readonly PendingRecord[]): Promise<void> {
    try {
      const encoded = group.map(({ record }) => record.encode());
      const isAboutNewData = group.some(({ record }) => record.isAboutNewData);
      let recordOffset = await this.#append(region, Buffer.concat(encoded), isAboutNewData);
      for (const [position, { record, resolve }] of group.entries()) {
        if (position > 0 && position % TURN_MAX_COUNT === 0) {
          await new Promise((next) => setImmediate(next));
          this.#directory.checkServing();
        }
        record.apply?.(recordOffset);
        recordOffset += encoded[position]?.length ?? 0;
        resolve();
      }
    } catch (error) {
      for (const { reject } of group) reject(error as RingloadError);
    } finally {
      for (let count = 0; count < group.length; count++) this.#directory.unpin(region);
    }
  }

  /** Appends the records and returns the offset of the first one. */
  async #append(region: Region, bytes: Uint8Array, isAboutNewData: boolean): Promise<number> {
    const directory = this.#directory;
    directory.checkServing();
    if (region.state === 'abandoned') {
      throw new RingloadError('cache_io', `cannot write to region ${region.id}: it is abandoned`);
    }
    const recordOffset = region.recordTail;
    let isWriting = false as boolean;
    try {
      await directory.attempt(`commit to region ${region.id}`, async () => {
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
    return recordOffset;
  }
}

function isAhead({ urgency }: NewRecord): boolean {
  return urgency?.isUrgent === false;
}
