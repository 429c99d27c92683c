/**
 * Puts records of the catalogue into the memory that serving threads share, so that they serve
 * a file from its first read on: when it was loaded, and for all files after a start, and for those
 * that a change has taken out.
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
import type { ChangesInForce } from '../../../versions/changes-in-force.ts';
import { FIRST_PATH, spanBelow } from '../../../cache/sums/spans.ts';

export interface ServedRecordsOptions {
  readonly shared: SharedRecords;
  readonly catalog: Pick<FileCatalog, 'scan'>;
  /** As `FileReader` has it. */
  readonly isServed: (record: FileRecord) => boolean;
  /** The snapshot directory that has the path, and so serves no plain record. */
  readonly snapshotRootOf: (path: string) => string | undefined;
  readonly changes: Pick<ChangesInForce, 'afterFrees'>;
  /** Whether the under store of a path keeps attributes of objects. */
  readonly hasAttributes: (path: string) => boolean;
  /** The header lines that most responses with the file have. Undefined: they cannot be sent. */
  readonly linesOf: (record: DescribedFile) => string | undefined;
  /** Whether the mount of a path takes writes. After a change, call `changed`. */
  readonly takesWrites: (path: string) => boolean;
  readonly clock: Clock;
}

/** Takes a few milliseconds of the main thread. */
const PAGE_COUNT = 200;
const PAUSE_MS = 10;
/** With more roots waiting, one walk through the whole catalogue takes their place. */
const WALK_MAX_COUNT = 1000;
/** With fewer small files, the first reads are over before a warm-up would pay. */
const MANY_COUNT = 2000;
const SMALL_MAX_BYTES = 256 * 1024;
const SAMPLE_COUNT = 32;
const QUIET_MS = 200;

export class ServedRecords {
  readonly #options: ServedRecordsOptions;
  #timer: Timer | undefined;
  /** By root, where the walks through the catalogue go on. They take turns. */
  readonly #walks = new Map<string, { readonly after?: string }>();
  #isClosed = false;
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
    for (const record of records) this.#putIfServed(record);
    this.#count(records);
  }

  /** A read found this file. @param learned attributes that its record may lack */
  found({ mark, source, ...record }: MarkedFile, learned?: ObjectAttributes): void {
    const { shared } = this.#options;
    if (!mark || !shared.marks.isStill(mark) || (!learned && shared.find(record.path))) return;
    const described = this.#described(record, learned);
    if (described) this.#put(source === 'ufs' ? { ...described, source } : described);
  }

  /** Any record may be served in another way now. */
  changed(): void {
    this.#options.shared.forgetAll();
    this.#walks.clear();
    this.#walk('');
  }

  /** The same for the records at and below a path. Empty: any path. */
  changedBelow(root: string): void {
    const { shared, changes } = this.#options;
    const walk = (): void => this.#walk(this.#walks.size < WALK_MAX_COUNT ? root : '');
    shared.forgetBelow(root);
    changes.afterFrees(root, walk);
  }

  close(): void {
    this.#isClosed = true;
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

  #walk(root: string): void {
    this.#walks.set(root, root === '' ? { after: FIRST_PATH } : {});
    this.#goOn();
  }

  #goOn(): void {
    const [next] = this.#walks;
    if (!next || this.#isClosed) return;
    this.#timer ??= this.#options.clock.setTimer(PAUSE_MS, () => {
      void this.#page(...next).finally(() => {
        this.#timer = undefined;
        this.#goOn();
      });
    });
  }

  async #page(root: string, place: { readonly after?: string }): Promise<void> {
    const { catalog, shared } = this.#options;
    const request = { root, limit: PAGE_COUNT, ...place };
    let page: readonly FileRecord[] = [];
    // Without this walk the main thread finds the record for the first read of each file.
    await shared.putAll(
      async () => (page = await catalog.scan(request).catch(() => [])),
      (record) => this.#putIfServed(record),
    );
    if (this.#walks.get(root) !== place || this.#isClosed) return;
    this.#walks.delete(root);
    this.#count(page);
    const last = page[PAGE_COUNT - 1];
    if (!last) return;
    const isSampling = this.#onMany !== undefined && this.#smallCount < MANY_COUNT;
    const passed = isSampling ? undefined : this.#options.snapshotRootOf(last.path);
    const isInside = passed !== undefined && passed !== last.path;
    this.#walks.set(root, { after: isInside ? spanBelow(passed).to : nameOf(last) });
  }

  #putIfServed(record: FileRecord): void {
    const described = this.#options.isServed(record) && this.#described(record);
    if (described) this.#put(described);
  }

  #put(record: DescribedFile): void {
    const { shared, linesOf, takesWrites } = this.#options;
    shared.put(record, linesOf(record), takesWrites(record.path));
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
