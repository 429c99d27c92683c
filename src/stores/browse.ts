/**
 * Listings that are made of the pages of a store: one level of keys, as S3 lists with a delimiter, and
 * all keys in order. The listings of S3 clients and of REST come from here.
 */
import { PackedSort, SORT_MAX_BYTES } from '../base/collections/packed-sort.ts';
import { RingloadError } from '../base/errors.ts';
import { comparePaths, isAmong } from './path.ts';
import type {
  BrowsePage,
  BrowseRequest,
  LinkLimit,
  ListPage,
  ListRequest,
  UfsObject,
  UnderStore,
} from './under-store.ts';

/**
 * A group with this character appended sorts after the paths in the group, except for paths that
 * continue with the same character.
 */
export const HIGHEST = '\u{10ffff}';
const LIST_LIMIT = 1_000;

/**
 * The group that a path belongs to: the path up to and including the first delimiter after the
 * prefix. Undefined if the path is in no group.
 */
export function groupOf(
  path: string,
  { prefix, delimiter }: Pick<BrowseRequest, 'prefix' | 'delimiter'>,
): string | undefined {
  const cut = delimiter === '' ? -1 : path.indexOf(delimiter, prefix.length);
  return cut < 0 ? undefined : path.slice(0, cut + delimiter.length);
}

/** The path to continue the listing after. If `after` is a group, all of the group is skipped. */
export function beyond(after: string, request: BrowseRequest): string {
  const isGroup = after.startsWith(request.prefix) && groupOf(after, request) === after;
  return isGroup ? after + HIGHEST : after;
}

/** The directory that has all paths with this prefix. */
export function directoryIn(prefix: string): string {
  return prefix.slice(0, prefix.lastIndexOf('/'));
}

type List = (request: ListRequest) => Promise<ListPage>;

/**
 * One level of the keys of any store. The request is never aborted: the store has its own deadlines, and
 * its end shows whether the store is reachable, also after the client has got its response.
 * @throws ufs_*
 */
export function browseStore(store: UnderStore, request: BrowseRequest): Promise<BrowsePage> {
  const { signal } = new AbortController();
  return (
    store.browse?.(request, signal) ?? browseByList((list) => store.list(list, signal), request)
  );
}

/**
 * For stores that can only list all keys below a root. Skipping a group costs one request, however
 * many keys the group holds.
 */
export async function browseByList(list: List, request: BrowseRequest): Promise<BrowsePage> {
  const { prefix, after = '', limit, linksWithin } = request;
  const root = directoryIn(prefix);
  const objects: UfsObject[] = [];
  const groups: string[] = [];
  // Paths with the prefix sort after the prefix without its last character, so begin there.
  const first = prefix.endsWith('/') ? root : prefix.slice(0, -1);
  let from = comparePaths(after, first) > 0 ? beyond(after, request) : first;
  for (;;) {
    const page = await list({
      root,
      after: from,
      limit: LIST_LIMIT,
      ...(linksWithin && { linksWithin }),
    });
    for (const object of page.objects) {
      const { path } = object;
      if (!path.startsWith(prefix)) {
        if (comparePaths(path, prefix) > 0) return { objects, groups, done: true };
        continue;
      }
      const group = groupOf(path, request);
      // If `after` is a path inside a group, the group is still returned. If `after` is the group
      // itself, the group is skipped.
      if (group !== undefined && (group === groups.at(-1) || group === after)) continue;
      if (objects.length + groups.length === limit) return { objects, groups, done: false };
      if (group === undefined) objects.push(object);
      else groups.push(group);
    }
    const last = page.objects.at(-1)?.path ?? page.cursor;
    if (page.done || last === undefined) return { objects, groups, done: true };
    const group = last.startsWith(prefix) ? groupOf(last, request) : undefined;
    from = group === undefined ? last : group + HIGHEST;
  }
}

/**
 * A page of cached files with only those that `keep` keeps. Further pages are read until this one can end
 * with a file that was kept, because `next` would reveal the name of any other.
 */
export async function keptPage<
  File extends { readonly path: string },
  Page extends { readonly files: readonly File[]; readonly next?: string },
>(
  read: (after: string | undefined) => Promise<Page>,
  after: string | undefined,
  keep: (files: readonly File[]) => readonly File[] | Promise<readonly File[]>,
): Promise<Omit<Page, 'next'> & { readonly next?: string }> {
  for (let from = after; ;) {
    const { next, ...page } = await read(from);
    const files = await keep(page.files);
    const last = files.at(-1);
    if (next === undefined) return { ...page, files };
    if (last) return { ...page, files, next: last.path };
    from = next;
  }
}

/** The pages of a listing, from its start until one has no `next`. */
export async function* pagesOf<Page extends { readonly next?: string | undefined }>(
  read: (after: string | undefined) => Promise<Page>,
): AsyncGenerator<Page> {
  let after: string | undefined;
  do {
    const page = await read(after);
    yield page;
    after = page.next;
  } while (after !== undefined);
}

/** False if links lead the file outside the limit. */
export function isWithinLimit(
  { linkTarget }: Pick<UfsObject, 'linkTarget'>,
  { linksWithin }: LinkLimit,
): boolean {
  return !linkTarget || !linksWithin || isAmong(linksWithin, linkTarget);
}

/**
 * All objects below a root in the order of their paths, also from stores that list in another order.
 * @param next gets the page after a cursor
 * @param maxBytes to sort the objects of a store with its own order. It is listed again for those that do not fit.
 * @throws ufs_bad_response if the store turns out to have its own order after greater paths were given
 * out. The next attempt succeeds. Besides, the errors of `next`.
 */
export async function* sortedObjects(
  next: (after: string | undefined) => Promise<ListPage>,
  maxBytes = SORT_MAX_BYTES,
): AsyncGenerator<UfsObject> {
  let last: string | undefined;
  let bound: string | undefined;
  let hasOwnOrder = false;
  do {
    const unsorted = new PackedSort<PackedObject>(comparePaths, maxBytes);
    for (let after: string | undefined, done = false; !done;) {
      const page: ListPage = await next(after);
      hasOwnOrder ||= page.hasOwnOrder === true;
      if (hasOwnOrder) addAbove(unsorted, page.objects, bound);
      else {
        yield* page.objects;
        last = page.objects.at(-1)?.path ?? last;
      }
      [after, done] = [page.cursor ?? after, page.done];
    }
    for (const [path, packed] of unsorted.sorted()) {
      const order = last === undefined ? 1 : comparePaths(path, last);
      if (order < 0) {
        const message = 'the store does not list in the order of keys: try again';
        throw new RingloadError('ufs_bad_response', message);
      }
      const [sizeBytes, version, mtimeMs, rest] = packed as PackedObject;
      if (order > 0) yield { path, sizeBytes, version, mtimeMs, ...rest };
      last = path;
    }
    ({ bound } = unsorted);
  } while (bound !== undefined);
}

type PackedObject = readonly [sizeBytes: number, version: string, mtimeMs: number, rest: object];

function addAbove(
  sort: PackedSort<PackedObject>,
  objects: readonly UfsObject[],
  bound: string | undefined,
): void {
  for (const { path, sizeBytes, version, mtimeMs, ...rest } of objects)
    if (bound === undefined || comparePaths(path, bound) > 0)
      sort.add(path, [sizeBytes, version, mtimeMs, rest]);
}
