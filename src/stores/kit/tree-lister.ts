/**
 * Lists a store that has directories and tells one at a time: everything below a root for loads, one
 * level for clients.
 *
 * A directory sorts as its path with a slash, so a depth-first walk yields whole paths in the order of
 * their UTF-8 bytes (`a-b` < `a/b` < `ab`). Any path is a cursor: a new walk reads only the directories
 * on the way to it. A walk is kept between pages, so that no directory is fetched for each page.
 *
 * The store may send the entries of a directory in any order. They are held until the store's `floor`
 * proves that no smaller one follows. If too many are held, the greater half is dropped, and the
 * directory is fetched again for them. The next directories are fetched ahead, to hide the latency.
 *
 * Each request has its own timeout. A page that takes long ends early with what it has.
 */
import type { Clock } from '../../base/clock.ts';
import { fromWireError, RingloadError, toWireError } from '../../base/errors.ts';
import { forEachAtOnce } from '../../base/work-limit.ts';
import { browseByList } from '../../ufs/browse.ts';
import { throwIfCancelled } from '../../ufs/cancel.ts';
import { comparePaths, parsePath, textFault } from '../../ufs/path.ts';
import type {
  BrowsePage,
  BrowseRequest,
  ListPage,
  ListRequest,
  UfsObject,
  UnlistedPath,
} from '../../ufs/under-store.ts';
import { KeptWalks } from './kept-walks.ts';

const HELD_MAX_COUNT = 400_000;
const AHEAD_COUNT = 8;
const STAT_PARALLEL_COUNT = 32;

export interface TreeEntry {
  /** That of a directory ends with a slash. */
  readonly path: string;
  /** Absent for a directory, and for a file that `stat` has to describe. */
  readonly object?: UfsObject;
}

/** Some entries of a directory, in any order. */
export interface TreeBatch {
  readonly entries: readonly TreeEntry[];
  /** Absent after the last batch. `token` asks for the next one; all later paths exceed `floor`. */
  readonly next?: { readonly token: string; readonly floor: string };
}

export interface TreeSource {
  /** @throws ufs_not_found unless the path is a file */
  stat(path: string, signal: AbortSignal): Promise<UfsObject>;
  /** @param directory ends with a slash @throws ufs_not_found unless it is a directory */
  batch(directory: string, token: string | undefined, signal: AbortSignal): Promise<TreeBatch>;
}

export interface TreeOptions {
  readonly clock: Clock;
  readonly pageTimeoutMs: number;
  readonly heldMaxCount?: number;
}

type Found = TreeEntry | UnlistedPath;

interface Extent {
  /** The top directory, and the beginning of a name in it. */
  readonly prefix: string;
  readonly after: string;
  /** Directories are not entered. */
  readonly isFlat: boolean;
}

export class TreeLister {
  readonly #source: TreeSource;
  readonly #options: TreeOptions;
  /** Apart, so that loads do not lose their walks to clients. */
  readonly #listed: KeptWalks<TreeWalk>;
  readonly #browsed: KeptWalks<TreeWalk>;

  constructor(source: TreeSource, options: TreeOptions) {
    this.#source = source;
    this.#options = options;
    this.#listed = new KeptWalks(options.clock);
    this.#browsed = new KeptWalks(options.clock);
  }

  async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { root, after = '', limit, namesUnlisted = false } = request;
    if (comparePaths(after, root) < 0) {
      const object = await this.#source.stat(root, signal).catch(unlessMissing);
      if (object) return { objects: [object], done: true, cursor: root };
    }
    const extent = { prefix: `${root}/`, after, isFlat: false };
    const { objects, unlisted, done, cursor } = await this.#page(
      extent,
      limit,
      this.#listed,
      signal,
    );
    const [failed] = unlisted;
    if (failed && !namesUnlisted) throw fromWireError(failed.error);
    return { objects, done, ...(cursor !== '' && { cursor }), ...(failed && { unlisted }) };
  }

  /** With a delimiter, every directory is a group, even an empty one: its contents are not read. */
  async browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    const { prefix, delimiter, after = '', limit } = request;
    if (delimiter !== '/' && delimiter !== '') {
      return browseByList((list) => this.list(list, signal), request);
    }
    const extent = { prefix, after, isFlat: delimiter === '/' };
    const page = await this.#page(extent, limit, this.#browsed, signal);
    const { objects, groups, done, cursor } = page;
    const [failed] = page.unlisted;
    if (failed) throw fromWireError(failed.error);
    return { objects, groups, done, ...(cursor !== '' && { cursor }) };
  }

  async #page(extent: Extent, limit: number, kept: KeptWalks<TreeWalk>, signal: AbortSignal) {
    const { clock, pageTimeoutMs, heldMaxCount = HELD_MAX_COUNT } = this.#options;
    const { prefix, isFlat } = extent;
    const endMs = clock.nowMs() + pageTimeoutMs;
    const listing = `${isFlat} ${prefix}`;
    const walk =
      kept.take(listing, extent.after) ?? new TreeWalk(this.#source, extent, heldMaxCount);
    const page = {
      objects: [] as UfsObject[],
      groups: [] as string[],
      unlisted: [] as UnlistedPath[],
    };
    let cursor = extent.after;
    let done = false;
    // Files may turn out to be gone. A page without any would look like an empty directory.
    for (let room = limit; room === limit && !done;) {
      const taken: Found[] = [];
      while (taken.length < room) {
        const found = await walk.peek(signal, limit > 1);
        if (!found) break;
        walk.skip();
        cursor = found.path;
        if (isFlat || 'error' in found || !cursor.endsWith('/')) taken.push(found);
        if (clock.nowMs() >= endMs) break;
      }
      for (const one of await this.#described(taken, signal)) {
        if (typeof one === 'string') page.groups.push(one);
        else if ('error' in one) page.unlisted.push(one);
        else page.objects.push(one);
        room--;
      }
      done = (await walk.peek(signal, false)) === undefined;
      if (clock.nowMs() >= endMs) break;
    }
    if (!done) kept.keep(listing, cursor, walk);
    return { ...page, cursor, done };
  }

  /** A text is a directory. Files that are gone are left out. */
  async #described(taken: readonly Found[], signal: AbortSignal) {
    const described = taken.map((found): UfsObject | UnlistedPath | string | undefined => {
      if ('error' in found) return found;
      return found.path.endsWith('/') ? found.path : found.object;
    });
    const unknown = taken.flatMap(({ path }, at) => (described[at] ? [] : { path, at }));
    let hasFailed = false;
    await forEachAtOnce(unknown, STAT_PARALLEL_COUNT, async ({ path, at }) => {
      if (hasFailed) return;
      try {
        described[at] = await this.#source.stat(path, signal).catch(unlessMissing);
      } catch (thrown) {
        hasFailed ||= !isOwnFault(thrown);
        described[at] = unlistedOr(thrown, path);
      }
    });
    return described.filter((one) => one !== undefined);
  }
}

class TreeWalk {
  readonly #source: TreeSource;
  readonly #extent: Extent;
  readonly #heldMaxCount: number;
  readonly #finds: AsyncGenerator<Found, undefined>;
  #next: Found | undefined;
  /** Of the call that the walk works for. */
  #signal!: AbortSignal;
  #looksAhead = false;

  constructor(source: TreeSource, extent: Extent, heldMaxCount: number) {
    const { prefix, after } = extent;
    this.#source = source;
    this.#extent = extent;
    this.#heldMaxCount = heldMaxCount;
    const top = prefix.slice(0, prefix.lastIndexOf('/') + 1);
    const isPast = comparePaths(after, prefix) > 0 && !after.startsWith(prefix);
    this.#finds = this.#top(isPast ? undefined : top);
  }

  /** The next find. A walk that has thrown is over. */
  async peek(signal: AbortSignal, looksAhead: boolean): Promise<Found | undefined> {
    throwIfCancelled(signal);
    this.#signal = signal;
    this.#looksAhead = looksAhead;
    return (this.#next ??= (await this.#finds.next()).value);
  }

  skip(): void {
    this.#next = undefined;
  }

  async *#top(directory: string | undefined): AsyncGenerator<Found, undefined> {
    if (directory === undefined) return;
    parsePath(directory);
    const first = await this.#fetch(directory).catch(unlessMissing);
    if (first) yield* this.#below(directory, first);
  }

  async *#below(directory: string, first: TreeBatch): AsyncGenerator<Found> {
    const { after, isFlat } = this.#extent;
    for await (const entries of this.#sorted(directory, first)) {
      const directories = isFlat ? [] : entries.filter(({ path }) => path.endsWith('/'));
      const ahead: (Promise<TreeBatch | undefined> | undefined)[] = [];
      let at = 0;
      for (const entry of entries) {
        const { path } = entry;
        const isEntered = entry === directories[at];
        const fetched = isEntered ? ahead.shift() : undefined;
        if (isEntered) at++;
        while (this.#looksAhead && ahead.length < AHEAD_COUNT) {
          const later = directories[at + ahead.length];
          if (!later) break;
          // A failure is met again in its turn.
          ahead.push(this.#fetch(later.path).catch(() => undefined));
        }
        const isNew = comparePaths(path, after) > 0;
        let batch: TreeBatch | undefined;
        try {
          if (textFault(path) !== undefined) parsePath(path);
          if (isEntered) batch = (await fetched) ?? (await this.#fetch(path).catch(unlessMissing));
        } catch (thrown) {
          const unlisted = unlistedOr(thrown, path);
          if (isNew) yield unlisted;
          continue;
        }
        if (isNew || isFlat) yield entry;
        if (batch) yield* this.#below(path, batch);
      }
    }
  }

  /** The wanted entries of a directory in order, each once. */
  async *#sorted(directory: string, first: TreeBatch): AsyncGenerator<readonly TreeEntry[]> {
    const { prefix, after, isFlat } = this.#extent;
    let last = '';
    let floor = '';
    let held: TreeEntry[] = [];
    /** Greater entries are left to the next reading of the directory. */
    let ceiling: string | undefined;
    const isWanted = ({ path }: TreeEntry): boolean =>
      path.startsWith(prefix) &&
      comparePaths(path, last) > 0 &&
      (ceiling === undefined || comparePaths(path, ceiling) <= 0) &&
      (comparePaths(path, after) > 0 ||
        (path.endsWith('/') && after.startsWith(path) && !(isFlat && path === after)));
    for (let batch: TreeBatch | undefined = first; batch;) {
      const next: TreeBatch['next'] = batch.next;
      for (const entry of batch.entries) if (isWanted(entry)) held.push(entry);
      const isReady = ({ path }: TreeEntry): boolean =>
        !next || comparePaths(path, next.floor) <= 0;
      const ready = next?.floor === floor ? [] : inOrder(held.filter(isReady));
      floor = next?.floor ?? '';
      if (ready.length > 0) held = held.filter((entry) => !isReady(entry));
      if (held.length > this.#heldMaxCount) {
        held = inOrder(held).slice(0, Math.ceil(this.#heldMaxCount / 2));
        ceiling = held.at(-1)?.path;
      }
      last = ready.at(-1)?.path ?? last;
      yield ready;
      const isOver: boolean =
        !next ||
        (comparePaths(next.floor, prefix) > 0 &&
          !next.floor.startsWith(prefix) &&
          held.length === 0);
      if (isOver && ceiling === undefined) return;
      if (isOver) ceiling = undefined;
      batch = await this.#fetch(directory, isOver ? undefined : next?.token).catch(unlessMissing);
    }
  }

  #fetch(directory: string, token?: string): Promise<TreeBatch> {
    return this.#source.batch(directory, token, this.#signal);
  }
}

function inOrder(entries: TreeEntry[]): TreeEntry[] {
  entries.sort((left, right) => comparePaths(left.path, right.path));
  return entries.filter(({ path }, at) => path !== entries[at - 1]?.path);
}

/** For `catch`. A mount that is missing as a whole stays an error. */
export function unlessMissing(thrown: unknown): undefined {
  const isMissing = thrown instanceof RingloadError && thrown.code === 'ufs_not_found';
  if (isMissing && thrown.details['bucket'] !== true) return undefined;
  throw thrown;
}

/** Whether the error concerns one path, so that the listing can go on behind it. */
function isOwnFault(thrown: unknown): boolean {
  if (!(thrown instanceof RingloadError)) return false;
  const { code, details } = thrown;
  const isFinal = code === 'ufs_bad_response' && details['final'] === true;
  return isFinal || code === 'ufs_forbidden' || code === 'invalid_argument';
}

function unlistedOr(thrown: unknown, path: string): UnlistedPath {
  if (!isOwnFault(thrown)) throw thrown;
  return { path, error: toWireError(thrown) };
}
