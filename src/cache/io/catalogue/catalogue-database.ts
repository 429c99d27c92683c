/** The open LevelDB of a catalogue. It is reopened, and repaired, after damage or a failed write. */
import { RingloadError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { cacheIoError } from '../regions/disk.ts';
import { COUNT_KEY, openDatabase, type Opened } from './catalogue-format.ts';
import { isCorruption, lockLevel, writeBatch, type Level, type Operation } from './open-level.ts';
import { RepairNote } from './repair-note.ts';
import { DeletedRuns } from './deleted-runs.ts';

const REPAIR_INTERVAL_MS = 1_000;

interface Parts {
  readonly directoryPath: string;
  readonly logger: Logger;
  readonly lock: Level;
  readonly note: RepairNote;
}

export class CatalogueDatabase {
  /** Called before the database is reopened, which can lose entries. */
  onRepair: () => void = () => undefined;
  readonly #parts: Parts;
  readonly #deleted = new DeletedRuns();
  #opened: Opened;
  /** Set while the database is being reopened. */
  #repairing: Promise<void> | undefined;
  /** Set after a failed write: LevelDB then accepts no more writes until it is opened again. */
  #mustRepair = false;
  /** When the database was last reopened, and after which error. */
  readonly #repaired = { atMs: Number.NEGATIVE_INFINITY, reason: '' };
  #isClosed = false;

  private constructor(parts: Parts, opened: Opened) {
    this.#parts = parts;
    this.#opened = opened;
  }

  /** @throws data_dir_locked, data_dir_foreign, data_corrupt, cache_io */
  static async open(directoryPath: string, logger: Logger): Promise<CatalogueDatabase> {
    const lock = await lockLevel(directoryPath);
    try {
      const note = new RepairNote(directoryPath);
      const opened = await openDatabase(directoryPath, logger, note);
      return new CatalogueDatabase({ directoryPath, logger, lock, note }, opened);
    } catch (error) {
      await lock.close();
      throw error;
    }
  }

  /** Another one after each repair, so it is only for use inside {@link attempt}. */
  get level(): Level {
    return this.#opened.level;
  }

  get repairs(): RepairNote {
    return this.#parts.note;
  }

  get count(): number {
    return this.#opened.count;
  }

  get stamps(): Opened['stamps'] {
    return this.#opened.stamps;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Runs `work`. If it meets damage, repairs the database and runs `work` once more. */
  async attempt<T>(action: string, work: () => Promise<T>): Promise<T> {
    try {
      await this.#repairing;
      // Readers reopen the database too, so that they do not depend on a later write after a failed
      // attempt.
      if (this.level.status !== 'open' && !this.#isClosed) await this.#repairAgain();
      try {
        return await work();
      } catch (error) {
        if (!isCorruption(error) || this.#isClosed) throw error;
        this.#repaired.reason = String(error);
        await this.#repair();
        return await work();
      }
    } catch (error) {
      throw cacheIoError(action, error);
    }
  }

  /** As {@link attempt}, for work that calls {@link write}. Only one may run at a time. */
  async attemptWrite(work: () => Promise<void>): Promise<void> {
    if (this.#mustRepair) await this.#repairAgain();
    await this.attempt('write the file catalog', work);
  }

  /** Writes the operations and the new number of entries in one batch. */
  async write(operations: readonly Operation[], addedCount: number, sync: boolean): Promise<void> {
    const opened = this.#opened;
    const count = opened.count + addedCount;
    const counting: Operation = { type: 'put', key: COUNT_KEY, value: String(count) };
    try {
      await writeBatch(opened.level, [...operations, counting], { sync });
    } catch (error) {
      this.#mustRepair = true;
      this.#repaired.reason = String(error);
      throw error;
    }
    opened.count = count;
    if (addedCount < 0) this.#deleted.note(opened.level, operations);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#repairing?.catch(() => undefined);
    await this.level.close();
    await this.#parts.lock.close();
  }

  /**
   * Reopens the database, but at most once a second, because the disk may stay broken.
   * @throws cache_io
   */
  async #repairAgain(): Promise<void> {
    const { atMs, reason } = this.#repaired;
    const isDue = this.#repairing !== undefined || performance.now() - atMs >= REPAIR_INTERVAL_MS;
    if (isDue) return this.#repair();
    const message = `the file catalog failed less than a second ago: ${reason}`;
    throw new RingloadError('cache_io', message);
  }

  /** Closes the database and opens it again. Repairs it if it is damaged. */
  #repair(): Promise<void> {
    this.#repairing ??= (async () => {
      const { directoryPath, logger, note } = this.#parts;
      const { reason } = this.#repaired;
      logger.warn('reopening the file catalogue after an error', { reason });
      this.#repaired.atMs = performance.now();
      this.onRepair();
      await this.level.close();
      this.#opened = await openDatabase(directoryPath, logger, note);
      this.#mustRepair = false;
    })()
      .catch((error: unknown) => {
        // Use `cache_io` for every error here: this process holds the lock of the directory, so the
        // other codes of a first start do not apply.
        throw cacheIoError('reopen the file catalog', new Error(String(error)));
      })
      .finally(() => {
        this.#repairing = undefined;
      });
    return this.#repairing;
  }
}
