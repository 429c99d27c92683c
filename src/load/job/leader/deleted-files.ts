/**
 * Removes from all caches the files that the under store has deleted below the roots of a load.
 *
 * A file is a candidate when a peer has it and the load has not confirmed it there. Usually there is
 * none, and the store gets no request. Most candidates still exist: a filter left them out, or they lie
 * on a peer that is no owner. A listing clears those, a page at a time. For each of the rest the store
 * is asked by name, just before the removal. So a file stays that was written after the listing had
 * passed its name, and so does one that a faulty or partial listing lacks.
 *
 * A missing file also stays, and is counted, if a filter of the load leaves it out, or if its absence is
 * not proved (`stores/absence.ts`).
 *
 * A candidate that still exists may be an older version, so it gets the record of the pass. That is all that
 * happens in a load which keeps deleted files. If the pass has no record, because the file was deleted when it
 * listed and has been written again, the older version is removed.
 *
 * Memory is bounded: one batch of candidates, and one page of each catalogue.
 *
 * A removal is a change in the log, so repair does not bring the record back. A member that was not
 * reached makes up for it later (`versions/checks/behind-records.ts`). After a change of leader,
 * `removedFiles` may lack some files.
 */
import { type RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { JobId, PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { KeptFiles } from '../../../cluster/state/records/job-record.ts';
import { Absences } from '../../../stores/absence.ts';
import { isOwnFile } from '../../../stores/table.ts';
import { comparePaths, mountOf } from '../../../stores/path.ts';
import type { ListPage, ListRequest, UfsObject, UnderStores } from '../../../stores/under-store.ts';
import { Fifo } from '../fifo.ts';
import { directoriesOf, rootOf } from '../listing/roots.ts';
import { compileFilters, type FileFilter } from '../spec/file-filter.ts';
import type { PathList } from '../spec/path-list.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { TaskSignals } from '../task-signals.ts';
import type { Attempts } from './attempts.ts';
import type { PassNumber } from '../../../versions/loads/pass-number.ts';
import type { UpdatedHolders } from '../../../versions/loads/other-holders.ts';
import type { Reload } from '../../../versions/loads/reloaded-bytes.ts';

export interface CachedFile {
  readonly path: string;
  /** Peers may have different versions. */
  readonly records: ReadonlyMap<PeerId, FileRecord>;
}

/** The caches of all members. */
export interface Caches {
  /**
   * The files below the roots, in order within each root. Never fails: members that do not respond are
   * added to `unreached`.
   * @param notHeldBy leaves out the records that this pass holds
   */
  files(
    roots: readonly string[],
    options: { readonly notHeldBy: JobId | undefined; readonly unreached: Set<PeerId> },
  ): AsyncIterator<CachedFile>;
  /** Removes these versions on all members. Never fails, as `files`. */
  remove(records: readonly FileRecord[], unreached: Set<PeerId>): Promise<void>;
  /** Lets the segments of these versions count as unused room. Never fails. */
  retire(records: readonly FileRecord[]): Promise<void>;
  /** Replaces these records where they are outdated. Never fails, as `files`. */
  update(files: readonly CachedFile[], number: PassNumber | undefined): Promise<UpdatedHolders>;
  /** Drops the copies that have other bytes than the reload's. @returns the members that have failed to */
  dropOutdated(reload: Reload): Promise<readonly PeerId[]>;
  unreachable(): readonly PeerId[];
}

export interface DeletedFilesOptions {
  readonly spec: JobSpec;
  readonly roots: PathList;
  readonly stores: UnderStores;
  readonly caches: Caches;
  /** The pass that has confirmed files. Absent: a plan, which only counts. */
  readonly holder?: JobId;
  /** The pass still runs: deleted files only give their room, and no record changes. */
  readonly isEarly?: boolean;
  readonly number?: PassNumber | undefined;
  /** No file of the pass has failed. A file that has failed keeps its old version. */
  readonly isWhole?: boolean;
  readonly onRemoved: (count: number) => void;
  /** Called with a file of the load that is missing, and may not be deleted. Its failure ends the work. */
  readonly onUnproved?: (path: string) => Promise<void>;
  /** The same if the store denies the file, and shows no other one either. */
  readonly onEmptied?: (path: string) => void;
  readonly attempts: Attempts;
  /** Their abort ends the work. */
  readonly signals: TaskSignals;
  readonly logger: Logger;
}

const BATCH_MAX_COUNT = 256;
const PARALLEL_COUNT = 16;
/** For so few candidates, a request for each costs less than a listing. */
const FEW_COUNT = 2 * PARALLEL_COUNT;
const PAGE_MAX_COUNT = 1000;

export class DeletedFiles {
  readonly #options: DeletedFilesOptions;
  readonly #accepts: FileFilter;
  readonly #source: AsyncIterator<CachedFile>;
  readonly #candidates = new Fifo<CachedFile>();
  readonly #kept = { pinned: 0, filtered: 0, unsure: 0 };
  readonly #examples: Record<string, string> = {};
  readonly #unreached = new Set<PeerId>();
  /** Candidates that no page has cleared. */
  #batch: CachedFile[] = [];
  /** Candidates that the pass has not listed, or has filtered out. */
  readonly #unlisted = new WeakSet<CachedFile>();
  /** What the lookups of the current batch have found. */
  readonly #found = new Map<string, UfsObject>();
  readonly #absences = new Absences(async (request) => {
    const page = await this.#list(request);
    for (const object of page?.objects ?? []) this.#found.set(object.path, object);
    return page;
  });
  #storeFailure: RingloadError | undefined;

  constructor(options: DeletedFilesOptions) {
    const { spec, roots, stores, caches, holder } = options;
    this.#options = options;
    this.#accepts = compileFilters(spec);
    const request = { notHeldBy: holder, unreached: this.#unreached };
    this.#source = caches.files(directoriesOf(roots, stores), request);
  }

  /** Why the store gets no further request. The remaining candidates then count as unsure. */
  get storeFailure(): RingloadError | undefined {
    return this.#storeFailure;
  }

  /** Does all the work. `list` gives the pages of the load's listing, and is called only if that pays. */
  async run(
    list: (after: string | undefined, limit: number) => Promise<ListPage>,
  ): Promise<KeptFiles> {
    let isListing = await this.#has(FEW_COUNT + 1);
    for (let after: string | undefined; isListing && (await this.#has(1));) {
      const page = await list(after, PAGE_MAX_COUNT).catch((thrown: unknown) => {
        this.#storeFailed(thrown);
      });
      if (page) await this.passOver(page);
      after = page?.cursor ?? after;
      isListing = page?.done === false;
    }
    return this.finish();
  }

  /** Settles the candidates up to the end of the next page of the listing. */
  async passOver({ objects }: ListPage): Promise<void> {
    const last = objects.at(-1)?.path;
    if (last === undefined || !(await this.#has(1))) return;
    const listed = new Map(objects.map((it) => [it.path, it] as const));
    await this.#settleWhile((path) => comparePaths(path, last) <= 0, listed);
  }

  /** Settles the remaining candidates. @throws the reason of an abort */
  async finish(): Promise<KeptFiles> {
    await this.#settleWhile(() => true, new Map());
    await this.#settleBatch();
    return { ...this.#kept, examples: this.#examples, unreached: [...this.#unreached] };
  }

  /** Whether at least so many candidates are left. */
  async #has(count: number): Promise<boolean> {
    let hasMore = true;
    while (hasMore && this.#candidates.length < count) hasMore = await this.#takeBatch();
    return this.#candidates.length >= count;
  }

  /** False at the end of the catalogues. */
  async #takeBatch(): Promise<boolean> {
    const { caches, holder, number, roots, spec, signals, isWhole, isEarly } = this.#options;
    const files: CachedFile[] = [];
    while (files.length < BATCH_MAX_COUNT) {
      signals.throwIfAborted();
      const next = await this.#source.next();
      if (next.done === true) break;
      if (rootOf(roots, next.value.path)) files.push(next.value);
    }
    const updated =
      holder && !isEarly && files.length > 0 ? await caches.update(files, number) : undefined;
    for (const peer of updated?.missed ?? []) this.#unreached.add(peer);
    for (const file of spec.keepDeleted ? [] : files) {
      this.#candidates.push(file);
      if (isWhole && updated?.unlisted.has(file.path)) this.#unlisted.add(file);
    }
    return files.length === BATCH_MAX_COUNT;
  }

  #isReplaced(file: CachedFile, object: UfsObject | undefined): boolean {
    if (!object || !this.#unlisted.has(file) || !this.#accepts(object)) return false;
    return [...file.records.values()].some(({ version }) => version !== object.version);
  }

  async #settleWhile(
    isDue: (path: string) => boolean,
    listed: ReadonlyMap<string, UfsObject>,
  ): Promise<void> {
    while (await this.#has(1)) {
      const file = this.#candidates.peek();
      if (!file || !isDue(file.path)) return;
      this.#candidates.shift();
      const object = listed.get(file.path);
      if (!object || this.#isReplaced(file, object)) this.#batch.push(file);
      if (this.#batch.length === BATCH_MAX_COUNT) await this.#settleBatch();
    }
  }

  async #settleBatch(): Promise<void> {
    const { caches, holder, onRemoved, roots, stores, signals, isEarly } = this.#options;
    const waiting = this.#batch.values();
    this.#batch = [];
    this.#found.clear();
    const deleted: CachedFile[] = [];
    const unproved: string[] = [];
    let denied: string | undefined;
    const work = async (): Promise<void> => {
      for (const file of waiting) {
        const root = rootOf(roots, file.path) ?? file.path;
        const mount = mountOf(file.path, stores.mounts) ?? root;
        // A store that is a whole scheme has no listing.
        const above = mount.endsWith('://') ? [] : [mount];
        const evidence = await this.#absences.evidenceOf(file.path, root, ...above);
        if (evidence === 'emptied' && this.#isWanted(file)) denied ??= file.path;
        const object = evidence === 'present' ? this.#found.get(file.path) : undefined;
        if (evidence === 'present' && !this.#isReplaced(file, object)) continue;
        if (evidence === 'unproved' && this.#isWanted(file)) unproved.push(file.path);
        if (evidence === 'unproved' || evidence === 'emptied') this.#keep(file, 'unsure');
        else if (this.#isWanted(file)) deleted.push(withoutVersion(file, object?.version));
        else this.#keep(file, 'filtered');
      }
    };
    await Promise.all(Array.from({ length: PARALLEL_COUNT }, work));
    signals.throwIfAborted();
    if (denied !== undefined) this.#options.onEmptied?.(denied);
    for (const path of unproved) await this.#options.onUnproved?.(path);
    if (deleted.length === 0) return;
    if (isEarly) await caches.retire(deleted.flatMap(versionsOf));
    else if (holder !== undefined)
      await caches.remove(deleted.flatMap(versionsOf), this.#unreached);
    onRemoved(deleted.filter(({ path }) => !isOwnFile(path)).length);
  }

  #keep({ path }: CachedFile, reason: 'filtered' | 'unsure'): void {
    if (this.#kept[reason]++ === 0) this.#examples[reason] = path;
  }

  #isWanted({ records }: CachedFile): boolean {
    return [...records.values()].every(this.#accepts);
  }

  /** Undefined if the store refuses the request, or fails. */
  async #list(request: ListRequest): Promise<ListPage | undefined> {
    const { stores, attempts, signals } = this.#options;
    let attemptCount = 0;
    const attempt = async (signal: AbortSignal): Promise<ListPage | undefined> => {
      attemptCount += 1;
      return this.#storeFailure ? undefined : stores.storeOf(request.root).list(request, signal);
    };
    try {
      return await signals.runAbortable((signal) => attempts.insist(() => attempt(signal), signal));
    } catch (thrown) {
      // A refusal at the first attempt concerns only this name.
      const isRefusal = attemptCount === 1 && toRingloadError(thrown).code !== 'ufs_throttled';
      if (!isRefusal || signals.isAborted) this.#storeFailed(thrown);
      return undefined;
    }
  }

  #storeFailed(thrown: unknown): void {
    const { signals, logger } = this.#options;
    signals.throwIfAborted();
    if (this.#storeFailure) return;
    const { code, message } = (this.#storeFailure = toRingloadError(thrown));
    logger.warn('deleted files are not removed: the store failed', { code, reason: message });
  }
}

function withoutVersion({ path, records }: CachedFile, version: string | undefined): CachedFile {
  return { path, records: new Map([...records].filter(([, it]) => it.version !== version)) };
}

/** One record for each version and segment size that a peer has of the file. */
function versionsOf({ records }: CachedFile): FileRecord[] {
  const keyed = [...records.values()].map(({ attributes: _, ...record }) => {
    return [`${String(record.segmentSizeBytes)} ${record.version}`, record] as const;
  });
  return [...new Map(keyed).values()];
}
