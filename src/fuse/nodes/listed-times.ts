/**
 * Finds the times of directories in recursive listings (`stores/directory-time.ts`).
 *
 * `os.walk` and `find` call `stat` for each directory, so a listing for each time would double their requests. But a
 * page tells the times of all directories that lie wholly in it. So in a read-only mount, a directory whose parent
 * was listed first looks in the parent's next page, for as long as those pages hold several directories.
 *
 * A directory whose first page is full, and has only loaded files, is a *data set*. Its readers must not wait for
 * listings, so the directories below it have no times.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { RingloadClient } from '../../client/client.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';
import type { ChildrenPage } from '../../contract/values.ts';
import { directoryTimeOf, listedTimeOf } from '../../stores/directory-time.ts';
import type { FuseSettings } from '../settings.ts';
import type { ListedFile } from './entries.ts';
import { PAGE_COUNT } from './name-pager.ts';
import type { Node, NodeTable } from './node-table.ts';
import type { Tree } from './tree.ts';

export interface ListedTimesOptions {
  readonly table: NodeTable;
  readonly tree: Pick<Tree, 'validity' | 'walked'>;
  readonly client: Pick<RingloadClient, 'children' | 'stat'>;
  readonly settings: Pick<FuseSettings, 'refreshMs' | 'write'>;
}

export interface ListedTime {
  /** 0: the store tells none. Undefined: the marker of the directory has to be looked up. */
  readonly mtimeMs: number | undefined;
  /** When the listing was asked for, by the monotonic clock. */
  readonly sinceMs: number;
  /** The directory is loaded, so its time lasts until a change is reported. */
  readonly lasts: boolean;
}

/** How far the recursive listing of a directory has come. */
interface Cursor {
  readonly sinceMs: number;
  after?: string | undefined;
  isEnded: boolean;
  asking?: Promise<void> | undefined;
}

const REMEMBERED_MAX_COUNT = 65_536;

export class ListedTimes {
  readonly #options: ListedTimesOptions;
  /** These three are by path. */
  readonly #found = new BoundedMap<string, ListedTime>(REMEMBERED_MAX_COUNT);
  readonly #cursors = new BoundedMap<string, Cursor>(REMEMBERED_MAX_COUNT);
  readonly #dataSets = new BoundedMap<string, true>(REMEMBERED_MAX_COUNT);

  constructor(options: ListedTimesOptions) {
    this.#options = options;
  }

  /** What the pages of the directories above have told. */
  found({ path }: Node): ListedTime | undefined {
    return this.#found.get(path);
  }

  /**
   * False: the directory shows the time of the mount. Outside live stores, a read-only mount gives times only to the
   * directories that a program has listed, which it has to do to compare them.
   */
  hasTime({ path, parentId }: Node): boolean {
    const { table, tree, settings } = this.#options;
    if (settings.write || tree.validity.isAlwaysChecked(path) || this.#found.has(path)) return true;
    if (!table.listedIds.has(parentId)) return false;
    return !pathsUpwards(table.get(parentId).path).some((above) => this.#dataSets.has(above));
  }

  /** Undefined: it has turned out to have no time. @throws what peers and connections report */
  async ask(directory: Node): Promise<ListedTime | undefined> {
    const { table, tree, client, settings } = this.#options;
    const { path, parentId } = directory;
    const sinceMs = performance.now();
    if (!settings.write && table.listedIds.has(parentId)) {
      const before = this.found(directory);
      await this.#advance(table.get(parentId).path);
      const found = this.found(directory);
      if (found !== before && found?.mtimeMs !== undefined) return found;
      if (!this.hasTime(directory)) return undefined;
    }
    const page = await tree.walked.firstBelow(path);
    const lasts = !settings.write && this.#take(path, page, this.#newCursor(path), sinceMs);
    const { files, hasMarker, mtimeMs = 0 } = page;
    const marker = hasMarker ? { mtimeMs, lookUp: () => client.stat(`${path}/`) } : undefined;
    const storedMs = await directoryTimeOf(files, marker);
    return { mtimeMs: marker ? storedMs : Math.max(mtimeMs, storedMs), sinceMs, lasts };
  }

  #newCursor(path: string): Cursor {
    const cursor = { sinceMs: performance.now(), isEnded: false };
    this.#cursors.set(path, cursor);
    return cursor;
  }

  /** Takes the next page of a directory, if that is likely to pay. Never rejects. */
  async #advance(path: string): Promise<void> {
    const { client, settings } = this.#options;
    const [known, sinceMs] = [this.#cursors.use(path), performance.now()];
    const cursor: Cursor =
      known && sinceMs - known.sinceMs < settings.refreshMs ? known : this.#newCursor(path);
    if (cursor.isEnded) return;
    cursor.asking ??= client
      .children({ path, after: cursor.after, limit: PAGE_COUNT, recursive: true })
      .then((page) => void this.#take(path, page, cursor, sinceMs))
      .catch(() => void (cursor.isEnded = true))
      .finally(() => (cursor.asking = undefined));
    await cursor.asking;
  }

  /** Notes the times in a page of the directory. @returns whether they last */
  #take(path: string, page: ChildrenPage, cursor: Cursor, sinceMs: number): boolean {
    const { files, next, walkRoot } = page;
    const { after } = cursor;
    const isLoaded =
      walkRoot !== undefined ||
      (files.some((file) => file.loaded) &&
        files.every((file) => file.loaded !== undefined || file.path.endsWith('/')));
    const lasts =
      after === undefined && isLoaded && !this.#options.tree.validity.isAlwaysChecked(path);
    const isDataSet = lasts && next !== undefined;
    if (isDataSet) this.#dataSets.set(path, true);
    else if (after === undefined) this.#dataSets.delete(path);
    const contents = isDataSet ? [] : contentsIn(files, path);
    let count = 0;
    for (const [prefix, objects] of contents) {
      if (after?.startsWith(prefix) === true || next?.startsWith(prefix) === true) continue;
      const marker = objects[0]?.path === prefix ? objects.shift() : undefined;
      const mtimeMs = listedTimeOf(objects, marker?.mtimeMs);
      this.#found.set(prefix.slice(0, -1), { mtimeMs, sinceMs, lasts });
      count++;
    }
    cursor.after = next;
    cursor.isEnded = next === undefined || count < 2;
    return lasts;
  }
}

/** The objects of each directory below `root`, at every depth, by its path with a slash. */
function contentsIn(files: readonly ListedFile[], root: string): Map<string, ListedFile[]> {
  const contents = new Map<string, ListedFile[]>();
  for (const file of files) {
    const { path } = file;
    for (let at = path.indexOf('/', root.length + 1); at >= 0; at = path.indexOf('/', at + 1))
      contents.getOrInsertComputed(path.slice(0, at + 1), () => []).push(file);
  }
  return contents;
}
