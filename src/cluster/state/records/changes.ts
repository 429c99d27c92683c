/**
 * The log of changes in the cluster state. All that makes a record of a file untrue is a change, and all
 * changes share one numbering. A record carries the numbers that its load knew, so only a later change
 * concerns it.
 *
 * The state has the newest changes one by one. Of older ones it keeps what is still needed, so its size is
 * bounded: marks of directories, and what members have yet to carry out.
 */
import type { PeerId } from '../../../base/ids.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { pathsUpwards } from '../rule-book.ts';
import type { LoadMark } from './load-marks.ts';

/** The first cluster format with this log. */
export const CHANGES_FORMAT = 7;
/** The first cluster format in which loads take numbers of this log. */
export const LOADS_FORMAT = 8;

/** What a client does to the store through a peer. */
export type WriteKind = 'write' | 'delete' | 'rename';

/**
 * The kinds that leave the store alone: a `removal` takes files out of the caches that the store may lack,
 * a `free` drops what is cached of a path (`frees.ts`), and a `step` makes a root show another snapshot.
 */
export type ChangeKind = WriteKind | 'removal' | 'free' | 'step';

/** A change that has no number yet. */
export interface ChangeDraft {
  readonly kind: ChangeKind;
  readonly path: string;
  /** It stands for changes of any files below the path. */
  readonly isDeep?: true;
  /**
   * Of a write that a check has found in the store, or that a peer has made there. A write without it is from an
   * earlier release: see `compat/later-writes`.
   */
  readonly isSeen?: true;
  /** Of a write that a check has found: the first pass of a running load, which has yet to bring the file in its new state. */
  readonly knownTo?: number;
  /** Of a removal, or a write that a check has found: the version that the store no longer has. */
  readonly version?: string;
  /** Of a removal: its only cause is that the ring has lost bytes or metadata. Guests keep their copies. */
  readonly isLoss?: true;
  /** Of a write, if it is known. Every format keeps it: `apply` copies a draft as it is. */
  readonly result?: WriteResult;
}

export interface WriteResult {
  /** The changes up to this number had ended before the write touched the store. */
  readonly afterChange: number;
  /** What the store has confirmed. Null: it has no such file. Absent: nobody knows. */
  readonly file?: {
    readonly sizeBytes: number;
    readonly version: string;
    readonly mtimeMs: number;
  } | null;
  /** The path had the record of a load when the write began. */
  readonly wasLoaded?: true;
}

export interface Change extends ChangeDraft {
  readonly number: number;
  /** Number of the newest change here that may have made a name. Absent for a removed file. */
  readonly lastWrite?: number;
  /** In its place before `LOADS_FORMAT`: submit time of the newest load that may lack the name. */
  readonly loadMs?: number;
}

/** Stands for changes, up to its number, of any of the files in a directory. */
export type ChangeMark = Pick<Change, 'path' | 'isDeep' | 'number' | 'lastWrite' | 'loadMs'>;

/** When a load has listed the store. */
export interface ListedAt {
  /** The listing has all changes up to this number; 0 if the load had no number. */
  readonly afterChange: number;
  /** Orders the load among the changes from before `LOADS_FORMAT`. */
  readonly submittedMs: number;
}

/** Whether the listing of a load may lack what the change has written. */
export function isWrittenAfter(
  { lastWrite = 0, loadMs = -Infinity }: ChangeMark,
  load: ListedAt,
): boolean {
  return lastWrite > load.afterChange || (load.afterChange === 0 && loadMs >= load.submittedMs);
}

export interface ChangeLog {
  /** Grows with each change and each group. */
  readonly revision: number;
  /** Number of the newest change; 0 before the first. */
  readonly last: number;
  /** By number. */
  readonly recent: readonly Change[];
  readonly marks: readonly ChangeMark[];
  /** Only `compat/later-writes` uses these two. */
  readonly laterFiles: readonly unknown[];
  readonly laterTrees: readonly unknown[];
  /** Empty from format 8 on: see `compat/old-loads.ts`. */
  readonly owed: readonly Pick<LoadMark, 'number' | 'job' | 'waitsFor'>[];
  /** Only `compat/old-intents.ts` uses these two. */
  readonly writers: readonly unknown[];
  readonly mounts: readonly string[];
}

export const NO_CHANGES: ChangeLog = {
  revision: 0,
  last: 0,
  recent: [],
  marks: [],
  laterFiles: [],
  laterTrees: [],
  owed: [],
  writers: [],
  mounts: [],
};

/** What one process of a peer tells the leader at one moment. Applying it twice only repeats its changes. */
export interface ChangeGroup {
  readonly writer: PeerId;
  readonly generation: number;
  readonly changes: readonly ChangeDraft[];
}

/** What a record of a file is worth under the changes. */
export type Standing =
  /** No change concerns it. */
  | 'holds'
  /** The file may have changed after its load: it counts only if the store has confirmed it since. */
  | 'doubted'
  /** It counts as removed. */
  | 'freed';

export function isWrite({ kind }: ChangeDraft): boolean {
  return kind === 'write' || kind === 'delete' || kind === 'rename';
}

/** Whether it is a write that a check has found in the store, and not one through a peer. */
export function isFound({ isSeen, version }: ChangeDraft): boolean {
  return isSeen === true && version !== undefined;
}

/** Whether it makes the records at its path doubted. Frees and steps have rules of their own. */
export function isOfFiles({ kind }: ChangeDraft): boolean {
  return kind !== 'free' && kind !== 'step';
}

/**
 * What the writes of one path have left. Null: no file. Undefined: nobody knows. The store may have taken
 * overlapping writes in another order than the log, so they have to agree on the name.
 */
export function fileAfter(
  writes: readonly Pick<Change, 'number' | 'result'>[],
): WriteResult['file'] {
  const last = writes.at(-1);
  if (last?.result?.file === undefined) return undefined;
  const { file, afterChange } = last.result;
  const agrees = ({ number, result }: (typeof writes)[number]): boolean =>
    number <= afterChange || (file ? !!result?.file : result?.file === null);
  return writes.every(agrees) ? file : undefined;
}

/** Undefined for a bucket. */
export function directoryOf(path: string): string | undefined {
  return pathsUpwards(path)[1];
}

export function isMarked(mark: ChangeMark, path: string): boolean {
  return mark.isDeep ? isAtOrBelow(mark.path, path) : directoryOf(path) === mark.path;
}
