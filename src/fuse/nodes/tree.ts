/** Names to nodes: lookups, asked of the peers, and the parts that they share with listings. It knows nothing of the kernel's protocol. */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { RingloadError } from '../../base/errors.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import { retried } from '../../client/retried.ts';
import { EmptyObjects } from './empty-objects.ts';
import { Entries, type Entry } from './entries.ts';
import { Listings, type ListingsOptions } from './listings.ts';
import { LiveDirectories } from './live-directories.ts';
import { LoadedNames } from './loaded-names.ts';
import { findName, statOf } from './name-search.ts';
import { isAlias } from './names.ts';
import { directoryFacts, nameOf, type Node } from './node-table.ts';
import { Refetched } from './refetched.ts';
import { type AskedAt, Validity, type ValidityOptions } from './validity.ts';
import { WalkedNames } from './walked-names.ts';

export type TreeOptions = ListingsOptions & ValidityOptions;

const DIRECTORY_MAX_COUNT = 100_000;

export class Tree {
  readonly validity: Validity;
  readonly refetched: Refetched;
  readonly entries: Entries;
  readonly names: LoadedNames;
  readonly walked: WalkedNames;
  readonly emptyObjects: EmptyObjects;
  readonly live: LiveDirectories;
  readonly listings: Listings;
  readonly #options: TreeOptions;
  /** By the id of the parent and the name. Only for kernels on which they expire by themselves. */
  readonly #directories = new BoundedMap<string, { entry: Entry; stamp: AskedAt }>(
    DIRECTORY_MAX_COUNT,
  );

  constructor(options: TreeOptions) {
    this.#options = options;
    this.validity = new Validity(options);
    this.refetched = new Refetched(options.table);
    this.entries = new Entries(options, this.refetched);
    this.emptyObjects = new EmptyObjects(options.client);
    this.live = new LiveDirectories(this.validity, options.table, options.settings.refreshMs);
    this.names = new LoadedNames(this, options);
    this.walked = new WalkedNames(this.validity, options);
    this.listings = new Listings(this, options);
  }

  /** For nodes that have got other paths. Listings go on without their pages. */
  dropPages(): void {
    this.listings.dropPages();
    this.#directories.clear();
  }

  /** Undefined: there is no such name. @throws what peers and connections report */
  async lookup(parent: Node, name: string, deadlineMs: number): Promise<Entry | undefined> {
    if (!this.validity.isKernelOld) return this.#ask(parent, name, deadlineMs);
    const key = `${parent.id}/${name}`;
    const known = this.#directories.use(key);
    if (known && this.validity.validMs(known.entry.node.path, 'directory', known.stamp) > 0) {
      // Changes of other paths do not age it.
      known.stamp = { ...known.stamp, changeCount: this.#options.changed.count };
      return known.entry;
    }
    const stamp = this.validity.stamp();
    const entry = await this.#ask(parent, name, deadlineMs);
    if (entry) this.remember(entry, stamp);
    return entry;
  }

  remember(entry: Entry, stamp: AskedAt): void {
    if (!entry.node.isDirectory || !this.validity.isKernelOld) return;
    this.#directories.set(`${entry.node.parentId}/${entry.name}`, { entry, stamp });
  }

  #ask(parent: Node, name: string, deadlineMs: number): Promise<Entry | undefined> {
    this.#options.counters.lookups++;
    if (isAlias(name)) return this.#search(parent, name, deadlineMs);
    const path = `${parent.path}/${name}`;
    return retried(deadlineMs, this.#options.logger, async () => {
      const { client, table, settings, namesFrom } = this.#options;
      const stamp = this.validity.stamp();
      const isWriter = settings.write !== undefined;
      let found = await findName(client, path, isWriter, namesFrom.maxAgeMs);
      if (typeof found === 'object' && found.checked && stamp.atMs < namesFrom.switchedMs)
        found = await findName(client, path, isWriter, 0);
      // A listing has shown a file of that name.
      if (found === 'directory' && table.find(directoryFacts(parent.id, path, true, 0)))
        found = (await statOf(client, path)) ?? found;
      if (found !== 'directory') this.live.lost(path);
      if (typeof found !== 'object') this.names.lacksFile(parent, name, stamp);
      if (!found) return undefined;
      if (found !== 'directory') {
        const isLoaded = found.source === 'catalog' && !this.validity.isBounded(path);
        if (await this.emptyObjects.isCovered(found, isLoaded)) found = 'directory';
      }
      const entry =
        found === 'directory'
          ? this.entries.ofDirectory(parent, path, false)
          : this.entries.ofFile(parent, found, found.checked, found, found.source === 'catalog');
      table.flush();
      this.names.lookedUp(entry, stamp);
      this.live.shown(entry.node, stamp);
      return entry;
    });
  }

  /** An alias does not say which key it stands for. */
  async #search(parent: Node, name: string, deadlineMs: number): Promise<Entry | undefined> {
    const begin = Array.from(name.slice(0, name.lastIndexOf('~')));
    let after = begin.length > 1 ? `${parent.path}/${begin.slice(0, -1).join('')}` : undefined;
    const beyond = `${parent.path}/${begin.join('')}\u{10ffff}`;
    do {
      const { entries, next } = await this.listings.fetchPage(parent, after, deadlineMs);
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
    const entry = node && this.entries.ofDirectory(parent, node.path, true);
    this.#options.table.flush();
    return entry;
  }
}
