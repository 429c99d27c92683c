/**
 * The listings of directories, page by page.
 *
 * A listing has no state: the place behind an entry is the id of its node, and the node has the path
 * after which the peers go on. So it continues across a restart of the daemon. The last pages are kept
 * for the requests that follow.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Logger } from '../../base/logger.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { retried } from '../../client/retried.ts';
import { type EmptyObjects, mayBeCovered } from './empty-objects.ts';
import type { Entries, Entry, ListedFile } from './entries.ts';
import type { LiveDirectories } from './live-directories.ts';
import type { LoadedNames, LoadedNamesOptions } from './loaded-names.ts';
import { PAGE_COUNT } from './name-pager.ts';
import { statOf } from './name-search.ts';
import type { Node } from './node-table.ts';
import type { AskedAt, Validity } from './validity.ts';
import { WalkAhead } from './walk-ahead.ts';
import type { WalkedNames } from './walked-names.ts';

export interface ListingsOptions extends LoadedNamesOptions {
  readonly logger: Logger;
}

/** As `Tree` has them. */
interface TreeParts {
  readonly validity: Validity;
  readonly entries: Entries;
  readonly names: LoadedNames;
  readonly walked: WalkedNames;
  readonly emptyObjects: EmptyObjects;
  readonly live: LiveDirectories;
  remember(entry: Entry, stamp: AskedAt): void;
}

export interface Page {
  readonly entries: readonly Entry[];
  readonly stamp: AskedAt;
  readonly isOfSnapshot: boolean;
  /** It has files, and all of them are loaded. */
  readonly hasLoadedFiles: boolean;
  /** Absent on the last page. */
  readonly next: string | undefined;
}

/** A page, and where to go on in it. No entry is left only at the end of the directory. */
export interface Position {
  readonly page: Page;
  readonly index: number;
}

interface KeptPage extends Page {
  readonly directoryId: number;
  /** By the id of a node, the index behind it. */
  readonly indexes: ReadonlyMap<number, number>;
  following?: Promise<KeptPage> | undefined;
}

const KEPT_MAX_COUNT = 16 * PAGE_COUNT;

export class Listings {
  readonly #tree: TreeParts;
  readonly #options: ListingsOptions;
  readonly #pages = new BoundedMap<KeptPage, KeptPage>(KEPT_MAX_COUNT, {
    weightOf: ({ entries }) => Math.max(entries.length, PAGE_COUNT / 8),
  });
  /** The pages that are under way. The processes of a job list the same directory at the same time. */
  readonly #asked = new Map<string, { page: Promise<KeptPage>; stamp: AskedAt }>();
  readonly #walks: WalkAhead<KeptPage>;

  constructor(tree: TreeParts, options: ListingsOptions) {
    this.#tree = tree;
    this.#options = options;
    this.#walks = new WalkAhead(options.table, async (directory) => {
      const page = await this.fetchPage(directory, undefined, performance.now());
      this.#fetchFollowing(directory, page);
      return page;
    });
  }

  dropPages(): void {
    this.#pages.clear();
    this.#asked.clear();
  }

  /** How much longer the kernel may use a listing with this page. */
  validMs(directory: Node, page: Page): number {
    return this.#tree.validity.validMs(
      directory.path,
      page.isOfSnapshot && page.hasLoadedFiles,
      page.stamp,
    );
  }

  /** @param after the last entry that the caller has; undefined: from the beginning */
  async list(directory: Node, after: Node | undefined, deadlineMs: number): Promise<Position> {
    let page = after && this.#pageWith(directory, after);
    let index = (after && page?.indexes.get(after.id)) ?? 0;
    page ??= await (after
      ? this.fetchPage(directory, keyOf(after), deadlineMs)
      : this.#firstPage(directory, deadlineMs));
    for (; page.next !== undefined; index = 0) {
      const next: string = page.next;
      this.#fetchFollowing(directory, page);
      if (index < page.entries.length) break;
      const before: KeptPage = page;
      page = await (before.following ?? this.fetchPage(directory, next, deadlineMs));
      // Otherwise the first page of a listing would hold all others.
      before.following = undefined;
      this.#pages.set(page, page);
    }
    return { page, index };
  }

  async #firstPage(directory: Node, deadlineMs: number): Promise<KeptPage> {
    const ahead = this.#walks.take(directory);
    let page = ahead && (await ahead);
    if (page && this.#tree.validity.validMs(directory.path, false, page.stamp) > 0)
      this.#pages.set(page, page);
    else page = await this.fetchPage(directory, undefined, deadlineMs);
    if (
      !this.#options.settings.write &&
      page.hasLoadedFiles &&
      !this.#tree.validity.isBounded(directory.path)
    )
      this.#walks.listed(directory);
    return page;
  }

  #fetchFollowing(directory: Node, page: KeptPage): void {
    if (page.following || page.next === undefined) return;
    page.following = this.fetchPage(
      directory,
      page.next,
      performance.now() + this.#options.settings.timeoutMs,
    );
    page.following.catch(() => (page.following = undefined));
  }

  /** The newest one. */
  #pageWith(directory: Node, { id }: Node): KeptPage | undefined {
    let found: KeptPage | undefined;
    for (const page of this.#pages.keys()) {
      if (page.directoryId !== directory.id || !page.indexes.has(id)) continue;
      if (!found || found.stamp.atMs < page.stamp.atMs) found = page;
    }
    return found && this.#pages.use(found);
  }

  fetchPage(directory: Node, after: string | undefined, deadlineMs: number): Promise<KeptPage> {
    const key = `${directory.id}/${after ?? ''}`;
    return retried(deadlineMs, this.#options.logger, () => {
      const asked = this.#asked.get(key);
      if (asked && this.#tree.validity.validMs(directory.path, false, asked.stamp) > 0)
        return asked.page;
      const stamp = this.#tree.validity.stamp();
      const page = this.#askForPage(directory, after).finally(() => {
        if (this.#asked.get(key)?.page === page) this.#asked.delete(key);
      });
      this.#asked.set(key, { page, stamp });
      return page;
    });
  }

  async #askForPage(directory: Node, after: string | undefined): Promise<KeptPage> {
    const { table } = this.#options;
    const { listed, stamp } = await this.#tree.walked.levelOf(directory.path, after);
    const { next, walkRoot } = listed;
    const directories = new Set(listed.directories);
    const files: ListedFile[] = [];
    for (const file of listed.files) {
      if (
        mayBeCovered(file) &&
        (await this.#tree.emptyObjects.isCoveredIn(file, directories, next))
      )
        this.#tree.names.covered(directory, file.path, stamp);
      else files.push(file);
    }
    const paths = new Set(directories.size > 0 ? files.map(({ path }) => path) : []);
    for (const path of directories) {
      // A file with the name of the directory would be on an earlier page.
      const file = after?.startsWith(path) === true && (await statOf(this.#options.client, path));
      const isCovered =
        file &&
        mayBeCovered(file) &&
        (await this.#tree.emptyObjects.isCoveredIn(file, directories, next));
      if (file && !isCovered) paths.add(path);
    }
    const entries = [
      ...files.map((file) => this.#tree.entries.ofFile(directory, file, listed.checked)),
      ...listed.directories.map((path) =>
        this.#tree.entries.ofDirectory(directory, path, paths.has(path)),
      ),
    ];
    if (listed.directories.length > 0) {
      entries.sort((a, b) => compareKeys(a.node, b.node));
    }
    table.flush();
    table.listedIds.add(directory.id);
    for (const entry of entries) {
      this.#tree.remember(entry, stamp);
      this.#tree.names.listed(entry, stamp);
    }
    const nodes = entries.map(({ node }) => node);
    this.#tree.live.listed(directory, nodes, stamp, after === undefined);
    const indexes = new Map(entries.map(({ node }, index) => [node.id, index + 1]));
    const isOfSnapshot = walkRoot !== undefined;
    const hasLoadedFiles = files.length > 0 && files.every(({ loaded }) => loaded !== undefined);
    const directoryId = directory.id;
    const page = { entries, indexes, stamp, next, isOfSnapshot, hasLoadedFiles, directoryId };
    this.#pages.set(page, page);
    return page;
  }
}

/** The order of a listing. */
export function compareKeys(left: Node, right: Node): number {
  return compareUtf8(keyOf(left), keyOf(right));
}

function keyOf({ path, isDirectory }: Node): string {
  return isDirectory ? `${path}/` : path;
}
