/**
 * Keeps in memory the records that a guest has got from the ring for its readers, for files that its own
 * catalogue lacks. A record is forgotten when a change names its path.
 */
import { BoundedMap } from '../base/collections/bounded-map.ts';
import { isCorrupt, type FileCatalog, type FileRecord } from '../cache/file-catalog.ts';
import { isWithin } from '../cluster/state/records/guests.ts';
import type { GuestRecords } from '../read/engine/records/record-search.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { KeptNames } from './kept-names.ts';
import { isInForce } from '../versions/decide.ts';

/** The most records that are kept here. The serving threads have room for more. */
const RECORD_MAX_COUNT = 100_000;

export interface BorrowedRecordsOptions {
  readonly changes: Pick<ChangesInForce, 'standingOf' | 'keepCurrent'>;
  readonly catalog: Pick<FileCatalog, 'get'>;
  readonly names: Pick<KeptNames, 'drop'>;
}

export class BorrowedRecords implements GuestRecords {
  readonly #options: BorrowedRecordsOptions;
  readonly #records = new BoundedMap<string, FileRecord>(RECORD_MAX_COUNT);
  #forgetCount = 0;

  constructor(options: BorrowedRecordsOptions) {
    this.#options = options;
    options.changes.keepCurrent(this);
  }

  borrowed(path: string): FileRecord | undefined {
    const record = this.#records.use(path);
    return record && isInForce(record, this.#options.changes) ? record : undefined;
  }

  async borrow(
    path: string,
    askHomes: () => Promise<FileRecord | undefined>,
  ): Promise<FileRecord | undefined> {
    const forgetCount = this.#forgetCount;
    const record = this.borrowed(path) ?? (await askHomes());
    if (!record || isCorrupt(record) || forgetCount !== this.#forgetCount) return record;
    this.#records.set(path, record);
    return record;
  }

  async giveUp({ path, version }: FileRecord): Promise<boolean> {
    const { catalog, names } = this.#options;
    const own = await catalog.get(path);
    const wasBorrowed = this.borrowed(path)?.version === version;
    this.forget(path);
    if (own?.version !== version) return wasBorrowed;
    await names.drop([own]);
    return true;
  }

  forget(path: string): void {
    this.#records.delete(path);
  }

  forgetBelow(root: string): void {
    this.#forgetCount += 1;
    for (const path of this.#records.keys()) if (isWithin(root, path)) this.#records.delete(path);
  }
}
