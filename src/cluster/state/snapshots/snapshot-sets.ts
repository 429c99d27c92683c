/**
 * All snapshot directories of a cluster, by root. It is immutable, and indexed so that no read, no command and
 * no listener has to go through them all. Who follows the state asks for {@link SnapshotSets.changesSince}.
 *
 * `at`, `around`, `isAround` and `named` tell what readers of ordinary paths get, so they know only published sets.
 *
 * As in a `Map`, the sets are listed in the order in which their roots have come. The serialized state and the
 * numbers of changes depend on that order.
 */
import { SortedMap, type Difference } from '../../../base/collections/sorted-map.ts';
import { comparePaths } from '../../../stores/path.ts';
import {
  isPublished,
  type PublishedSet,
  type SnapshotRecord,
  type SnapshotSet,
} from './snapshot-set.ts';

export interface ChangedSet {
  readonly root: string;
  /** Undefined: the root is new. */
  readonly before: SnapshotSet | undefined;
  /** Undefined: the root has no snapshots any more. */
  readonly after: SnapshotSet | undefined;
}

interface Placed<Set = SnapshotSet> {
  readonly set: Set;
  /** Among the roots, by their age. */
  readonly place: number;
}

type Index<Set = SnapshotSet> = SortedMap<string, Placed<Set>>;

/** The keys under which each index has a set. */
const KEYS_OF = {
  byRoot: ({ root }) => [prefixOf(root)],
  published: (set) => (isPublished(set) ? [prefixOf(set.root)] : []),
  bySpace: ({ snapshots }) => snapshots.map(({ space }) => space),
  held: ({ root, snapshots }) => (snapshots.some(({ holders }) => holders[0]) ? [root] : []),
  placed: ({ root, snapshots }) =>
    snapshots.some(({ tags, isStaged }) => isStaged ?? tags?.some(({ on }) => on)) ? [root] : [],
  byPrincipal: ({ root, snapshots }) => {
    const names = snapshots.flatMap(({ madeBy, holders, tags = [] }) => [
      madeBy,
      ...[...holders, ...tags].map(({ by }) => by),
    ]);
    return Array.from(new Set(names), (name) => principalKeyOf(name) + root);
  },
} satisfies Record<string, (set: SnapshotSet) => string[]>;

type Indexes = Readonly<Record<keyof typeof KEYS_OF, Index>>;

export class SnapshotSets implements Iterable<[root: string, set: SnapshotSet]> {
  readonly #indexes: Indexes;
  readonly #nextPlace: number;

  private constructor(indexes: Indexes, nextPlace: number) {
    this.#indexes = indexes;
    this.#nextPlace = nextPlace;
  }

  static of(sets: readonly SnapshotSet[] = []): SnapshotSets {
    const all = sets.map((set, place): Placed => ({ set, place }));
    const indexOf = (name: keyof Indexes): Index => {
      const entries = all.flatMap((it) => KEYS_OF[name](it.set).map((key) => [key, it] as const));
      return SortedMap.of(comparePaths, entries);
    };
    return new SnapshotSets(indexesBy(indexOf), sets.length);
  }

  /** A function that adds up a measure of all sets, at the cost of those that have changed. */
  static summing(measure: (set: SnapshotSet) => number): (sets: SnapshotSets) => number {
    const sumOf = SortedMap.summing<Placed>(({ set }) => measure(set));
    return (sets) => sumOf(sets.#indexes.byRoot);
  }

  get size(): number {
    return this.#indexes.byRoot.size;
  }

  get(root: string): SnapshotSet | undefined {
    return this.#indexes.byRoot.get(prefixOf(root))?.set;
  }

  has(root: string): boolean {
    return this.get(root) !== undefined;
  }

  /** The published set whose root is the path or above it. None is below another, so only one can be. */
  at(path: string): PublishedSet | undefined {
    if (this.#published.size === 0) return undefined;
    const prefix = prefixOf(path);
    const found = this.#published.floor(prefix);
    return found && prefix.startsWith(found[0]) ? found[1].set : undefined;
  }

  /** The published sets whose roots are at, above or below the path. */
  around(path: string): PublishedSet[] {
    const above = this.at(path);
    return above ? [above] : byAge(beginningWith(this.#published, prefixOf(path)));
  }

  /** All sets whose roots are the path or above it, the nearest first. */
  covering(path: string): SnapshotSet[] {
    if (this.size === this.#published.size) return [this.at(path) ?? []].flat();
    const slashes = Array.from(prefixOf(path).matchAll(/\//g), ({ index }) => index).reverse();
    return slashes.flatMap(
      (at) => this.#indexes.byRoot.get(prefixOf(path).slice(0, at + 1))?.set ?? [],
    );
  }

  /** All sets whose roots are at, above or below the path. */
  touching(path: string): SnapshotSet[] {
    const above = this.covering(path).filter(({ root }) => root !== path);
    return [...above, ...byAge(beginningWith(this.#indexes.byRoot, prefixOf(path)))];
  }

  /** All sets in the order of their paths. @param root leaves out this one and those before it */
  *after(root?: string): Generator<SnapshotSet, undefined> {
    for (const [, { set }] of this.#indexes.byRoot.from(root ? prefixOf(root) : ''))
      if (set.root !== root) yield set;
  }

  /** Whether {@link around} has any. */
  isAround(path: string): boolean {
    return this.named(prefixOf(path)).next().done !== true;
  }

  /**
   * The published sets that can have a file whose path begins with the text, in the order of these paths.
   * @param after leaves out those whose files all come before this path
   */
  *named(prefix: string, after = ''): Generator<PublishedSet, undefined> {
    const byRoot = this.#published;
    const start = comparePaths(after, prefix) > 0 ? after : prefix;
    const [above] = byRoot.floor(start) ?? [];
    for (const [key, { set }] of byRoot.from(above && start.startsWith(above) ? above : start)) {
      if (!key.startsWith(prefix) && !prefix.startsWith(key)) return;
      yield set;
    }
  }

  /** The snapshot that has its records in the space, and its set. */
  withSpace(space: string): { set: SnapshotSet; snapshot: SnapshotRecord } | undefined {
    const set = this.#indexes.bySpace.get(space)?.set;
    const snapshot = set?.snapshots.find((each) => each.space === space);
    return set && snapshot && { set, snapshot };
  }

  /** The sets in which a snapshot has a holder. */
  held(): SnapshotSet[] {
    return byAge(beginningWith(this.#indexes.held, ''));
  }

  /** The sets with a staged snapshot, or with a tag that has places. */
  placed(): SnapshotSet[] {
    return byAge(beginningWith(this.#indexes.placed, ''));
  }

  /** The sets in which the principal has made a snapshot, or holds or has tagged one. */
  usedBy(principal: string): SnapshotSet[] {
    return byAge(beginningWith(this.#indexes.byPrincipal, principalKeyOf(principal)));
  }

  /** After a state that came as a whole, these are all sets, also those with the same content. */
  changesSince(before: SnapshotSets): ChangedSet[] {
    if (before === this) return [];
    return this.#indexes.byRoot.differencesFrom(before.#indexes.byRoot).map(changeOf);
  }

  with(set: SnapshotSet): SnapshotSets {
    const old = this.#indexes.byRoot.get(prefixOf(set.root));
    return this.#replace(old?.set, { set, place: old?.place ?? this.#nextPlace });
  }

  without(root: string): SnapshotSets {
    const old = this.get(root);
    return old ? this.#replace(old, undefined) : this;
  }

  values(): SnapshotSet[] {
    return byAge(beginningWith(this.#indexes.byRoot, ''));
  }

  keys(): string[] {
    return this.values().map(({ root }) => root);
  }

  *[Symbol.iterator](): Generator<[string, SnapshotSet], undefined> {
    for (const set of this.values()) yield [set.root, set];
  }

  get #published(): Index<PublishedSet> {
    return this.#indexes.published as Index<PublishedSet>;
  }

  #replace(old: SnapshotSet | undefined, next: Placed | undefined): SnapshotSets {
    const indexes = indexesBy((name) => {
      let index = this.#indexes[name];
      for (const key of old ? KEYS_OF[name](old) : []) index = index.without(key);
      if (next) for (const key of KEYS_OF[name](next.set)) index = index.with(key, next);
      return index;
    });
    return new SnapshotSets(indexes, this.#nextPlace + 1);
  }
}

function indexesBy(indexOf: (name: keyof Indexes) => Index): Indexes {
  return {
    byRoot: indexOf('byRoot'),
    published: indexOf('published'),
    bySpace: indexOf('bySpace'),
    held: indexOf('held'),
    placed: indexOf('placed'),
    byPrincipal: indexOf('byPrincipal'),
  };
}

/** The text with which the paths below this one begin. */
function prefixOf(path: string): string {
  return path.endsWith('://') ? path : `${path}/`;
}

/** No such key is the beginning of another. */
function principalKeyOf(name: string): string {
  return JSON.stringify([name]);
}

function beginningWith<Set>(index: Index<Set>, prefix: string): Placed<Set>[] {
  const found: Placed<Set>[] = [];
  for (const [key, placed] of index.from(prefix)) {
    if (!key.startsWith(prefix)) break;
    found.push(placed);
  }
  return found;
}

function byAge<Set>(all: Placed<Set>[]): Set[] {
  return all.sort((a, b) => a.place - b.place).map(({ set }) => set);
}

function changeOf([before, after]: Difference<Placed>): ChangedSet {
  return { root: (after ?? before)?.set.root ?? '', before: before?.set, after: after?.set };
}
