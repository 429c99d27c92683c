/**
 * The log of changes in the cluster state. All that makes a record of a file untrue is a change, and all
 * changes share one numbering. A record carries the numbers that its load knew, so only a later change
 * concerns it.
 *
 * The state has the newest changes one by one. Of older ones it keeps what is still needed, so its size is
 * bounded: marks of directories, the writes that a snapshot lacks, and what members have yet to carry out.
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
  /** A check has found the write in the store. It lies on top of no snapshot. From cluster format 12 on. */
  readonly isSeen?: true;
  /** Of such a write: the first pass of a running load, which has yet to bring the file in its new state. */
  readonly knownTo?: number;
  /** Of a removal or a seen write: the version that the store no longer has. */
  readonly version?: string;
  /** Of a removal: its only cause is that the ring has lost bytes or metadata. Guests keep their copies. */
  readonly isLoss?: true;
  /** Of a write into a loaded path or a snapshot directory. Every format keeps it: `apply` copies a draft as it is. */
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
  /** Of a write: `lastSnapshot` of the state. That snapshot and earlier ones may lack it. Absent: 0. */
  readonly afterSnapshot?: number;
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

/** A write that may change the store at any moment. Its id is unique within its writer's process. */
export interface Intent {
  readonly id: number;
  readonly paths: readonly string[];
}

export interface Writer {
  readonly id: PeerId;
  /** With `sequence`, names the writer's newest group. An older one opens and closes no intent. */
  readonly generation: number;
  readonly sequence: number;
  readonly intents: readonly Intent[];
  /** The mounts on which it takes writes. */
  readonly mounts: readonly string[];
}

/**
 * What the log keeps of the folded writes of a path: the numbers of the newest one. From cluster format 10 on it
 * has the change number too, and whether the store has confirmed that the file is deleted.
 */
export type LaterWrite = readonly [
  path: string,
  afterSnapshot: number,
  number?: number,
  isDeleted?: true,
];

export interface ChangeLog {
  /** Grows with each change and each group. */
  readonly revision: number;
  /** Number of the newest change; 0 before the first. */
  readonly last: number;
  /** By number. */
  readonly recent: readonly Change[];
  readonly marks: readonly ChangeMark[];
  /** The files of older writes that a snapshot lacks, by path. */
  readonly laterFiles: readonly LaterWrite[];
  /** Directories in which any file may be such a one. */
  readonly laterTrees: readonly LaterWrite[];
  /** Empty from format 8 on: see `compat/old-loads.ts`. */
  readonly owed: readonly Pick<LoadMark, 'number' | 'job' | 'waitsFor'>[];
  readonly writers: readonly Writer[];
  /** Those of all writers. The configuration of other peers may refuse writes there. */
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

/**
 * What one peer has to tell at one moment: to the leader, or without one to the peers in reach. Applying
 * it twice only repeats its changes.
 */
export interface ChangeGroup extends Omit<Writer, 'id' | 'intents'> {
  readonly writer: PeerId;
  readonly begun: readonly Intent[];
  /** Ids of all intents of the writer that are open after this group. */
  readonly open: readonly number[];
  /** Ids of the intents that end with this group. What they have changed is among its changes. */
  readonly closed: readonly number[];
  readonly changes: readonly ChangeDraft[];
}

/** What a record of a file is worth under the changes. */
export type Standing =
  /** No change concerns it. */
  | 'holds'
  /** The file may have changed after its load: it counts only if the store has confirmed it since. */
  | 'doubted'
  /** The file may change at any moment: it counts only if the store confirms it for this very read. */
  | 'changing'
  /** It counts as removed. */
  | 'freed';

export function isWrite({ kind }: ChangeDraft): boolean {
  return kind === 'write' || kind === 'delete' || kind === 'rename';
}

/** Whether it makes the records at its path doubted. Frees and steps have rules of their own. */
export function isOfFiles({ kind }: ChangeDraft): boolean {
  return kind !== 'free' && kind !== 'step';
}

type Sequenced = Pick<Writer, 'generation' | 'sequence'>;

export function isNewer(one: Sequenced, other: Sequenced): boolean {
  return (one.generation - other.generation || one.sequence - other.sequence) > 0;
}

/** The writer after a group, and its intents that have gone without an end. */
export function writerAfter(
  known: Writer | undefined,
  group: ChangeGroup,
): { readonly writer: Writer; readonly lost: readonly Intent[] } {
  if (known && !isNewer(group, known)) return { writer: known, lost: [] };
  const { writer: id, generation, sequence, mounts, open, closed } = group;
  const before = known?.intents ?? [];
  const isSameProcess = known?.generation === generation;
  const byId = new Map([...(isSameProcess ? before : []), ...group.begun].map((it) => [it.id, it]));
  const intents = open.flatMap((each) => byId.get(each) ?? []);
  const told = new Set(isSameProcess ? [...open, ...closed] : []);
  const lost = before.filter((intent) => !told.has(intent.id));
  return { writer: { id, generation, sequence, intents, mounts }, lost };
}

/** Intents whose outcome nobody knows count as writes. */
export function writesOf(intents: readonly Intent[]): ChangeDraft[] {
  return intents.flatMap(({ paths }) => paths.map((path) => ({ kind: 'write', path })));
}

/** Undefined for a bucket. */
export function directoryOf(path: string): string | undefined {
  return pathsUpwards(path)[1];
}

export function isMarked(mark: ChangeMark, path: string): boolean {
  return mark.isDeep ? isAtOrBelow(mark.path, path) : directoryOf(path) === mark.path;
}
