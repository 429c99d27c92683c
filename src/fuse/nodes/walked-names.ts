/**
 * Gives a walk through a snapshot the listings of small directories from pages that span many of them. A peer
 * says where it may (`walkRoot`): there a recursive page has exactly the names that each directory would list.
 *
 * `name-pager.ts` decides which pages are fetched. Each small directory that is listed pays a share, and a page
 * that a walk uses pays for the next one. So a single listing fetches no page, and large directories fetch none.
 *
 * A page yields the first page of each directory that begins in it. The rest of a directory is asked for as usual.
 * So is a directory of which it has no name, because only a peer can tell why.
 *
 * So is a directory at or above something that was written on top of the snapshot. Writers on several hosts expect
 * each other's files there at once, and freshness rules apply to those files.
 */
import { followingCurrent } from '../../base/model/snapshots/snapshot-cursor.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import { SNAPSHOT_DIRECTORY, snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { ChildrenPage } from '../../contract/values.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { Counters } from '../settings.ts';
import { type ChangedPaths, touchesAny } from './changed-paths.ts';
import type { ListedFile } from './entries.ts';
import type { AskedAt, Validity } from './validity.ts';
import { countLeading, NamePager, PAGE_COUNT, PRICE, type FetchedNames } from './name-pager.ts';

export interface WalkedNamesOptions {
  readonly table: { readonly root: { readonly path: string } };
  readonly client: Pick<RingloadClient, 'children'>;
  readonly changed: ChangedPaths;
  readonly counters: Counters;
}

type Ages = Pick<Validity, 'stamp' | 'mayListFrom'>;

/** A page of one directory. */
interface Level {
  readonly listed: ChildrenPage;
  readonly stamp: AskedAt;
}

/** The files below `root` behind `after`, at every depth. */
interface SpanningPage extends Pick<ChildrenPage, 'files' | 'next' | 'written'> {
  readonly root: string;
  readonly after: string;
  readonly stamp: AskedAt;
  wasUsed: boolean;
}

/** Undefined: the page does not tell. */
type TakeListing = (page: SpanningPage, prefix: string) => ChildrenPage | undefined;

/** A page takes about 0.4 MB. */
const PAGE_MAX_COUNT = 32;
const ROOT_MAX_COUNT = 16;
/** A directory with more names gains nothing by a page. */
const SMALL_MAX_COUNT = PAGE_COUNT / 4;
/** So the fourth directory gets the first page. */
const FIRST_CREDIT = PRICE - 3;
/** For a page that was dropped unused, as among random listings of a large tree. */
const UNUSED_PRICE = 8 * PRICE;

export class WalkedNames {
  readonly #validity: Ages;
  readonly #options: WalkedNamesOptions;
  /** By the directory whose recursive pages they fetch. */
  readonly #pagers = new BoundedMap<string, NamePager>(ROOT_MAX_COUNT);
  readonly #pages = new BoundedMap<SpanningPage, SpanningPage>(PAGE_MAX_COUNT, {
    onDrop: ({ root, wasUsed }) => {
      if (!wasUsed) this.#pagers.get(root)?.earn(-UNUSED_PRICE);
    },
  });

  constructor(validity: Ages, options: WalkedNamesOptions) {
    this.#validity = validity;
    this.#options = options;
  }

  /** The page of a directory behind a key, or its first one. @throws what peers and connections report */
  async levelOf(directory: string, after: string | undefined): Promise<Level> {
    if (after !== undefined) return this.#ask(directory, after);
    const level =
      (await this.#fromPages(directory, levelIn)) ?? (await this.#ask(directory, undefined));
    this.#pay(level.listed);
    return level;
  }

  /** The first page of a directory's recursive listing. @throws what peers and connections report */
  async firstBelow(path: string): Promise<ChildrenPage> {
    const listed =
      (await this.#fromPages(path, treeIn))?.listed ??
      (await this.#options.client.children({ path, limit: PAGE_COUNT, recursive: true }));
    this.#pay(listed);
    return listed;
  }

  async #ask(path: string, after: string | undefined): Promise<Level> {
    const { client, counters } = this.#options;
    const stamp = this.#validity.stamp();
    const listed = followingCurrent(await client.children({ path, after, limit: PAGE_COUNT }));
    counters.listedPages++;
    return { listed, stamp };
  }

  async #fromPages(directory: string, take: TakeListing): Promise<Level | undefined> {
    const root = this.#rootOf(directory);
    if (root === undefined || !this.#validity.mayListFrom(directory, this.#validity.stamp()))
      return undefined;
    let page = this.#pageOf(root, directory);
    if (!page) await this.#pagers.get(root)?.wanted(`${directory}/`);
    page ??= this.#pageOf(root, directory);
    if (!page || touchesAny(page.written ?? [], directory)) return undefined;
    const listed = take(page, `${directory}/`);
    if (!listed) return undefined;
    page.wasUsed = true;
    this.#pages.use(page);
    return { listed, stamp: page.stamp };
  }

  #pay({ walkRoot, files, directories }: ChildrenPage): void {
    const count = files.length + directories.length;
    if (walkRoot === undefined || count > SMALL_MAX_COUNT) return;
    const top = this.#options.table.root.path;
    const root = isAtOrBelow(top, walkRoot) ? walkRoot : top;
    const pager = this.#pagers.use(root) ?? this.#addPager(root);
    pager.earn(1 + (PRICE * count) / PAGE_COUNT);
  }

  #addPager(root: string): NamePager {
    const pager = new NamePager(this.#options.changed, (_common, after) =>
      this.#fetch(root, after),
    );
    pager.earn(FIRST_CREDIT);
    this.#pagers.set(root, pager);
    return pager;
  }

  /** The pages of a snapshot directory have neither the ids of its snapshots, nor what is below those. */
  #rootOf(directory: string): string | undefined {
    if (this.#pagers.size === 0 || `${directory}/`.endsWith(SNAPSHOT_DIRECTORY)) return undefined;
    const id = snapshotPlaceOf(directory)?.id;
    return [...this.#pagers.keys()].findLast(
      (root) => isAtOrBelow(root, directory) && snapshotPlaceOf(root)?.id === id,
    );
  }

  #pageOf(root: string, directory: string): SpanningPage | undefined {
    const prefix = `${directory}/`;
    return [...this.#pages.keys()].findLast(
      (page) =>
        page.root === root &&
        compareUtf8(page.after, prefix) <= 0 &&
        (page.next === undefined || compareUtf8(prefix, page.next) < 0) &&
        this.#validity.mayListFrom(directory, page.stamp),
    );
  }

  async #fetch(root: string, after: string): Promise<FetchedNames> {
    const { client, counters } = this.#options;
    const stamp = this.#validity.stamp();
    counters.namePages++;
    const request = { path: root, after, limit: PAGE_COUNT, recursive: true } as const;
    const listed = followingCurrent(await client.children(request));
    if (listed.walkRoot === undefined) {
      this.#pagers.delete(root);
      throw new RingloadError('conflict', `the pages of ${root} do not serve a walk`);
    }
    const page = { ...listed, root, after, stamp, wasUsed: false };
    this.#pages.set(page, page);
    return { next: listed.next };
  }
}

/** What a peer would list first of a directory that begins in the page. Undefined: it has no name there. */
function levelIn(
  { root, files: all, next }: SpanningPage,
  prefix: string,
): ChildrenPage | undefined {
  const files: ListedFile[] = [];
  const directories: string[] = [];
  let last: string | undefined;
  let at = countLeading(all, ({ path }) => compareUtf8(path, prefix) <= 0);
  for (let file = all[at]; file?.path.startsWith(prefix) === true; file = all[++at]) {
    const cut = file.path.indexOf('/', prefix.length);
    const key = cut < 0 ? file.path : file.path.slice(0, cut + 1);
    if (cut < 0) files.push(file);
    else if (key !== last) directories.push(key.slice(0, -1));
    last = key;
  }
  if (last === undefined) return undefined;
  return { files, directories, walkRoot: root, ...(next?.startsWith(prefix) && { next: last }) };
}

/** What a peer would list recursively of a directory that lies wholly in the page, with its marker. */
function treeIn(
  { root, after, files: all, next }: SpanningPage,
  prefix: string,
): ChildrenPage | undefined {
  if (after === prefix || next?.startsWith(prefix) === true) return undefined;
  const rest = all.slice(countLeading(all, ({ path }) => compareUtf8(path, prefix) < 0));
  const files = rest.slice(
    0,
    countLeading(rest, ({ path }) => path.startsWith(prefix)),
  );
  const [first, ...others] = files;
  if (first?.path !== prefix) return first && { files, directories: [], walkRoot: root };
  return {
    files: others,
    directories: [],
    hasMarker: true,
    mtimeMs: first.mtimeMs,
    walkRoot: root,
  };
}
