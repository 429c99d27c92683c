/**
 * Puts records of the catalogue into the memory that serving threads share, so that they serve
 * a file from its first read on: when it was loaded, and for all files after a start and after a
 * change that concerns all of them.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import {
  nameOf,
  type DescribedFile,
  type FileCatalog,
  type FileRecord,
} from '../../../cache/file-catalog.ts';
import type { SharedRecords } from '../../../cache/index/shared-records.ts';
import type { MarkedFile } from './file-finder.ts';

export interface ServedRecordsOptions {
  readonly shared: SharedRecords;
  readonly catalog: Pick<FileCatalog, 'scan'>;
  /** As `FileReader` has it. */
  readonly isServed: (record: FileRecord) => boolean;
  /** Whether the under store of a path keeps attributes of objects. */
  readonly hasAttributes: (path: string) => boolean;
  readonly clock: Clock;
}

/** Takes a few milliseconds of the main thread. */
const PAGE_COUNT = 200;
const PAUSE_MS = 10;
/** With fewer small files, the first reads are over before a warm-up would pay. */
const MANY_COUNT = 2000;
const SMALL_MAX_BYTES = 256 * 1024;
const SAMPLE_COUNT = 32;
const QUIET_MS = 200;

export class ServedRecords {
  readonly #options: ServedRecordsOptions;
  #timer: Timer | undefined;
  /** Number of the newest walk through the catalogue; earlier ones end. */
  #walk = 0;
  #onMany: ((paths: readonly string[]) => void) | undefined;
  #smallCount = 0;
  readonly #samples: string[] = [];
  #quiet: Timer | undefined;

  constructor(options: ServedRecordsOptions) {
    this.#options = options;
  }

  /** Calls `listener` once, with some of them, when many small files have come and no more follow. */
  onManyFiles(listener: (paths: readonly string[]) => void): void {
    this.#onMany = listener;
  }

  /** These records are in the catalogue from now on. */
  stored(records: readonly FileRecord[]): void {
    for (const record of this.#served(records)) this.#options.shared.put(record);
    this.#count(records);
  }

  /** A read found this file. @param learned attributes that its record may lack */
  found({ mark, source: _source, ...record }: MarkedFile, learned?: ObjectAttributes): void {
    const { shared } = this.#options;
    if (!mark || !shared.marks.isStill(mark) || (!learned && shared.find(record.path))) return;
    const described = this.#described(record, learned);
    if (described) shared.put(described);
  }

  /**
   * What this peer knows of the cluster has changed, so other records may be served now. Goes through
   * the whole catalogue, page by page.
   * @param view see {@link SharedRecords}; absent: as before
   */
  changed(view?: string): void {
    this.#options.shared.forgetAll(view);
    this.#next(++this.#walk, undefined);
  }

  close(): void {
    this.#walk++;
    this.#timer?.cancel();
    this.#quiet?.cancel();
  }

  #count(records: readonly FileRecord[]): void {
    const listener = this.#onMany;
    if (!listener) return;
    for (const { path, sizeBytes, space } of records) {
      const isSmall = !space && sizeBytes > 0 && sizeBytes <= SMALL_MAX_BYTES;
      if (isSmall) this.#samples[this.#smallCount++ % SAMPLE_COUNT] = path;
    }
    if (this.#smallCount < MANY_COUNT) return;
    this.#quiet?.cancel();
    this.#quiet = this.#options.clock.setTimer(QUIET_MS, () => {
      this.#onMany = undefined;
      listener(this.#samples);
    });
  }

  #next(walk: number, after: string | undefined): void {
    this.#timer?.cancel();
    this.#timer = this.#options.clock.setTimer(PAUSE_MS, () => {
      void this.#page(walk, after);
    });
  }

  async #page(walk: number, after: string | undefined): Promise<void> {
    const { catalog, shared } = this.#options;
    const request = { root: '', limit: PAGE_COUNT, ...(after !== undefined && { after }) };
    let page: readonly FileRecord[] = [];
    await shared.putAll(async () => {
      // Without this walk the main thread finds the record for the first read of each file.
      page = await catalog.scan(request).catch(() => []);
      return walk === this.#walk ? this.#served(page) : [];
    });
    if (walk === this.#walk) this.#count(page);
    const last = page.at(-1);
    if (walk === this.#walk && last && page.length === PAGE_COUNT) this.#next(walk, nameOf(last));
  }

  #served(records: readonly FileRecord[]): DescribedFile[] {
    const { isServed } = this.#options;
    return records
      .map((record) => (isServed(record) ? this.#described(record) : undefined))
      .filter((described) => described !== undefined);
  }

  /** Undefined while attributes are missing: only the main thread can ask the store for them. */
  #described(record: FileRecord, learned?: ObjectAttributes): DescribedFile | undefined {
    const own = record.attributes;
    if (own && learned) return { ...record, attributes: learned };
    const attributes =
      own ?? learned ?? (this.#options.hasAttributes(record.path) ? undefined : []);
    // A spread that adds fields would give each record a hidden class of its own.
    const hasOwnAttributes = own !== undefined;
    return attributes && Object.assign({}, record, { attributes, hasOwnAttributes });
  }
}
