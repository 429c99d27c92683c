/**
 * Fills the index of names: with what lookups and listings have shown, and with pages of loaded files. A name gets
 * there only if the kernel may keep it until a change or a deadline. Lookups of due names pay for the pages that renew
 * them, so nothing is asked for files that nobody reads.
 *
 * Writers on several hosts expect each other's files at once, so a mount that writes takes only the pages.
 */
import { followingCurrent } from '../../base/model/snapshots/snapshot-cursor.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { endsBefore, mayBeCovered } from './empty-objects.ts';
import { shownName } from './names.ts';
import { isDue, NameIndex, type Deadline } from './name-index.ts';
import { countLeading, NamePager, PAGE_COUNT, type FetchedNames } from './name-pager.ts';
import { type Node, directoryFacts, nameOf, type NodeTable } from './node-table.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { ChangedPaths } from './changed-paths.ts';
import type { Entries, Entry } from './entries.ts';
import type { AskedAt, Validity } from './validity.ts';
import type { NamesFrom } from './names-from.ts';
import type { NameClient } from './name-search.ts';
import type { FuseSettings, Counters } from '../settings.ts';

export interface LoadedNamesOptions {
  readonly settings: Pick<FuseSettings, 'refreshMs' | 'timeoutMs' | 'write'>;
  readonly table: NodeTable;
  readonly client: NameClient & Pick<RingloadClient, 'stat'>;
  readonly changed: ChangedPaths;
  readonly namesFrom: NamesFrom;
  /** Whether changes are being heard of in time. */
  readonly isCurrent: () => boolean;
  readonly counters: Counters;
}

/** As `Tree` has them. */
interface TreeParts {
  readonly validity: Validity;
  readonly entries: Entries;
}

export class LoadedNames {
  /** Loaded files that a peer had to be asked for. */
  askedCount = 0;
  readonly index: NameIndex;
  readonly #tree: TreeParts;
  readonly #options: LoadedNamesOptions;
  readonly #pager: NamePager;

  constructor(tree: TreeParts, options: LoadedNamesOptions) {
    this.#tree = tree;
    this.#options = options;
    this.index = new NameIndex(options.changed, (id) => options.table.get(id));
    this.#pager = new NamePager(options.changed, (path, after) => this.#fetch(path, after));
  }

  /** Undefined: a peer has to be asked. */
  find(parentId: number, name: string): (Entry & { readonly deadline: Deadline }) | undefined {
    const known = this.#options.isCurrent() && this.index.get(parentId, name, performance.now());
    if (!known) return undefined;
    const { node, deadline } = known;
    return { node, name, isLoaded: !node.isDirectory, deadline };
  }

  /** As `find`, for a program. */
  use(parentId: number, name: string): ReturnType<LoadedNames['find']> {
    const entry = this.find(parentId, name);
    if (entry && isDue(entry.deadline, performance.now())) this.due(entry.node.path);
    return entry;
  }

  /** Programs have looked up so many due names, such as this one. */
  due(path: string, count = 1): void {
    this.#pager.missed(path, count);
  }

  lookedUp(entry: Entry, stamp: AskedAt): void {
    const lasts = this.listed(entry, stamp);
    this.#options.namesFrom.lookedUp(entry.node.path, entry.node.id);
    if (!lasts) return;
    this.askedCount++;
    if (!this.index.isFull) this.#pager.missed(entry.node.path);
  }

  /** A lookup has found no file of that name. */
  lacksFile(parent: Node, name: string, stamp: AskedAt): void {
    this.#options.namesFrom.lookedUp(`${parent.path}/${name}`, undefined);
    if (this.index.get(parent.id, name)?.node.isDirectory === false)
      this.index.set(parent.id, name, undefined, stamp.changeCount);
  }

  /** Whether its name leads to the node, and no peer has to be asked for that. */
  has(node: Node): boolean {
    return this.deadlineOf(node) !== undefined;
  }

  /** Undefined unless {@link has}. */
  deadlineOf(node: Node): Deadline | undefined {
    const entry = this.find(node.parentId, nameOf(node));
    return entry?.node.id === node.id ? entry.deadline : undefined;
  }

  /** @returns whether it is a file whose name lasts */
  listed(entry: Entry, stamp: AskedAt): boolean {
    const { node, name } = entry;
    if (node.isDirectory) return false;
    const lasts = this.#lasts(entry, stamp);
    if (!lasts) this.index.set(node.parentId, name, undefined, stamp.changeCount);
    else if (!this.#options.settings.write) this.#put(entry, stamp);
    return lasts;
  }

  /** A listing has shown that a directory has the name of an empty object. */
  covered(parent: Node, path: string, stamp: AskedAt): void {
    const name = shownName(path.slice(parent.path.length + 1));
    this.index.set(parent.id, name, undefined, stamp.changeCount);
  }

  #lasts(entry: Entry, stamp: AskedAt): boolean {
    const { validity } = this.#tree;
    return (
      validity.changelessMs(entry, stamp) === Infinity &&
      validity.deadlineOf(entry, stamp).untilMs > performance.now()
    );
  }

  #put(entry: Entry, stamp: AskedAt): Deadline {
    const { node, name } = entry;
    const deadline = this.#tree.validity.deadlineOf(entry, stamp);
    this.index.set(node.parentId, name, node, stamp.changeCount, deadline);
    return deadline;
  }

  async #fetch(path: string, after: string): Promise<FetchedNames> {
    const { client, table, counters } = this.#options;
    const stamp = this.#tree.validity.stamp();
    counters.namePages++;
    const {
      files: all,
      next,
      checked,
    } = followingCurrent(await client.children({ path, after, limit: PAGE_COUNT, loaded: true }));
    const mayBeDirectory = (name: string): boolean => {
      const first = all[countLeading(all, (it) => compareUtf8(it.path, `${name}/`) < 0)];
      return first?.path.startsWith(`${name}/`) ?? endsBefore(name, next);
    };
    const files = all.filter((file) => !mayBeCovered(file) || !mayBeDirectory(file.path));
    const paths = new Set(files.map((file) => file.path));
    const directories = new Map<string, Node | undefined>([[table.root.path, table.root]]);
    const added: Node[] = [];
    const parentOf = (below: string): Node | undefined => {
      const above = below.slice(0, below.lastIndexOf('/'));
      if (directories.has(above)) return directories.get(above);
      const parent = paths.has(above) ? undefined : parentOf(above);
      const node = parent && this.#directoryAt(parent, above);
      directories.set(above, node);
      // A file with the name of an earlier directory would be on another page.
      if (node && compareUtf8(after, above) < 0) added.push(node);
      return node;
    };
    const found = files.flatMap((file) => {
      const parent = file.loaded && !file.path.endsWith('/') && parentOf(file.path);
      return parent
        ? { entry: this.#tree.entries.ofFile(parent, file, checked), above: added.splice(0) }
        : [];
    });
    table.flush();
    let deadline: Deadline | undefined;
    for (const { entry, above } of found) {
      if (!this.#lasts(entry, stamp)) continue;
      deadline = this.#put(entry, stamp);
      for (const node of above)
        if (this.#tree.validity.limitedMs(node, Infinity) === Infinity)
          this.index.set(node.parentId, nameOf(node), entry.node, stamp.changeCount);
    }
    return {
      next,
      dueMs: deadline ? deadline.untilMs - deadline.marginMs : checked ? 0 : Infinity,
    };
  }

  /** Undefined: a listing has shown a file of that name. */
  #directoryAt({ id, mtimeMs }: Node, path: string): Node | undefined {
    const { table } = this.#options;
    if (table.find(directoryFacts(id, path, true, 0))) return undefined;
    return table.intern(directoryFacts(id, path, false, mtimeMs));
  }
}
