/**
 * Lists a store that has directories: everything below a root for loads, one level for clients.
 *
 * A walk is kept between pages, so that no directory is fetched again for each page. Each request has its
 * own timeout. A page that takes long, or is throttled, ends early with what it has.
 */
import type { Clock } from '../../../base/clock.ts';
import { fromWireError, RingloadError, type ErrorCode } from '../../../base/errors.ts';
import { gapOf } from '../../absence.ts';
import { browseByList } from '../../browse.ts';
import { comparePaths } from '../../path.ts';
import type { BrowsePage, BrowseRequest, ListPage, ListRequest } from '../../under-store.ts';
import type { UfsObject, UnlistedPath } from '../../under-store.ts';
import { unlessMissing } from '../failures.ts';
import { HttpStore } from '../http-store.ts';
import { KeptWalks } from './kept-walks.ts';
import { TreeWalk, type WalkRange, type TreeBatch } from './tree-walk.ts';
import type { TreePage, TreeSource } from './tree-walk.ts';

/** Of the entries of one directory. */
const HELD_MAX_COUNT = 400_000;
const DENIALS: readonly ErrorCode[] = ['ufs_forbidden', 'ufs_credentials'];
/** Of a denied file. Clients would take one of 0 bytes for empty, without a request that can fail. */
const UNKNOWN = { sizeBytes: 1, version: 'denied', mtimeMs: 0 };

export interface TreeOptions {
  readonly clock: Clock;
  readonly pageTimeoutMs: number;
  readonly heldMaxCount?: number;
}

/** The base of a store over HTTP that has directories. */
export abstract class TreeStore extends HttpStore implements TreeSource {
  readonly #lister = new TreeLister(this, {
    clock: this.clock,
    pageTimeoutMs: this.limits.listTimeoutMs,
  });

  abstract batch(
    directory: string,
    token: string | undefined,
    signal: AbortSignal,
  ): Promise<TreeBatch>;

  list(request: ListRequest, signal: AbortSignal): Promise<ListPage> {
    return this.#lister.list(request, signal);
  }

  browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    return this.#lister.browse(request, signal);
  }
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
    const page = await this.#page(extent, limit, this.#listed, signal);
    const { objects, unlisted, done, cursor } = page;
    const rest = { done, ...(cursor !== '' && { cursor }) };
    if (!namesUnlisted) return { ...forClients(page, request), ...rest };
    return { objects, ...rest, ...(unlisted.length > 0 && { unlisted }) };
  }

  /** With a delimiter, every directory is a group, even an empty one: its contents are not read. */
  async browse(request: BrowseRequest, signal: AbortSignal): Promise<BrowsePage> {
    const { prefix, delimiter, after = '', limit } = request;
    if (delimiter !== '/' && delimiter !== '') {
      return browseByList((list) => this.list(list, signal), request);
    }
    const extent = { prefix, after, isFlat: delimiter === '/' };
    const page = await this.#page(extent, limit, this.#browsed, signal);
    const { groups, done, cursor } = page;
    return { ...forClients(page, request), groups, done, ...(cursor !== '' && { cursor }) };
  }

  async #page(
    extent: WalkRange,
    limit: number,
    kept: KeptWalks<TreeWalk>,
    signal: AbortSignal,
  ): Promise<TreePage> {
    const { clock, pageTimeoutMs, heldMaxCount = HELD_MAX_COUNT } = this.#options;
    const endMs = clock.nowMs() + pageTimeoutMs;
    const listing = `${extent.isFlat} ${extent.prefix}`;
    const walk =
      kept.take(listing, extent.after) ?? new TreeWalk(this.#source, extent, heldMaxCount);
    let throttled: RingloadError | undefined;
    try {
      await walk.advance(limit, signal, () => clock.nowMs() >= endMs);
    } catch (thrown) {
      if (!(thrown instanceof RingloadError) || thrown.code !== 'ufs_throttled') throw thrown;
      throttled = thrown;
    }
    const page = walk.take(limit);
    if (!page.done) kept.keep(listing, page.cursor, walk);
    if (throttled && page.cursor === extent.after) throw throttled;
    return page;
  }
}

/**
 * A client's listing has no place for failures. A denied file is listed, and fails when it is read. A name
 * behind which there is nothing, or that a rule excludes, is a gap. @throws any other failure
 */
function forClients(
  { objects, unlisted }: TreePage,
  { namesGaps }: ListRequest | BrowseRequest,
): Pick<ListPage, 'objects' | 'gaps'> {
  const denied: UfsObject[] = [];
  const leftOut: UnlistedPath[] = [];
  for (const each of unlisted) {
    const { path, error } = each;
    const isMissing = error.code === 'ufs_not_found' && error.details?.['directory'] !== true;
    if (each.isExcluded || isMissing) leftOut.push(each);
    else if (each.isFile && DENIALS.includes(error.code))
      denied.push({ path, ...UNKNOWN, refusal: error });
    // That code would blame the request, and say that no key can have its prefix.
    else if (error.code === 'invalid_argument')
      throw new RingloadError('ufs_forbidden', error.message);
    else throw fromWireError(error);
  }
  return {
    objects:
      denied.length > 0
        ? [...objects, ...denied].sort((a, b) => comparePaths(a.path, b.path))
        : objects,
    ...(namesGaps && leftOut.length > 0 && { gaps: leftOut.map(gapOf) }),
  };
}
