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

/** A count and a sum of digests, in which each file counts once. */
export interface FileSum {
  readonly fileCount: number;
  readonly digest: string;
}

/** Makes a test for whether the paths and filters of the load accept a file. */
export function takerOf(
  { compileFilters }: Filtering,
  { paths, filters = {} }: PathRecord,
): ReturnType<CompileFilters> {
  const accepts = compileFilters(filters);
  return (file) => (paths[0] === '' || RootSet.of(paths).covers(file.path)) && accepts(file);
}

/** Whether the load has succeeded, and its paths and filters say exactly which files it has taken. */
export function isComplete({ filters, state }: PathRecord): boolean {
  return filters !== undefined && state === 'SUCCEEDED';
}

/**
 * Makes a test for whether a complete load has surely loaded the version of a record. Normally the record's
 * first number tells. After a member was lost, later loads replace its records with new ones that have higher
 * numbers. A file then also counts if it is older than the load, unless a free may have removed it.
 */
export function takenBy(state: ClusterState, load: PathRecord): (record: FileRecord) => boolean {
  if (!isComplete(load)) return () => false;
  const hasLoss = isProved(load) && load.proof.lastFree === 0 && mayHaveLost(load, state);
  const beganMs = hasLoss ? load.proof.submittedMs : -Infinity;
  return (record) => firstNumberOf(record) <= load.number || record.mtimeMs < beganMs;
}

/**
 * Makes a test for whether a file's bytes belong in the caches. It is false if a load with `--metadata-only`
 * may be the only one that has brought the file.
 */
export function bytesWantedBy(
  options: Filtering,
  state: ClusterState,
  load: PathRecord,
  root: string,
): (record: FileRecord) => boolean {
  const ofMetadata = loadedPathsOf(state)
    .filter(({ metadataOnly, paths }) => metadataOnly && touches(paths, root))
    // A complete load has asked for the bytes of all files that earlier loads of metadata have brought.
    .filter(({ number }) => !isComplete(load) || number >= load.number)
    .map((other) => takerOf(options, other));
  const isOfItsPass = (record: FileRecord): boolean =>
    load.number > 0 && [record.loadNumber, firstNumberOf(record)].includes(load.number);
  const wasTaken = isComplete(load) ? takenBy(state, load) : isOfItsPass;
  return (record) => wasTaken(record) || !ofMetadata.some((takes) => takes(record));
}

/**
 * Whether the load may have taken a record that does not have the load's number. A later load may have
 * replaced that number, and the loads of removed snapshots never gave one.
 */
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
 * Whether the load still has all its files, so that later loads have only added some. Undefined if nobody can
 * tell, because the load has not chosen its files by paths and filters, and those of other loads look the
 * same.
 * @param found the sum of the records that the load's paths and filters accept, and that are not later than
 *   the load
 */
export function hasItsFiles(load: PathRecord, found: FileSum): boolean | undefined {
  if (found.digest === load.proof?.files?.digest) return true;
  return isComplete(load) || found.fileCount < load.fileCount ? false : undefined;
}
