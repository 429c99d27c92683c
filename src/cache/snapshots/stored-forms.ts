/**
 * What shared snapshots store in a catalogue, from cluster format 9 on. None of it leaves this directory.
 *
 * | name         | content                                                                    |
 * |--------------|----------------------------------------------------------------------------|
 * | `PATH`       | the plain record, with `afterFreeze` if its content came after a freeze    |
 * | `@/PATH`     | the *kept* versions: those that were copied out, or that peers handed over |
 * | `@+/PATH`    | the notes of its segments here (`segment-notes.ts`), the newest first      |
 * | `@!/COUNTER` | a freeze                                                                   |
 * | `@!/counter` | the highest counter that was given out                                     |
 */
import type { Copies } from '../../base/model/copies.ts';
import {
  isCorrupt,
  isSameContent,
  JOINT_SPACE,
  type FileRecord,
  type RecordInventory,
} from '../file-catalog.ts';

export const NOTE_SPACE = '@!';
export const SEGMENTS_SPACE = '@+';

/** The plain records below a root belong to a snapshot, as they were at one moment. */
export interface Freeze {
  /** It grows with each freeze of this peer. */
  readonly counter: number;
  readonly space: string;
  readonly root: string;
  readonly copies: Copies;
  /** Of these records. */
  readonly sum: RecordInventory;
  /** A repair has changed the plain records, so only those count that were copied out. */
  readonly isBroken?: true;
}

/** What a snapshot keeps of a record. */
export type FrozenFile = Pick<
  FileRecord,
  | 'version'
  | 'sizeBytes'
  | 'mtimeMs'
  | 'segmentSizeBytes'
  | 'segmented'
  | 'linkTarget'
  | 'part'
  | 'attributes'
>;

export type KeptVersion = { readonly file: FrozenFile } & (
  | { readonly counters: readonly number[] }
  | { readonly spaces: readonly string[]; readonly copies: Copies }
);

/** It belongs to these spaces, and to the freezes above the file whose counters lie between these two. */
export interface SegmentNote {
  readonly file: FrozenFile;
  readonly spaces: readonly string[];
  readonly copies: Copies;
  readonly afterFreeze: number;
  readonly beforeFreeze?: number;
}

export interface StoredRecord extends FileRecord {
  /** The record belongs only to freezes with a higher counter. Absent: 0. */
  readonly afterFreeze?: number;
  readonly kept?: readonly KeptVersion[];
  readonly notes?: readonly SegmentNote[];
  readonly freeze?: Freeze;
  readonly counter?: number;
}

const NO_FILE = {
  version: '',
  sizeBytes: 0,
  mtimeMs: 0,
  segmentSizeBytes: 1,
  segmented: true,
  replicaCount: 1,
};

export function keptEntryOf(path: string, kept: readonly KeptVersion[]): StoredRecord {
  return { path, space: JOINT_SPACE, kept, ...NO_FILE };
}

export function notesEntryOf(path: string, notes: readonly SegmentNote[]): StoredRecord {
  return { path, space: SEGMENTS_SPACE, notes, ...NO_FILE };
}

export function noteOf(freeze: Freeze): StoredRecord {
  return { path: String(freeze.counter), space: NOTE_SPACE, freeze, ...NO_FILE };
}

export function counterEntryOf(counter: number): StoredRecord {
  return { path: 'counter', space: NOTE_SPACE, counter, ...NO_FILE };
}

export function isInternal({ space }: FileRecord): boolean {
  return space === JOINT_SPACE || space === NOTE_SPACE || space === SEGMENTS_SPACE;
}

/** Returns the same object if it has that counter. */
export function withCounter(record: StoredRecord, afterFreeze: number | undefined): StoredRecord {
  if (record.afterFreeze === afterFreeze) return record;
  const { afterFreeze: _, ...plain } = record;
  return afterFreeze === undefined ? plain : { afterFreeze, ...plain };
}

/** A counter means nothing to another peer. */
export function withoutCounter(record: StoredRecord): FileRecord {
  return withCounter(record, undefined);
}

export function frozenFileOf(record: FrozenFile): FrozenFile {
  const { version, sizeBytes, mtimeMs, segmentSizeBytes, segmented } = record;
  const { linkTarget, part, attributes } = record;
  return {
    version,
    sizeBytes,
    mtimeMs,
    segmentSizeBytes,
    segmented,
    ...(attributes && { attributes }),
    ...(linkTarget !== undefined && { linkTarget }),
    ...(part !== undefined && { part }),
  };
}

/** Whether a snapshot shows the same for both. */
export function isSameFile(a: FileRecord, b: FileRecord): boolean {
  return (
    isSameContent(a, b) &&
    a.mtimeMs === b.mtimeMs &&
    a.linkTarget === b.linkTarget &&
    a.part === b.part &&
    isCorrupt(a) === isCorrupt(b) &&
    JSON.stringify(a.attributes) === JSON.stringify(b.attributes)
  );
}
