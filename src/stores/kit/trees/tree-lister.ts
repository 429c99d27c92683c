/**
 * Lists a store that has directories: everything below a root for loads, one level for clients.
 *
 * A walk is kept between pages, so that no directory is fetched again for each page. Each request has its
 * own timeout. A page that takes long, or is throttled, ends early with what it has.
 */
import type { Clock } from '../../../base/clock.ts';
import { fromWireError, RingloadError } from '../../../base/errors.ts';
import { browseByList } from '../../browse.ts';
import { comparePaths } from '../../path.ts';
import type { BrowsePage, BrowseRequest, ListPage, ListRequest } from '../../under-store.ts';
import type { UnlistedPath } from '../../under-store.ts';
import { unlessMissing } from '../failures.ts';
import { HttpStore } from '../http-store.ts';
import { KeptWalks } from './kept-walks.ts';
import { TreeWalk, type Extent, type TreeBatch } from './tree-walk.ts';
import type { TreePage, TreeSource } from './tree-walk.ts';

/** Of the entries of one directory. */
const HELD_MAX_COUNT = 400_000;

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
    const { objects, unlisted, done, cursor } = await this.#page(
      extent,
      limit,
      this.#listed,
      signal,
    );
    if (!namesUnlisted) throwIfFailed(unlisted);
    const isNamed = namesUnlisted && unlisted.length > 0;
    return { objects, done, ...(cursor !== '' && { cursor }), ...(isNamed && { unlisted }) };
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
    throwIfFailed(page.unlisted);
    return { objects, groups, done, ...(cursor !== '' && { cursor }) };
  }

  async #page(
    extent: Extent,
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

/** A client's listing has no place for failures. It does without a name behind which there is nothing. */
function throwIfFailed(unlisted: readonly UnlistedPath[]): void {
  const failed = unlisted.find(
    ({ error, isExcluded }) =>
      !isExcluded && (error.code !== 'ufs_not_found' || error.details?.['directory'] === true),
  );
  if (failed) throw fromWireError(failed.error);
}
