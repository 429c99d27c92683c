/**
 * Changes of files in the cluster state: writes and deletes through peers, and removals by loads.
 *
 * Changes are numbered. The record of a file carries the number that its load knew before it asked the
 * store, and a later change of its path makes the record doubtful. The state has the paths of the newest
 * changes. Older ones are folded into marks of directories, so its size is bounded.
 */
import type { PeerId } from '../../../base/ids.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { pathsUpwards } from '../rule-book.ts';

/** The first cluster format with changes. */
export const CHANGES_FORMAT = 6;

export interface Change {
  readonly path: string;
  readonly number: number;
  /** Submit time of the newest load: it and earlier ones may lack the name. Absent for a removal. */
  readonly loadMs?: number;
  /** Of a write: `lastSnapshot` of the state. That snapshot and earlier ones may lack it. Absent: 0. */
  readonly afterSnapshot?: number;
}

/** Stands for changes, up to its number, of any of the files in a directory. */
export interface ChangeMark extends Change {
  /** It also stands for the files in all directories below. */
  readonly isDeep?: true;
}

/** A write that may change the store at any moment. Its id is unique within its writer's process. */
export interface Intent {
  readonly id: number;
  readonly paths: readonly string[];
}

export interface Writer {
  readonly id: PeerId;
  /** With `sequence`, names the writer's newest command. An older one opens and closes no intent. */
  readonly generation: number;
  readonly sequence: number;
  readonly intents: readonly Intent[];
}

export interface ChangeLog {
  /** Grows whenever anything here changes. */
  readonly revision: number;
  /** Number of the newest change; 0 before the first. */
  readonly last: number;
  /** By number. */
  readonly recent: readonly Change[];
  readonly marks: readonly ChangeMark[];
  readonly writers: readonly Writer[];
  /** Mounts on which some writer takes writes. The configuration of other peers may not say so. */
  readonly mounts: readonly string[];
}

export const NO_CHANGES: ChangeLog = {
  revision: 0,
  last: 0,
  recent: [],
  marks: [],
  writers: [],
  mounts: [],
};

/** What one peer has to order at one moment. Applying it twice only repeats its changes. */
export interface ChangeGroup {
  readonly writer: PeerId;
  readonly generation: number;
  readonly sequence: number;
  readonly begun: readonly Intent[];
  /** Ids of all intents of the writer that are open after this group. */
  readonly open: readonly number[];
  readonly written: readonly string[];
  readonly removed: readonly string[];
  /** Directories below which any file may have been written. */
  readonly trees: readonly string[];
  /** The mounts on which the writer takes writes. */
  readonly mounts: readonly string[];
}

/** Undefined for a bucket. */
export function directoryOf(path: string): string | undefined {
  return pathsUpwards(path)[1];
}

export function isMarked(mark: ChangeMark, path: string): boolean {
  return mark.isDeep ? isAtOrBelow(mark.path, path) : directoryOf(path) === mark.path;
}

/** Whether a name at or below the path may have been written since a load of that submit time. */
export function isWrittenSince(log: ChangeLog, submittedMs: number, path: string): boolean {
  const isLater = ({ loadMs = -Infinity }: Change): boolean => loadMs >= submittedMs;
  const isBelow = (other: string): boolean => isAtOrBelow(path, other);
  return (
    log.recent.some((change) => isLater(change) && isBelow(change.path)) ||
    log.marks.some((mark) => isLater(mark) && (isBelow(mark.path) || isMarked(mark, path))) ||
    log.writers.some(({ intents }) => intents.some(({ paths }) => paths.some(isBelow)))
  );
}
