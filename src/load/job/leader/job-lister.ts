/**
 * Lists what a job loads: the pages of its path, of all the paths that it names, or of its lock file. It asks the store
 * again while that may help.
 *
 * A timeout applies to one page, never to the whole listing.
 */
import { sleep, type Clock } from '../../../base/clock.ts';
import { fromWireError } from '../../../base/errors.ts';
import { failpoint, pausePoint } from '../../../base/failpoint.ts';
import { invariant } from '../../../base/invariant.ts';
import type { Logger } from '../../../base/logger.ts';
import { mountOf } from '../../../stores/path.ts';
import type { ListPage, ListRequest, UfsObject, UnderStores } from '../../../stores/under-store.ts';
import { type PageRequest, ListAhead } from '../listing/list-ahead.ts';
import type { ListedSplits } from '../listing/listed-splits.ts';
import { MissingPrefixes, nothingAt, RootPages, type PageSource } from '../listing/root-pages.ts';
import { directoriesOf, hasOneRoot, rootsOf, touches, unfitRoot } from '../listing/roots.ts';
import { unlistedFilter } from '../listing/unlisted-filter.ts';
import { caveatsOf, unversionedWarning } from '../report/warnings.ts';
import type { PathList } from '../spec/path-list.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { TaskSignals } from '../task-signals.ts';
import type { Attempts } from './attempts.ts';
import { fewPathsAbove } from '../../../cluster/state/records/loaded-paths.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { KeptPages } from './checked-listing.ts';
import { LockPages, type LockPagesOptions } from '../snapshots/lock-pages.ts';
import type { NewFiles } from '../snapshots/new-files.ts';

/** Repositories of one load whose commits go into the cluster state. */
const COMMIT_MAX_COUNT = 256;

export interface JobListerOptions {
  readonly spec: JobSpec;
  readonly stores: UnderStores;
  readonly attempts: Attempts;
  /** Their abort ends every request. */
  readonly signals: TaskSignals;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether the job would take the bytes of an earlier load for those of the store. Absent: it would not. */
  readonly isCached?: ((path: string) => Promise<boolean>) | undefined;
  /** Absent: the job is no import. */
  readonly lockFiles?: LockPagesOptions['files'];
  /** Absent: splits are only guessed. */
  readonly splits?: ListedSplits;
  /** Absent: the pages confirm no file for readers. */
  readonly keeper?: ListingKeeper | undefined;
}

/** Keeps the pages of a load, so that its first readers need no request to the store. */
export interface ListingKeeper {
  /** For one listing. The result takes each page, with the time of its request. */
  ofLoad(): (files: readonly UfsObject[], after: string | undefined, askedMs: number) => void;
}

/** The first request of a listing, which was sent before its pass began. */
export interface EarlyPage {
  readonly page: Promise<ListPage>;
  readonly limit: number;
  readonly askedMs: number;
  readonly cancel: () => void;
}

/** How a load asks for a page below one of its roots. */
export function listRequestOf(
  { linksWithin, paths, index }: JobSpec,
  page: PageRequest & Pick<ListRequest, 'root' | 'listing'>,
): ListRequest {
  return {
    ...page,
    namesUnlisted: true,
    ...(linksWithin && { linksWithin }),
    ...(!paths && !index && { expects: 'many' }),
  };
}

export class JobLister {
  /** The commits that were listed at a hub, by the path of the repository. */
  readonly commits = new BoundedMap<string, string>(COMMIT_MAX_COUNT);
  onPage: ((after: string | undefined, page: ListPage) => void) | undefined;
  /** Of the current pass, if it ignores new files. */
  newFiles: NewFiles | undefined;
  readonly #options: JobListerOptions;
  #pages: PageSource | undefined;
  /** Undefined until they are known. */
  #roots: PathList | undefined;
  #warning: string | undefined;
  /** The first listed file of which the store tells no version. */
  #unversioned: string | undefined;
  #filtered: ((page: ListPage) => ListPage) | undefined;
  /** See {@link ListRequest.listing}. Each pass has its own. */
  #listing = {};
  #keep: ReturnType<ListingKeeper['ofLoad']> | undefined;
  #kept: KeptPages['pages'] = [];
  #early: EarlyPage | undefined;

  /** @throws path_not_mounted when the job has one path and it lies outside all mounts. */
  constructor(options: JobListerOptions) {
    this.#options = options;
    const { spec } = options;
    if (spec.from) this.#pages = this.#pagesOfLock(spec.from);
    else if (hasOneRoot(spec)) this.#pages = this.#pagesOfRoot(spec.path);
  }

  /** Says that the index file has paths that are not loaded, and that changes may go unnoticed. */
  get warning(): string | undefined {
    const path = this.#options.spec.reload ? undefined : this.#unversioned;
    const all = [this.#warning ?? [], path === undefined ? [] : unversionedWarning(path)].flat();
    return all.length > 0 ? all.join('; ') : undefined;
  }

  /** What the stores of the job cannot promise. For an index file, once it was read. */
  get caveats(): string[] {
    const { spec, stores } = this.#options;
    const roots = this.#roots;
    const listed =
      spec.index && roots ? stores.mounts.filter((mount) => touches(roots, mount)) : [];
    return caveatsOf(spec, listed);
  }

  /** A few paths within which all files of the index file lie. Undefined if they are not known. */
  get indexWithin(): string[] | undefined {
    const { spec, stores } = this.#options;
    const roots = spec.index && this.#roots;
    if (!roots) return undefined;
    // The directories of a long list are looked for only in buckets that are mounted by name.
    const isUsedScheme = (mount: string): boolean => {
      const [first] = mount.endsWith('://') ? roots.after(mount) : [];
      return first?.startsWith(mount) === true;
    };
    return stores.mounts.some(isUsedScheme)
      ? undefined
      : fewPathsAbove(directoriesOf(roots, stores));
  }

  /** Whether the path may contain or be a file of the job. */
  isTouchedBy(path: string): boolean {
    return this.#roots === undefined || touches(this.#roots, path);
  }

  /** @throws RingloadError when the index file cannot be read */
  async roots(): Promise<PathList> {
    const { stores, spec, signals } = this.#options;
    const onWarning = (warning: string): void => {
      this.#warning = warning;
    };
    return (this.#roots ??= await signals.runAbortable((signal) =>
      this.#insist(() => rootsOf(spec, stores, { signal, onWarning }), signal),
    ));
  }

  /** The next listing begins with these pages, and asks the store only for the rest. */
  beginWith({ pages, commits }: KeptPages): void {
    this.#kept = pages;
    for (const [root, commit] of commits) this.commits.set(root, commit);
  }

  /** The next request for a page takes this response, if it asks for the same. */
  beginWithResponse(early: EarlyPage | undefined): void {
    this.#early = early;
  }

  /**
   * The next page.
   * @throws RingloadError when the store fails for good, too many attempts have failed, or nothing
   * exists at or below the only path.
   */
  async next(after: string | undefined, limit: number): Promise<ListPage> {
    if (after === undefined) [this.#listing, this.#keep] = [{}, undefined];
    this.#pages ??= this.#pagesOfRoots(await this.roots());
    if (this.#kept[0]?.after !== after) this.#kept = [];
    const kept = this.#kept.shift();
    const listed = kept
      ? (JSON.parse(kept.unpack()) as ListPage)
      : await this.#pages.next(after, limit);
    const all = await refusingUnversioned(listed, this.#options.isCached);
    this.onPage?.(after, all);
    if (after === undefined) this.#checkExists(all);
    const page = this.newFiles ? await this.newFiles.leaveOut(all) : all;
    this.#unversioned ??= page.objects.find(({ isUnversioned }) => isUnversioned)?.path;
    return page.unlisted ? (this.#filtered ??= unlistedFilter(this.#options.spec))(page) : page;
  }

  /**
   * The submit checks this, too, but not while the store is away. A whole mount may be empty, and
   * several roots are reported one by one.
   * @throws ufs_not_found when nothing exists at or below the only root
   */
  #checkExists({ objects, unlisted, done }: ListPage): void {
    const { stores, spec } = this.#options;
    const { path } = spec;
    if (objects.length > 0 || unlisted || !done || !hasOneRoot(spec)) return;
    if (stores.mounts.includes(path)) return;
    throw fromWireError(nothingAt(path));
  }

  #pagesOfLock(source: LockPagesOptions['source']): PageSource {
    const { spec, stores, signals, lockFiles: files } = this.#options;
    invariant(files !== undefined, 'only a driver lists an import');
    const ask: LockPagesOptions['ask'] = (request) =>
      signals.runAbortable((signal) => this.#insist(() => request(signal), signal));
    return new LockPages({ spec, source, files, stores, ask });
  }

  #pagesOfRoot(root: string): PageSource {
    return new ListAhead({
      root,
      isKeyed: this.#options.stores.storeOf(root).listsByKey === true,
      list: (request) => this.#listPage(root, request),
      splits: this.#options.splits,
    });
  }

  #pagesOfRoots(list: PathList): PageSource {
    const { stores, clock } = this.#options;
    return new RootPages({
      list,
      splits: this.#options.splits,
      check: (line) => unfitRoot(line, stores),
      isKeyed: (root) => stores.storeOf(root).listsByKey === true,
      listPage: (root, request) => this.#listPage(root, request),
      missing: new MissingPrefixes({
        mountOf: (path) => mountOf(path, stores.mounts) ?? '',
        isEmpty: (prefix, path) => this.#hasNoKeys(prefix, path),
      }),
      rest: () => sleep(clock, 0),
    });
  }

  async #hasNoKeys(prefix: string, path: string): Promise<boolean> {
    const request = { prefix, delimiter: '', limit: 1 };
    try {
      const page = await this.#options.signals.runAbortable(
        (signal) =>
          this.#options.stores.storeOf(path).browse?.(request, signal) ??
          Promise.resolve(undefined),
      );
      return page !== undefined && page.done && page.objects.length + page.groups.length === 0;
    } catch {
      // The names are looked up one by one, which tells the error of the store.
      return false;
    }
  }

  /** @throws RingloadError when the store fails for good or too many attempts have failed. */
  #listPage(root: string, page: PageRequest): Promise<ListPage> {
    const { after } = page;
    return this.#options.signals.runAbortable((signal) =>
      this.#insist(async () => {
        const begins = after === undefined && pausePoint('job.list.begin');
        if (begins) await begins;
        const request = listRequestOf(this.#options.spec, {
          root,
          ...page,
          listing: this.#listing,
        });
        const listed = await this.#listStore(request, signal);
        failpoint('job.list.received');
        if (listed.repository) this.commits.set(listed.repository.root, listed.repository.commit);
        return listed;
      }, signal),
    );
  }

  async #listStore(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { stores, spec, keeper, clock } = this.#options;
    const given = this.#early;
    this.#early = undefined;
    const fits = given?.limit === request.limit && request.after === undefined && !signal.aborted;
    const early = fits ? given : undefined;
    if (early) signal.addEventListener('abort', early.cancel);
    else given?.cancel();
    const askedMs = early?.askedMs ?? clock.nowMs();
    const page = await (early?.page ?? stores.storeOf(request.root).list(request, signal));
    if (!spec.snapshot && !page.repository)
      (this.#keep ??= keeper?.ofLoad())?.(page.objects, request.after, askedMs);
    return page;
  }

  /**
   * Calls `ask` again while it fails with errors that a retry may solve.
   * @throws RingloadError when a retry cannot help, or after too many attempts.
   */
  #insist<T>(ask: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const { attempts, logger } = this.#options;
    return attempts.insist(ask, signal, (error, attempt) => {
      logger.warn('listing failed', { code: error.code, reason: error.message, attempt });
      this.#pages?.slowDown();
    });
  }
}

async function refusingUnversioned(
  page: ListPage,
  isCached: JobListerOptions['isCached'],
): Promise<ListPage> {
  if (!isCached || !page.objects.some(({ isUnversioned }) => isUnversioned)) return page;
  const refusal = {
    code: 'conflict',
    message:
      'the server tells neither an ETag nor a time, so the cached bytes may be outdated: load with --reload, which also changes the file in snapshots',
  } as const;
  const objects = [];
  for (const object of page.objects) {
    const isDoubted = object.isUnversioned && (await isCached(object.path).catch(() => true));
    objects.push(isDoubted ? { ...object, refusal } : object);
  }
  return { ...page, objects };
}
