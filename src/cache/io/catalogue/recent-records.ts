/**
 * Records that were read a short while ago. They save a database lookup for each read of a file
 * whose ranges are read again and again.
 *
 * Invariant: a remembered record equals the one in the database. A record that was read before or
 * during a change is not remembered.
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { FileRecord } from '../../file-catalog.ts';
import type { SharedRecords } from '../../index/shared-records.ts';

const MAX_COUNT = 4096;

export class RecentRecords {
  readonly #shared: SharedRecords | undefined;
  readonly #records = new BoundedMap<string, FileRecord>(MAX_COUNT);
  #changeCount = 0;
  #changingCount = 0;

  /** @param shared forgets each record that changes. */
  constructor(shared?: SharedRecords) {
    this.#shared = shared;
  }

  get(path: string): FileRecord | undefined {
    return this.#records.get(path);
  }

  /** The current moment. Take it before a read, and pass it to {@link remember} with the record. */
  get moment(): number {
    return this.#changingCount > 0 ? -1 : this.#changeCount;
  }

  remember(moment: number, path: string, record: FileRecord): void {
    if (moment !== this.#changeCount || this.#changingCount > 0) return;
    this.#records.set(path, record);
  }

  /** Runs a change of the records of these paths. */
  async changing<T>(paths: readonly string[], change: () => Promise<T>): Promise<T> {
    this.#changingCount++;
    for (const path of paths) this.#records.delete(path);
    this.#forget(paths);
    try {
      return await change();
    } finally {
      this.#changingCount--;
      this.#changeCount++;
      // Forget them again: a read during the change may have found the old record.
      this.#forget(paths);
    }
  }

  /**
   * Forgets all records. Use it when the content of the database may have changed in an unknown
   * way.
   */
  clear(): void {
    this.#changeCount++;
    this.#records.clear();
    this.#shared?.forgetAll();
  }

  #forget(paths: readonly string[]): void {
    for (const path of paths) this.#shared?.forget(path);
  }
}
