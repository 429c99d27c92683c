/**
 * The base of a store that has keys and no directories. It lists everything below a root for loads, and
 * one level for clients. The store fetches single pages; `listing-order.ts` continues a listing, also
 * where the store has an order of its own or cannot begin at a key.
 */
import { RingloadError } from '../../base/errors.ts';
import { beyond } from '../browse.ts';
import { throwIfCancelled } from '../cancel.ts';
import type { MountConfig } from '../mounts.ts';
import { comparePaths, isAtOrBelow, parsePath } from '../path.ts';
import type {
  BrowsedObject,
  BrowsePage,
  BrowseRequest,
  ListPage,
  ListRequest,
  UfsObject,
} from '../under-store.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { HttpStore } from './http-store.ts';
import { badListing, firstFilled, ListingOrder } from './listing-order.ts';
import type { ListResponse, PageStart, StorePage } from './listing-order.ts';
import type { StoreProtocol } from './protocol.ts';

export interface KeyQuery extends PageStart {
  /** It may end within a name. */
  readonly prefix: string;
  readonly limit: number;
  /** Where the store is to begin: `after`, or a path behind all of that group. */
  readonly start?: string | undefined;
  /** Undefined: no groups. */
  readonly delimiter?: string | undefined;
  /** Present if a client lists. Absent: a load does. */
  readonly level?: BrowseRequest;
}

export type KeyEntry = BrowsedObject | { readonly path: string; readonly isGroup: true };

export abstract class KeyStore extends HttpStore {
  readonly listsByKey = true;
  readonly hasAttributes = true;
  /** Whether a page begins with the key at which the store is told to start, and not behind it. */
  protected abstract readonly includesStart: boolean;
  readonly #order: ListingOrder;

  constructor(mount: MountConfig, dependencies: UnderStoreDependencies, protocol: StoreProtocol) {
    super(mount, dependencies, protocol);
    this.#order = new ListingOrder(() => {
      const note =
        'the store does not list keys in the order of their bytes: its listings are read page by page';
      dependencies.logger.info(note, { mount: mount.path });
    });
  }

  /** The objects and the groups each in the store's order. With `hasOwnOrder`, both together. */
  protected abstract page(query: KeyQuery, signal: AbortSignal): Promise<StorePage<KeyEntry>>;

  async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    try {
      const page = await this.#listBelow(request, signal);
      const isDoubted = request.provesAbsence === true && page.objects[0]?.path !== request.root;
      // An index may lag behind the objects, or be in an order that has not shown yet.
      const object = isDoubted ? await this.#rootAlone(request, signal) : undefined;
      return object ? { objects: [object], done: false, cursor: object.path } : page;
    } catch (thrown) {
      const object = isForbidden(thrown) ? await this.#rootAlone(request, signal) : undefined;
      if (!object) throw thrown;
      return { objects: [object], done: true, cursor: object.path };
    }
  }

  /**
   * The object `root`. An access policy may allow to read objects and not to list them. Undefined if
   * there is no such object, or it may not be read either.
   */
  async #rootAlone(
    { root, after }: ListRequest,
    signal: AbortSignal,
  ): Promise<UfsObject | undefined> {
    if (after !== undefined || this.isBucket(root)) return undefined;
    try {
      return await this.stat(root, signal);
    } catch (thrown) {
      throwIfCancelled(signal);
      if (isForbidden(thrown) || isMissing(thrown)) return undefined;
      throw thrown;
    }
  }

  async #listBelow(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    const { root, after, limit } = request;
    const isStart = after === undefined || comparePaths(after, `${root}/`) < 0;
    // Nothing below the root is greater. A store with its own order would begin anywhere.
    if (!isStart && !after.startsWith(`${root}/`))
      return { objects: [], done: true, cursor: after };

    const hadOwnOrder = this.#order.hasOwnOrder;
    const below = (count: number): Promise<ListResponse<UfsObject>> =>
      this.#order.next({
        name: `${root}/`,
        after: isStart ? undefined : after,
        limit: count,
        isGuess: request.isGuess,
        fetch: (from) => this.#keys({ ...from, prefix: `${root}/`, limit: count }, signal),
      });
    const objects: UfsObject[] = [];
    let early: ReturnType<typeof below> | undefined;
    if (!this.isBucket(root) && (after === undefined || comparePaths(after, root) < 0)) {
      const beginning = this.#beginOf(root, signal);
      if (request.expects === 'many') early = below(limit);
      // It is awaited only if it is needed.
      early?.catch(() => undefined);
      const first = await beginning;
      const done = first.isWhole && first.objects.length <= limit;
      // A part of the keys below the root would give a cursor that has no place in the store's own order.
      const isTaken = done || request.expects === 'any';
      objects.push(...first.objects.filter(({ path }) => isTaken || path === root).slice(0, limit));
      if (done || objects.length === limit) {
        return { objects, done, cursor: objects.at(-1)?.path ?? root };
      }
    }
    const page = await ((objects.length === 0 && early) || below(limit - objects.length));
    // The object `root` is looked up in another way now.
    if (isStart && page.hasOwnOrder && !hadOwnOrder) return this.#listBelow(request, signal);
    objects.push(...page.entries);
    const cursor = objects.at(-1)?.path ?? after;
    return {
      objects,
      done: page.done,
      ...(page.hasOwnOrder && { hasOwnOrder: true }),
      ...(cursor !== undefined && { cursor }),
    };
  }

  /**
   * The object `root` itself, if it exists. A root that has no other keys, or none at all, is listed
   * whole by the same request: an index file may name millions of such roots.
   */
  async #beginOf(
    root: string,
    signal: AbortSignal,
  ): Promise<{ readonly objects: readonly UfsObject[]; readonly isWhole: boolean }> {
    try {
      if (this.#order.hasOwnOrder) {
        return { objects: [await this.stat(root, signal)], isWhole: false };
      }
      // In the order of bytes the root is the first key with this prefix.
      const page = await firstFilled(root, (token) =>
        this.#keys({ prefix: root, limit: 2, token }, signal),
      );
      const isWhole = page.isLast && (page.hasOwnOrder !== true || page.entries.length < 2);
      const objects = page.entries.filter(({ path }) => isAtOrBelow(root, path));
      return { objects: objects.sort((a, b) => comparePaths(a.path, b.path)), isWhole };
    } catch (thrown) {
      // Access policies often allow only the prefix `root/`. Then the object counts as missing.
      if (isForbidden(thrown) || (this.#order.hasOwnOrder && isMissing(thrown))) {
        return { objects: [], isWhole: false };
      }
      throw thrown;
    }
  }

  /** Whether the listing of this very name shows that it is no object. */
  protected async isLeftOutOfListing(path: string, signal: AbortSignal): Promise<boolean> {
    const { entries, isLast } = await firstFilled(path, (token) =>
      this.#keys({ prefix: path, limit: 2, token }, signal),
    );
    // In the order of bytes the object is the first key with this prefix.
    return entries.every((entry) => entry.path !== path) && (isLast || !this.#order.hasOwnOrder);
  }

  /** Whether a store with its own order is meant to begin the listing of a directory at any of its names. */
  protected beginsLevelsAnywhere(): boolean {
    return false;
  }

  /** Whether the path is a whole bucket, so that it names no object. */
  protected isBucket(path: string): boolean {
    return parsePath(path).key === '';
  }

  async #keys(query: KeyQuery, signal: AbortSignal): Promise<StorePage<UfsObject>> {
    const page = await this.#checked({ ...query, start: query.after }, signal);
    // A group would hide its keys, so they would never be listed.
    if (page.entries.every(isObject)) return { ...page, entries: page.entries };
    throw badListing(query.prefix, 'it has groups in place of keys');
  }

  async #level(
    level: BrowseRequest,
    from: PageStart,
    signal: AbortSignal,
  ): Promise<StorePage<KeyEntry>> {
    const { prefix, limit, delimiter } = level;
    const start = from.after && beyond(from.after, level);
    const query = { ...from, prefix, limit, start, delimiter: delimiter || undefined, level };
    const page = await this.#checked(query, signal);
    return page.hasOwnOrder === true ? page : { ...page, entries: merged(page.entries) };
  }

  async #checked(query: KeyQuery, signal: AbortSignal): Promise<StorePage<KeyEntry>> {
    const { prefix, after, limit } = query;
    const hasCursor = this.includesStart && after !== undefined;
    const page = await this.page(hasCursor ? { ...query, limit: limit + 1 } : query, signal);
    if (page.entries.some(({ path }) => !path.startsWith(prefix))) {
      throw badListing(prefix, 'a key lies outside the prefix');
    }
    // In an order of its own, only the cursor's entry shows where the listing goes on.
    return hasCursor && page.hasOwnOrder !== true
      ? { ...page, entries: page.entries.filter(({ path }) => path !== after) }
      : page;
  }

  async browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    const { prefix, delimiter, after, limit } = request;
    const isStart = after === undefined || comparePaths(after, prefix) < 0;
    if (!isStart && !after.startsWith(prefix)) return { objects: [], groups: [], done: true };
    const { entries, done, hasOwnOrder } = await this.#order.next<KeyEntry>({
      name: `${prefix}\0${delimiter}`,
      after: isStart ? undefined : after,
      limit,
      isGuess: request.isGuess,
      canSeek: () => isNameOfDirectory(request) && this.beginsLevelsAnywhere(),
      fetch: (from) => this.#level(request, from, signal),
    });
    const cursor = entries.at(-1)?.path;
    return {
      objects: entries.filter(isObject),
      groups: entries.filter((entry) => !isObject(entry)).map(({ path }) => path),
      done,
      ...(hasOwnOrder && { hasOwnOrder }),
      ...(cursor !== undefined && { cursor }),
    };
  }
}

/** Whether `after` is in the listed directory itself, and not further down. */
function isNameOfDirectory({ prefix, delimiter, after = '' }: BrowseRequest): boolean {
  return delimiter === '/' && !after.slice(prefix.length, -1).includes('/');
}

function isForbidden(thrown: unknown): boolean {
  return thrown instanceof RingloadError && thrown.code === 'ufs_forbidden';
}

function isMissing(thrown: unknown): boolean {
  return thrown instanceof RingloadError && thrown.code === 'ufs_not_found';
}

function isObject(entry: KeyEntry): entry is BrowsedObject {
  return !('isGroup' in entry);
}

/** In order of paths if the objects and the groups are. Otherwise a path is out of order here, too. */
function merged(entries: readonly KeyEntry[]): KeyEntry[] {
  const groups = entries.filter((entry) => !isObject(entry));
  const all: KeyEntry[] = [];
  let at = 0;
  for (const entry of entries.filter(isObject)) {
    for (
      let next = groups[at];
      next && comparePaths(next.path, entry.path) < 0;
      next = groups[at]
    ) {
      all.push(next);
      at += 1;
    }
    all.push(entry);
  }
  return [...all, ...groups.slice(at)];
}

/** Of a store whose authority is a bucket. @throws invalid_argument for a bucket */
export function namesOf(path: string): { readonly bucket: string; readonly key: string } {
  const { authority: bucket, key } = parsePath(path);
  if (key === '') throw new RingloadError('invalid_argument', `${path} names a bucket, not a file`);
  return { bucket, key };
}
