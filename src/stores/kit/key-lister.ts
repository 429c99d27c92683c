/**
 * Lists a store that has keys and no directories: everything below a root for loads, one level for
 * clients. The store fetches single pages; `listing-order.ts` continues a listing, also where the store
 * has an order of its own or cannot begin at a key.
 */
import { RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { throwIfCancelled } from '../../ufs/cancel.ts';
import { comparePaths, isAtOrBelow, parsePath } from '../../ufs/path.ts';
import type {
  BrowsePage,
  BrowseRequest,
  ListPage,
  ListRequest,
  UfsObject,
  UnderStore,
  BrowsedObject,
} from '../../ufs/under-store.ts';
import { ListingOrder, type StorePage, type Entry } from './listing-order.ts';

/** Where a page begins. The store's own token goes before `after`, a path that the page must not have. */
export interface PageStart {
  readonly after?: string;
  readonly token?: string;
}

export interface KeySource {
  readonly stat: UnderStore['stat'];
  /** The objects whose paths begin with `prefix`, which may end within a name. */
  keys(
    prefix: string,
    limit: number,
    from: PageStart,
    signal: AbortSignal,
  ): Promise<StorePage<UfsObject>>;
  /** Objects and groups in one order. `beyond` of `browse.ts` is a key behind the group `after`. */
  level(
    request: BrowseRequest,
    from: PageStart,
    signal: AbortSignal,
  ): Promise<StorePage<BrowsedEntry>>;
  /** Whether the path is a whole bucket, so that it names no object. Default: it has no key. */
  isBucket?(path: string): boolean;
}

export class KeyLister {
  readonly #source: KeySource;
  readonly #order: ListingOrder;

  constructor(source: KeySource, mount: string, logger: Logger) {
    this.#source = source;
    this.#order = new ListingOrder(() => {
      const note =
        'the store does not list keys in the order of their bytes: its listings are read page by page';
      logger.info(note, { mount });
    });
  }

  async list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    try {
      return await this.#listBelow(request, signal);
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
    if (after !== undefined || this.#isBucket(root)) return undefined;
    try {
      return await this.#source.stat(root, signal);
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

    const objects: UfsObject[] = [];
    if (!this.#isBucket(root) && (after === undefined || comparePaths(after, root) < 0)) {
      const first = await this.#beginOf(root, signal);
      objects.push(...first.objects.slice(0, limit));
      const done = first.isWhole && first.objects.length <= limit;
      if (done || objects.length === limit) {
        return { objects, done, cursor: objects.at(-1)?.path ?? root };
      }
    }
    const hadOwnOrder = this.#order.hasOwnOrder;
    const page = await this.#order.next({
      name: `${root}/`,
      after: isStart ? undefined : after,
      limit: limit - objects.length,
      isGuess: request.isGuess,
      fetch: (from) => this.#source.keys(`${root}/`, limit - objects.length, from, signal),
    });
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
        return { objects: [await this.#source.stat(root, signal)], isWhole: false };
      }
      // In the order of bytes the root is the first key with this prefix.
      const { entries, isLast } = await this.#source.keys(root, 2, {}, signal);
      const objects = entries.filter(({ path }) =>
        isLast ? isAtOrBelow(root, path) : path === root,
      );
      return { objects: objects.sort((a, b) => comparePaths(a.path, b.path)), isWhole: isLast };
    } catch (thrown) {
      // Access policies often allow only the prefix `root/`. Then the object counts as missing.
      if (isForbidden(thrown) || (this.#order.hasOwnOrder && isMissing(thrown))) {
        return { objects: [], isWhole: false };
      }
      throw thrown;
    }
  }

  #isBucket(path: string): boolean {
    return this.#source.isBucket?.(path) ?? parsePath(path).key === '';
  }

  async browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    const { prefix, delimiter, after, limit } = request;
    const isStart = after === undefined || comparePaths(after, prefix) < 0;
    if (!isStart && !after.startsWith(prefix)) return { objects: [], groups: [], done: true };
    const { entries, done } = await this.#order.next<BrowsedEntry>({
      name: `${prefix}\0${delimiter}`,
      after: isStart ? undefined : after,
      limit,
      fetch: (from) => this.#source.level(request, from, signal),
    });
    const cursor = entries.at(-1)?.path;
    return {
      objects: entries.flatMap(({ object }) => object ?? []),
      groups: entries.filter(({ isGroup }) => isGroup).map(({ path }) => path),
      done,
      ...(cursor !== undefined && { cursor }),
    };
  }
}

function isForbidden(thrown: unknown): boolean {
  return thrown instanceof RingloadError && thrown.code === 'ufs_forbidden';
}

function isMissing(thrown: unknown): boolean {
  return thrown instanceof RingloadError && thrown.code === 'ufs_not_found';
}

export interface BrowsedEntry extends Entry {
  /** Undefined if the entry is a group. */
  readonly object?: BrowsedObject;
}

/** In order of paths if both lists are. Otherwise a path is out of order in the result, too. */
export function mergeLevel(
  left: readonly BrowsedEntry[],
  right: readonly BrowsedEntry[],
): BrowsedEntry[] {
  const merged: BrowsedEntry[] = [];
  let at = 0;
  for (const entry of left) {
    for (let next = right[at]; next && comparePaths(next.path, entry.path) < 0; next = right[at]) {
      merged.push(next);
      at += 1;
    }
    merged.push(entry);
  }
  return [...merged, ...right.slice(at)];
}
