/** The freezes of a peer at one moment, and the snapshots to which they assign what is stored of a file. */
import { groupBy } from '../../base/collections/group-by.ts';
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

export class Freezes {
  readonly all: readonly Freeze[];
  readonly #byRoot: ReadonlyMap<string, readonly Freeze[]>;
  readonly #byCounter: ReadonlyMap<number, Freeze>;

  constructor(all: readonly Freeze[]) {
    this.all = all;
    this.#byRoot = groupBy(all, ({ root }) => [root]);
    this.#byCounter = new Map(all.map((freeze) => [freeze.counter, freeze]));
  }

  /** Those whose root is the name or above it. */
  over(name: string): readonly Freeze[] {
    let found: readonly Freeze[] = [];
    if (this.all.length === 0) return found;
    for (let end = name.length; end > 0; end = name.lastIndexOf('/', end - 1)) {
      const here = this.#byRoot.get(name.slice(0, end));
      if (here) found = found.length === 0 ? here : [...found, ...here];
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
    return version.counters.flatMap((counter) => this.#byCounter.get(counter) ?? []);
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

function isEqual(a: FrozenFile, b: FrozenFile): boolean {
  return a === b || (a.version === b.version && JSON.stringify(a) === JSON.stringify(b));
}
