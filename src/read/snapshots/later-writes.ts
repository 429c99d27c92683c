/**
 * What readers need to know of *later writes*: files that a release up to 0.9.0 has written or deleted through a peer
 * after a snapshot was made. A published directory shows them on top of that snapshot. `compat/later-writes` has the
 * rules. This release makes no such writes.
 */
import type { FileRecord, ScanRequest } from '../../cache/file-catalog.ts';
import type { SnapshotRecord } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { UfsObject } from '../../stores/under-store.ts';
import type { LevelRequest } from '../engine/door.ts';
import type { FileReader, FileReaderOptions } from '../engine/file-reader.ts';
import type { LevelScan } from '../engine/records/level-scan.ts';
import { mergeRuns, type Named, type Run } from './runs.ts';

export interface LaterWrites {
  has(snapshot: SnapshotRecord, path: string): boolean | Promise<boolean>;
  /** False: there is none at or below the path. */
  hasAny(snapshot: SnapshotRecord, root: string): boolean;
  /** The next of them at and below a path. */
  list(snapshot: SnapshotRecord, request: ScanRequest): WrittenRun | Promise<WrittenRun>;
  readerOf(options: FileReaderOptions, files: PlainFiles): WrittenReader;
}

export interface WrittenRun extends Run<Named> {
  /** Directories in which any file may be a later write. */
  readonly trees: readonly string[];
}

/** The engine as it is without snapshots. */
export interface PlainFiles extends Pick<FileReader, 'find' | 'listRecords' | 'mayTrustCaches'> {
  fileOf(object: UfsObject): FileRecord;
}

export interface WrittenReader {
  /** Whether the store has confirmed that a later write has deleted the file. */
  isDeleted(path: string): boolean;
  /** For one listing. */
  listing(request: Pick<LevelRequest, 'isLoadedOnly' | 'needsStore'>): WrittenListing;
}

export interface WrittenListing {
  /** The files that `listNames` gives of the snapshot, with the later writes on top. */
  over(
    snapshot: SnapshotRecord,
    listNames: (request: LevelScan) => Promise<Run<FileRecord>>,
    request: LevelScan,
  ): Promise<Run<FileRecord>>;
  /** The later writes at or below a path that this listing has met. If they are many, that path. */
  metAt(root: string): string[];
}

export const NO_LATER_WRITES: LaterWrites = {
  has: () => false,
  hasAny: () => false,
  list: () => ({ items: [], trees: [] }),
  readerOf: () => ({
    isDeleted: () => false,
    listing: () => ({
      over: async (_, listNames, request) => mergeRuns([await listNames(request)], request.limit),
      metAt: () => [],
    }),
  }),
};
