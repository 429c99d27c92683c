/**
 * Names to nodes: lookups and listings, asked of the peers. It knows nothing of the kernel's protocol.
 *
 * A listing has no state: the place behind an entry is the id of its node, and the node has the path
 * after which the peers go on. So it continues across a restart of the daemon. The last pages are kept
 * for the requests that follow.
 *
 * | an entry                                  | is valid                                 |
 * |-------------------------------------------|------------------------------------------|
 * | of a loaded file, or of a directory       | until a peer reports a change            |
 * | of a file that was never loaded           | the same, and for `refreshMs` at most    |
 * | of a file with a bound on its freshness   | not at all: each use asks a peer         |
 * | of a directory in a live store            | not at all: see `live-directories.ts`    |
 *
 * The listing of a snapshot is valid until a peer reports a change. Any other is valid for `refreshMs` at most,
 * because nobody reports the files that are added to the store.
 *
 * Before Linux 6.2 a notification cannot let a name expire, but only remove it, and with the name of a
 * directory go working directories and mounts inside. There the kernel gets such names for a moment only,
 * and the tree remembers them for as long as they are valid.
 */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { ON_SELECTED } from '../../client/peer-choice.ts';
import { RuleBook } from '../../cluster/state/rule-book.ts';
import type { FileStat } from '../../contract/values.ts';
import { touchesAny } from './changed-paths.ts';
import { EmptyObjects, mayBeCovered } from './empty-objects.ts';
import { isAlias } from './names.ts';
import { directoryFacts, nameOf, type Node } from './node-table.ts';
import { retried } from '../../client/retried.ts';
import { MINOR } from '../kernel/protocol.ts';
import type { KernelFacts } from '../settings.ts';
import { Refetched } from './refetched.ts';
import {
  LoadedNames,
  type Entry,
  type AskedAt,
  type ListedFile,
  type LoadedNamesOptions,
} from './loaded-names.ts';
import { LiveDirectories } from './live-directories.ts';
import { PAGE_COUNT } from './name-pager.ts';
import { findName, MISSING } from './name-search.ts';
import { WalkAhead } from './walk-ahead.ts';
import { WalkedNames } from './walked-names.ts';
import { snapshotPlaceOf } from '../../base/model/snapshots/snapshot-path.ts';

export interface TreeOptions extends LoadedNamesOptions {
  readonly kernel: Pick<KernelFacts, 'minor'>;
  readonly logger: Logger;
}

export type { Entry };

export interface Page {
  readonly entries: readonly Entry[];
  readonly stamp: AskedAt;
  readonly isOfSnapshot: boolean;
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
const CHANGE_MAX_COUNT = 256;
/** A name that is missing may appear through a load, which has to show within a second. */
const MISSING_VALID_MS = 500;
const SELF_EXPIRY_MS = 500;
const DIRECTORY_MAX_COUNT = 100_000;

export class Tree {
  /** The rules of the cluster that touch the mount. */
  rules = new RuleBook([]);
  /** False until the rules are known. */
  areChangesReported = false;
  readonly refetched: Refetched;
  readonly names: LoadedNames;
  readonly walked: WalkedNames;
  readonly emptyObjects: EmptyObjects;
  readonly live: LiveDirectories;
  readonly #options: TreeOptions;
  readonly #pages = new BoundedMap<KeptPage, KeptPage>(KEPT_MAX_COUNT, {
    weightOf: ({ entries }) => Math.max(entries.length, PAGE_COUNT / 8),
  });
  /** The pages that are under way. The processes of a job list the same directory at the same time. */
  readonly #asked = new Map<string, { page: Promise<KeptPage>; stamp: AskedAt }>();
  /** By the id of the parent and the name. Only for kernels on which they expire by themselves. */
  readonly #directories = new BoundedMap<string, { entry: Entry; stamp: AskedAt }>(
    DIRECTORY_MAX_COUNT,
  );
  readonly #changes: string[] = [];
  readonly #walks: WalkAhead<KeptPage>;
  readonly #isKernelOld: boolean;

  constructor(options: TreeOptions) {
    this.#options = options;
    this.refetched = new Refetched(options.table);
    this.emptyObjects = new EmptyObjects(options.client);
    this.live = new LiveDirectories(this, options.table, options.settings.refreshMs);
    this.names = new LoadedNames(this, options);
    this.walked = new WalkedNames(this, options);
    this.#walks = new WalkAhead(options.table, async (directory) => {
      const page = await this.#fetchPage(directory, undefined, performance.now());
      this.#fetchFollowing(directory, page);
      return page;
    });
    this.#isKernelOld = options.kernel.minor < MINOR.EXPIRE_ONLY;
  }

  stamp(): AskedAt {
    return { atMs: performance.now(), changeCount: this.#options.changed.count };
  }

  /** What was asked of the peers before now is not valid at and below the path. */
  changed(path: string): void {
    this.#options.changed.add(path);
    if (this.#changes.push(path) > CHANGE_MAX_COUNT) this.#changes.shift();
  }

  /** For nodes that have got other paths. Listings go on without their pages. */
  dropPages(): void {
    this.#pages.clear();
    this.#asked.clear();
    this.#directories.clear();
  }

  /** Whether a rule limits how old the version of the file may be. */
  isBounded(path: string): boolean {
    const { freshness } = this.rules.effective(path);
    return freshness !== undefined && freshness !== 'immutable' && !snapshotPlaceOf(path);
  }

  /** Whether peers ask the store at each lookup of the file, as in a live store. */
  isAlwaysChecked(path: string): boolean {
    const { freshness } = this.rules.effective(path);
    return (
      typeof freshness === 'object' && freshness.revalidateAfterMs === 0 && this.isBounded(path)
    );
  }

  /** How much longer the kernel may use an entry. */
  entryValidMs({ node, isLoaded }: Entry, stamp: AskedAt): number {
    const validMs = this.#validMs(node.path, node.isDirectory ? 'directory' : isLoaded, stamp);
    return this.limitedMs(node, validMs);
  }

  /** The part of a time for which the kernel may get the name of a node. */
  limitedMs(node: Node, validMs: number): number {
    if (!this.#isKernelOld) return validMs;
    const isLimited = this.expiresByItself(node.parentId, node.path, nameOf(node));
    return isLimited ? Math.min(validMs, SELF_EXPIRY_MS) : validMs;
  }

  /** Whether the name may be a directory's on an old kernel. It must get no notification then. */
  expiresByItself(parentId: number, path: string, name: string): boolean {
    if (!this.#isKernelOld) return false;
    return [false, true].some((isShadowed) => {
      const directory = this.#options.table.find(directoryFacts(parentId, path, isShadowed, 0));
      return directory !== undefined && nameOf(directory) === name;
    });
  }

  missingValidMs(path: string, stamp: AskedAt): number {
    return Math.min(MISSING_VALID_MS, this.#validMs(path, false, stamp));
  }

  /** How much longer the kernel may use a listing with this page. */
  listingValidMs(directory: Node, page: Page): number {
    return this.#validMs(directory.path, page.isOfSnapshot && hasLoadedFiles(page), page.stamp);
  }

  /** For the names of a snapshot, which no freshness rule concerns. */
  mayListFrom(directory: string, stamp: AskedAt): boolean {
    const { settings, isCurrent } = this.#options;
    const isRecent = performance.now() < stamp.atMs + settings.refreshMs;
    return isCurrent() && isRecent && !this.hasChanged(directory, stamp);
  }

  /** Undefined: there is no such name. @throws what peers and connections report */
  async lookup(parent: Node, name: string, deadlineMs: number): Promise<Entry | undefined> {
    if (!this.#isKernelOld) return this.#ask(parent, name, deadlineMs);
    const key = `${parent.id}/${name}`;
    const known = this.#directories.use(key);
    if (known && this.#validMs(known.entry.node.path, 'directory', known.stamp) > 0) {
      // Changes of other paths do not age it.
      known.stamp = { ...known.stamp, changeCount: this.#options.changed.count };
      return known.entry;
    }
    const stamp = this.stamp();
    const entry = await this.#ask(parent, name, deadlineMs);
    if (entry) this.#remember(entry, stamp);
    return entry;
  }

  #remember(entry: Entry, stamp: AskedAt): void {
    if (!entry.node.isDirectory || !this.#isKernelOld) return;
    this.#directories.set(`${entry.node.parentId}/${entry.name}`, { entry, stamp });
  }

  #ask(parent: Node, name: string, deadlineMs: number): Promise<Entry | undefined> {
    this.#options.counters.lookups++;
    if (isAlias(name)) return this.#search(parent, name, deadlineMs);
    const path = `${parent.path}/${name}`;
    return retried(deadlineMs, this.#options.logger, async () => {
      const { client, table, settings } = this.#options;
      const stamp = this.stamp();
      let found = await findName(client, path, settings.write !== undefined);
      // A listing has shown a file of that name.
      if (found === 'directory' && table.find(directoryFacts(parent.id, path, true, 0)))
        found = (await this.#stat(path)) ?? found;
      if (found !== 'directory') this.live.lost(path);
      if (!found) return undefined;
      if (found !== 'directory') {
        const isLoaded = found.source === 'catalog' && !this.isBounded(path);
        if (await this.emptyObjects.isCovered(found, isLoaded)) found = 'directory';
      }
      const entry =
        found === 'directory'
          ? this.#directoryEntry(parent, path, false)
          : this.fileEntry(parent, found, found.source === 'catalog', found);
      table.flush();
      this.names.lookedUp(entry, stamp);
      this.live.shown(entry.node, stamp);
      return entry;
    });
  }

  /** @param after the last entry that the caller has; undefined: from the beginning */
  async list(directory: Node, after: Node | undefined, deadlineMs: number): Promise<Position> {
    let page = after && this.#pageWith(directory, after);
    let index = (after && page?.indexes.get(after.id)) ?? 0;
    page ??= await (after
      ? this.#fetchPage(directory, keyOf(after), deadlineMs)
      : this.#firstPage(directory, deadlineMs));
    for (; page.next !== undefined; index = 0) {
      const next: string = page.next;
      this.#fetchFollowing(directory, page);
      if (index < page.entries.length) break;
      const before: KeptPage = page;
      page = await (before.following ?? this.#fetchPage(directory, next, deadlineMs));
      // Otherwise the first page of a listing would hold all others.
      before.following = undefined;
      this.#pages.set(page, page);
    }
    return { page, index };
  }

  async #firstPage(directory: Node, deadlineMs: number): Promise<KeptPage> {
    const ahead = this.#walks.take(directory);
    let page = ahead && (await ahead);
    if (page && this.#validMs(directory.path, false, page.stamp) > 0) this.#pages.set(page, page);
    else page = await this.#fetchPage(directory, undefined, deadlineMs);
    if (!this.#options.settings.write && hasLoadedFiles(page) && !this.isBounded(directory.path))
      this.#walks.listed(directory);
    return page;
  }

  #fetchFollowing(directory: Node, page: KeptPage): void {
    if (page.following || page.next === undefined) return;
    page.following = this.#fetchPage(
      directory,
      page.next,
      performance.now() + this.#options.settings.timeoutMs,
    );
    page.following.catch(() => (page.following = undefined));
  }

  hasChanged(path: string, { changeCount }: AskedAt): boolean {
    const newCount = this.#options.changed.count - changeCount;
    if (newCount > this.#changes.length) return true;
    return newCount > 0 && touchesAny(this.#changes.slice(-newCount), path);
  }

  #validMs(path: string, isLoaded: boolean | 'directory', stamp: AskedAt): number {
    if (this.hasChanged(path, stamp)) return 0;
    const isBounded = this.isBounded(path);
    // The peer's response may be as old as the rule allows, so nothing is left for the kernel. The name of
    // a directory has no version, and its lookup would cost each open two requests to the store.
    if (isBounded && (isLoaded !== 'directory' || this.isAlwaysChecked(path))) return 0;
    if (!isBounded && isLoaded !== false && this.areChangesReported) return Infinity;
    return stamp.atMs + this.#options.settings.refreshMs - performance.now();
  }

  /** An alias does not say which key it stands for. */
  async #search(parent: Node, name: string, deadlineMs: number): Promise<Entry | undefined> {
    const begin = Array.from(name.slice(0, name.lastIndexOf('~')));
    let after = begin.length > 1 ? `${parent.path}/${begin.slice(0, -1).join('')}` : undefined;
    const beyond = `${parent.path}/${begin.join('')}\u{10ffff}`;
    do {
      const { entries, next } = await this.#fetchPage(parent, after, deadlineMs);
      const found =
        entries.find((entry) => entry.name === name) ?? this.#byAlias(parent, entries, name);
      const last = entries.at(-1)?.node.path ?? '';
      if (found || compareUtf8(last, beyond) > 0) return found;
      after = next;
    } while (after !== undefined && performance.now() < deadlineMs);
    if (after === undefined) return undefined;
    throw new RingloadError('deadline_exceeded', `search ${parent.path} for the alias ${name}`);
  }

  /** A directory that covers an empty object is listed under its name, and still opens under its alias. */
  #byAlias(parent: Node, entries: readonly Entry[], name: string): Entry | undefined {
    const { node } =
      entries.find(
        ({ node }) =>
          node.isDirectory &&
          this.emptyObjects.versionAt(node.path) !== undefined &&
          nameOf({ ...node, isShadowed: true }) === name,
      ) ?? {};
    const entry = node && this.#directoryEntry(parent, node.path, true);
    this.#options.table.flush();
    return entry;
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

  #fetchPage(directory: Node, after: string | undefined, deadlineMs: number): Promise<KeptPage> {
    const key = `${directory.id}/${after ?? ''}`;
    return retried(deadlineMs, this.#options.logger, () => {
      const asked = this.#asked.get(key);
      if (asked && this.#validMs(directory.path, false, asked.stamp) > 0) return asked.page;
      const stamp = this.stamp();
      const page = this.#askForPage(directory, after).finally(() => {
        if (this.#asked.get(key)?.page === page) this.#asked.delete(key);
      });
      this.#asked.set(key, { page, stamp });
      return page;
    });
  }

  async #askForPage(directory: Node, after: string | undefined): Promise<KeptPage> {
    const { table } = this.#options;
    const { listed, stamp } = await this.walked.levelOf(directory.path, after);
    const { next, walkRoot } = listed;
    const directories = new Set(listed.directories);
    const files: ListedFile[] = [];
    for (const file of listed.files) {
      if (mayBeCovered(file) && (await this.emptyObjects.isCoveredIn(file, directories, next)))
        this.names.covered(directory, file.path, stamp);
      else files.push(file);
    }
    const paths = new Set(files.map(({ path }) => path));
    for (const path of directories) {
      // A file with the name of the directory would be on an earlier page.
      const file = after?.startsWith(path) === true && (await this.#stat(path));
      const isCovered =
        file &&
        mayBeCovered(file) &&
        (await this.emptyObjects.isCoveredIn(file, directories, next));
      if (file && !isCovered) paths.add(path);
    }
    const entries = [
      ...files.map((file) => this.fileEntry(directory, file, file.loaded !== undefined)),
      ...listed.directories.map((path) => this.#directoryEntry(directory, path, paths.has(path))),
    ];
    if (listed.directories.length > 0) {
      entries.sort((a, b) => compareKeys(a.node, b.node));
    }
    table.flush();
    table.listedIds.add(directory.id);
    for (const entry of entries) {
      this.#remember(entry, stamp);
      this.names.listed(entry, stamp);
    }
    const nodes = entries.map(({ node }) => node);
    this.live.listed(directory, nodes, stamp, after === undefined);
    this.#options.onListed?.(nodes);
    const indexes = new Map(entries.map(({ node }, index) => [node.id, index + 1]));
    const isOfSnapshot = walkRoot !== undefined;
    const page = { entries, indexes, stamp, next, isOfSnapshot, directoryId: directory.id };
    this.#pages.set(page, page);
    return page;
  }

  async #stat(path: string): Promise<FileStat | undefined> {
    try {
      return await this.#options.client.stat(path);
    } catch (thrown) {
      if (MISSING.includes(toRingloadError(thrown).code)) return undefined;
      throw thrown;
    }
  }

  fileEntry(parent: Node, file: ListedFile, isLoaded: boolean, layout = file.loaded): Entry {
    const facts = {
      parentId: parent.id,
      path: file.path,
      isDirectory: false,
      isShadowed: false,
      version: file.version,
      sizeBytes: file.sizeBytes,
      mtimeMs: file.mtimeMs,
      segmentSizeBytes: layout?.segmented === true ? layout.segmentSizeBytes : 0,
      replicaCount: isLoaded && layout ? (layout.on ? ON_SELECTED : layout.replicaCount) : 0,
    };
    return this.#entry(this.#options.table.intern(facts, this.refetched.isOutdated), isLoaded);
  }

  #directoryEntry(parent: Node, path: string, isShadowed: boolean): Entry {
    const facts = directoryFacts(parent.id, path, isShadowed, parent.mtimeMs);
    return this.#entry(this.#options.table.intern(facts), false);
  }

  #entry(node: Node, isLoaded: boolean): Entry {
    const { counters, logger } = this.#options;
    const name = nameOf(node);
    if (isAlias(name)) {
      counters.aliases++;
      logger.warn('a key cannot be the name of a file, and has an alias', {
        path: node.path,
        name,
      });
    }
    return { node, name, isLoaded };
  }
}

/** Whether the page has files, and all of them are loaded. */
function hasLoadedFiles({ entries }: Page): boolean {
  const files = entries.filter(({ node }) => !node.isDirectory);
  return files.length > 0 && files.every((file) => file.isLoaded);
}

/** The order of a listing. */
export function compareKeys(left: Node, right: Node): number {
  return compareUtf8(keyOf(left), keyOf(right));
}

function keyOf({ path, isDirectory }: Node): string {
  return isDirectory ? `${path}/` : path;
}
