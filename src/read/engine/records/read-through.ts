/**
 * The versions of files that were read through, where a rule or a mount says `immutable`. The first home of
 * a file, which also has its first segment, asks the store once and keeps a record in its catalogue.
 *
 * These records have a space of their own, so listings, loads and repair do not take them for loaded files.
 * Each has the numbers that its home knew when it asked, and counts only while the judge of records says
 * that it holds. A later load that succeeds ends it too, or it would be served again if the loaded record were
 * lost. A free deletes them. Those that a write or a load has ended, or whose bytes have left the cache, go in a
 * walk that takes place whenever their number may have doubled. A change of the ring starts one too, because a former
 * home must not bring its version back when it stands in again.
 *
 * While that home is unreachable, the reader asks the store as it does without a rule.
 */
import { errorFields } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import {
  nameOf,
  READ_THROUGH_SPACE as space,
  type FileCatalog,
  type FileRecord,
  type ScanRequest,
} from '../../../cache/file-catalog.ts';
import { segmentKeyOf, type SegmentCache } from '../../../cache/segment-cache.ts';
import type { Standing } from '../../../cluster/state/records/changes.ts';
import { isInForce } from '../../../versions/decide.ts';
import type { RunMarks } from '../../../versions/loads/run-marks.ts';

/** What a reader asks of the home of a file. */
export interface VersionRequest {
  readonly path: string;
  /** A version that the store has refused to send. */
  readonly lost?: string | undefined;
  /** A member that has not responded may have a record of the file, which counts again when it returns. */
  readonly isIncomplete?: boolean | undefined;
}

export interface ReadThroughOptions {
  readonly catalog: Pick<FileCatalog, 'get' | 'scan' | 'putAll' | 'deleteAll'>;
  readonly cache: Pick<SegmentCache, 'lookup'>;
  readonly changes: { standingOf(record: FileRecord): Standing };
  readonly loads: Pick<RunMarks, 'isBefore'>;
  /** The numbers of the newest change and free that this peer knows. */
  readonly numbers: () => Required<Pick<FileRecord, 'afterChange' | 'afterFree'>>;
  readonly isImmutable: (path: string) => boolean;
  /** Whether this peer is in the ring, and another one is the first home. */
  readonly hasOtherHome: (path: string) => boolean;
  readonly logger: Logger;
}

const PAGE_COUNT = 500;
/** So many records are stored before a walk, at least. */
export const WALK_MIN_COUNT = 10_000;

export class ReadThroughRecords {
  readonly #options: ReadThroughOptions;
  /** By path, what is on its way into the catalogue. Undefined: the record is being deleted. */
  readonly #unwritten = new Map<string, FileRecord | undefined>();
  #isWriting = false;
  #untilWalkCount = WALK_MIN_COUNT;
  #walking = Promise.resolve();
  #isClosed = false;

  constructor(options: ReadThroughOptions) {
    this.#options = options;
  }

  /**
   * The record that holds, or else a new one. Undefined: the file has changed meanwhile.
   * @param ask gives the version of the store
   * @throws what `ask` throws
   */
  async find(
    { path, lost }: VersionRequest,
    ask: () => Promise<FileRecord>,
  ): Promise<FileRecord | undefined> {
    const known = await this.#get(path);
    if (known && known.version === lost) this.#write(path, undefined);
    else if (known && this.#holds(known)) return known;
    const numbers = this.#options.numbers();
    const record = { ...(await ask()), ...numbers };
    if (!this.#holds(record)) return undefined;
    this.#write(path, record);
    if (--this.#untilWalkCount === 0) void this.tidy('');
    return record;
  }

  /** As a scan of the catalogue, of the records that hold. */
  async scan({ root, after, limit }: ScanRequest): Promise<FileRecord[]> {
    const found: FileRecord[] = [];
    for await (const page of this.#pages(root, after)) {
      found.push(...page.filter((record) => this.#holds(record)));
      if (found.length >= limit) break;
    }
    return found.slice(0, limit);
  }

  /** Deletes the records at and below a path that are of no more use. Empty: of all paths. Never rejects. */
  tidy(root: string): Promise<void> {
    return (this.#walking = this.#walking.then(async () => {
      let keptCount = 0;
      try {
        for await (const page of this.#pages(root)) {
          const areUsed = await Promise.all(page.map((record) => this.#isUsed(record)));
          for (const [at, { path }] of page.entries()) {
            if (areUsed[at]) keptCount++;
            else if (!this.#unwritten.has(path)) this.#write(path, undefined);
          }
        }
      } catch (thrown) {
        this.#warn(thrown);
      }
      if (root === '') this.#untilWalkCount = Math.max(WALK_MIN_COUNT, keptCount);
    }));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#walking;
  }

  #holds(record: FileRecord): boolean {
    const { changes, loads } = this.#options;
    return isInForce(record, changes) && !loads.isBefore(record);
  }

  /** Other peers may have segments of a longer file, so its record stays. */
  async #isUsed(record: FileRecord): Promise<boolean> {
    const { cache, isImmutable, hasOtherHome } = this.#options;
    if (!isImmutable(record.path) || hasOtherHome(record.path) || !this.#holds(record))
      return false;
    if (record.sizeBytes === 0 || record.sizeBytes > record.segmentSizeBytes) return true;
    return (await cache.lookup(segmentKeyOf(record, 0))) !== undefined;
  }

  async #get(path: string): Promise<FileRecord | undefined> {
    if (this.#unwritten.has(path)) return this.#unwritten.get(path);
    const stored = await this.#options.catalog.get(nameOf({ path, space }));
    return stored && withoutSpace(stored);
  }

  async *#pages(path: string, from?: string): AsyncGenerator<FileRecord[]> {
    const root = nameOf({ path, space });
    for (let last = from; !this.#isClosed;) {
      const after = last && nameOf({ path: last, space });
      const page = await this.#options.catalog.scan({ root, after, limit: PAGE_COUNT });
      yield page.map(withoutSpace);
      last = page[PAGE_COUNT - 1]?.path;
      if (last === undefined) return;
    }
  }

  /** No reader waits for the disk: a record that is lost costs a request. */
  #write(path: string, record: FileRecord | undefined): void {
    this.#unwritten.set(path, record);
    if (!this.#isWriting) void this.#writeAll();
  }

  async #writeAll(): Promise<void> {
    const { catalog } = this.#options;
    this.#isWriting = true;
    while (this.#unwritten.size > 0) {
      const batch = [...this.#unwritten];
      try {
        await catalog.putAll(batch.flatMap(([, record]) => (record ? { ...record, space } : [])));
        // A free may have searched the catalogue before these were in it.
        const ended = batch.filter(([, record]) => !record || !this.#holds(record));
        if (ended.length > 0)
          await catalog.deleteAll(ended.map(([path]) => nameOf({ path, space })));
      } catch (thrown) {
        this.#warn(thrown);
      }
      for (const [path, record] of batch)
        if (this.#unwritten.get(path) === record) this.#unwritten.delete(path);
    }
    this.#isWriting = false;
  }

  #warn(thrown: unknown): void {
    if (this.#isClosed) return;
    this.#options.logger.warn('cannot keep versions of files that were read', errorFields(thrown));
  }
}

function withoutSpace({ space: _, ...record }: FileRecord): FileRecord {
  return record;
}
