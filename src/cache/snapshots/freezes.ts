/** The freezes of a peer at one moment, and the snapshots to which they assign what is stored of a file. */
import { isSameCopies, type Copies } from '../../base/model/copies.ts';
import { JOINT_SPACE, type FileRecord } from '../file-catalog.ts';
import {
  frozenFileOf,
  type Freeze,
  type FrozenFile,
  type KeptVersion,
  type SegmentNote,
  type StoredRecord,
} from './stored-forms.ts';
import { SortedMap } from '../../base/collections/sorted-map.ts';

/** All that is stored of one file. */
export interface StoredFile {
  readonly path: string;
  readonly plain?: StoredRecord | undefined;
  readonly kept?: readonly KeptVersion[] | undefined;
}

type Member = Pick<Freeze, 'space' | 'copies'>;
export type IsMeant = (space: string) => boolean;

/** So many snapshots make the name of a joint record about as long as the longest path. */
const JOINT_MAX_COUNT = 32;

interface Indexes {
  readonly byCounter: SortedMap<number, Freeze>;
  readonly byRoot: SortedMap<string, readonly Freeze[]>;
  readonly bySpace: SortedMap<string, readonly Freeze[]>;
}

const NONE: readonly Freeze[] = [];

export class Freezes {
  readonly #indexes: Indexes;
  /** Most names are in the directory of the one before. */
  #last = { directory: '', over: NONE };

  private constructor(indexes: Indexes) {
    this.#indexes = indexes;
  }

  static of(all: readonly Freeze[]): Freezes {
    const counted = all.map((freeze) => [freeze.counter, freeze] as const);
    return new Freezes({
      byCounter: SortedMap.of((a, b) => a - b, counted),
      byRoot: SortedMap.of(compareTexts, [...Map.groupBy(all, ({ root }) => root)]),
      bySpace: SortedMap.of(compareTexts, [...Map.groupBy(all, ({ space }) => space)]),
    });
  }

  get size(): number {
    return this.#indexes.byCounter.size;
  }

  get all(): Freeze[] {
    return Array.from(this.#indexes.byCounter.from(), ([, freeze]) => freeze);
  }

  with(freeze: Freeze): Freezes {
    const byCounter = this.#indexes.byCounter.with(freeze.counter, freeze);
    return this.#regrouped(freeze, byCounter, (group) => [...group, freeze]);
  }

  without(freeze: Freeze): Freezes {
    const { counter } = freeze;
    const byCounter = this.#indexes.byCounter.without(counter);
    return this.#regrouped(freeze, byCounter, (all) => all.filter((it) => it.counter !== counter));
  }

  #regrouped(
    { root, space }: Freeze,
    byCounter: Indexes['byCounter'],
    change: (group: readonly Freeze[]) => readonly Freeze[],
  ): Freezes {
    const changed = (index: Indexes['byRoot'], key: string): Indexes['byRoot'] => {
      const group = change(index.get(key) ?? NONE);
      return group.length > 0 ? index.with(key, group) : index.without(key);
    };
    const { byRoot, bySpace } = this.#indexes;
    return new Freezes({
      byCounter,
      byRoot: changed(byRoot, root),
      bySpace: changed(bySpace, space),
    });
  }

  ofSpace(space: string): readonly Freeze[] {
    return this.#indexes.bySpace.get(space) ?? NONE;
  }

  /** Those whose root is the name or above it. */
  over(name: string): readonly Freeze[] {
    if (this.size === 0 || name === '') return NONE;
    const directory = name.slice(0, Math.max(0, name.lastIndexOf('/')));
    if (directory !== this.#last.directory) this.#last = { directory, over: this.over(directory) };
    const here = this.#indexes.byRoot.get(name);
    return here ? [...here, ...this.#last.over] : this.#last.over;
  }

  /** Those whose root begins with the text. */
  beginningWith(text: string): Freeze[] {
    const found: Freeze[] = [];
    for (const [root, group] of this.#indexes.byRoot.from(text)) {
      if (!root.startsWith(text)) break;
      found.push(...group);
    }
    return found;
  }

  /** Those that share the plain record. */
  sharing({ path, afterFreeze = 0 }: StoredRecord): Freeze[] {
    return this.over(path).filter(({ counter, isBroken }) => counter > afterFreeze && !isBroken);
  }

  /** Those for which the version was copied out. */
  keeping(version: KeptVersion): Freeze[] {
    if (!('counters' in version)) return [];
    return version.counters.flatMap((counter) => this.#indexes.byCounter.get(counter) ?? []);
  }

  /** The snapshots that have a note of the file. */
  noting(path: string, note: SegmentNote): readonly Member[] {
    const { afterFreeze, beforeFreeze = Infinity } = note;
    const later = this.over(path).filter(
      (it) => it.counter > afterFreeze && it.counter < beforeFreeze,
    );
    return [...this.membersOf(note), ...later];
  }

  membersOf(version: KeptVersion): readonly Member[] {
    if ('counters' in version) return this.keeping(version);
    return version.spaces.map((space) => ({ space, copies: version.copies }));
  }

  /** The joint records of the file. Each snapshot is in at most one of them. */
  jointsOf({ path, plain, kept = [] }: StoredFile, isMeant: IsMeant): FileRecord[] {
    const groups: { file: FrozenFile; copies: Copies; spaces: string[] }[] = [];
    const seen = new Set<string>();
    const add = (file: FrozenFile, members: readonly Member[]): void => {
      for (const { space, copies } of members) {
        if (seen.has(space) || !isMeant(space)) continue;
        seen.add(space);
        const group = groups.findLast(
          (it) => isSameCopies(it.copies, copies) && isEqual(it.file, file),
        );
        if (group && group.spaces.length < JOINT_MAX_COUNT) group.spaces.push(space);
        else groups.push({ file, copies, spaces: [space] });
      }
    };
    for (const version of kept) add(version.file, this.membersOf(version));
    if (plain) add(frozenFileOf(plain), this.sharing(plain));
    return groups.map(({ file, copies, spaces }) =>
      Object.assign({ path, space: JOINT_SPACE, spaces: spaces.sort() }, copies, file),
    );
  }
}

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : Number(a !== b);
}

function isEqual(a: FrozenFile, b: FrozenFile): boolean {
  return a === b || (a.version === b.version && JSON.stringify(a) === JSON.stringify(b));
}
