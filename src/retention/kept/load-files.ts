/** Which records belong to a load that has ended, although later loads have added and replaced some. Pure. */
import { DigestSum, recordDigestText } from '../../cache/digest.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  isProved,
  loadedPathsOf,
  mayHaveLost,
  type PathRecord,
  touches,
} from '../../cluster/state/records/loaded-paths.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import type { CompileFilters } from '../../versions/loads/mark-table.ts';
import { firstNumberOf } from '../../versions/record-order.ts';

interface Filtering {
  readonly compileFilters: CompileFilters;
}

/** Of records, each counted once. */
export interface FileSum {
  readonly fileCount: number;
  readonly digest: string;
}

/** Whether the paths and filters of the load have a file. */
export function takerOf(
  { compileFilters }: Filtering,
  { paths, filters = {} }: PathRecord,
): ReturnType<CompileFilters> {
  const accepts = compileFilters(filters);
  return (file) => (paths[0] === '' || RootSet.of(paths).covers(file.path)) && accepts(file);
}

/** Whether the load has brought the bytes of every file that its paths and filters take. */
export function isComplete({ filters, state }: PathRecord): boolean {
  return filters !== undefined && state === 'SUCCEEDED';
}

/**
 * Whether a complete load has surely had this version. Later loads make new records in place of those of a lost
 * member, so after a loss the time of the file tells, unless a free may have taken it.
 */
export function takenBy(state: ClusterState, load: PathRecord): (record: FileRecord) => boolean {
  if (!isComplete(load)) return () => false;
  const hasLoss = isProved(load) && load.proof.lastFree === 0 && mayHaveLost(load, state);
  const beganMs = hasLoss ? load.proof.submittedMs : -Infinity;
  return (record) => firstNumberOf(record) <= load.number || record.mtimeMs < beganMs;
}

/** False for a file that only a load of metadata may have brought. */
export function bytesWantedBy(
  options: Filtering,
  state: ClusterState,
  load: PathRecord,
  root: string,
): (record: FileRecord) => boolean {
  const ofMetadata = loadedPathsOf(state)
    .filter(({ metadataOnly, paths }) => metadataOnly && touches(paths, root))
    // The load has asked for the bytes of all that earlier ones have brought.
    .filter(({ number }) => !isComplete(load) || number >= load.number)
    .map((other) => takerOf(options, other));
  const isOfItsPass = (record: FileRecord): boolean =>
    load.number > 0 && [record.loadNumber, firstNumberOf(record)].includes(load.number);
  const wasTaken = isComplete(load) ? takenBy(state, load) : isOfItsPass;
  return (record) => wasTaken(record) || !ofMetadata.some((takes) => takes(record));
}

/** For a record that does not show the load's number: a later load may have changed that, or it never had one. */
export function mayHaveTaken(load: PathRecord, { loadNumber = 0 }: FileRecord): boolean {
  return load.wasSnapshot === true || loadNumber > load.number;
}

/** Whether the version has come after the load. */
export function laterThan(state: ClusterState, load: PathRecord): (record: FileRecord) => boolean {
  const wasTaken = takenBy(state, load);
  return (record) => firstNumberOf(record) > load.number && !wasTaken(record);
}

export function fileSumOf(records: readonly FileRecord[]): FileSum {
  const sum = new DigestSum();
  for (const record of records) sum.add(recordDigestText(record));
  return { fileCount: records.length, digest: String(sum) };
}

export function withFileSum(one: FileSum, other: FileSum | undefined): FileSum {
  const sum = new DigestSum(other?.digest);
  sum.add(one.digest);
  return { fileCount: one.fileCount + (other?.fileCount ?? 0), digest: String(sum) };
}

/**
 * Whether later loads have only added files. Undefined if nobody can tell: the files of other loads look like those of
 * one that has not chosen by paths and filters.
 * @param found of the records that the load would take, and that are not later than it
 */
export function hasItsFiles(load: PathRecord, found: FileSum): boolean | undefined {
  if (found.digest === load.proof?.files?.digest) return true;
  return isComplete(load) || found.fileCount < load.fileCount ? false : undefined;
}
