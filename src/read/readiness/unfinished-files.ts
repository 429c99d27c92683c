/**
 * Finds the files that make a path a mixture of two loads: a load that runs, or has stopped or failed, has
 * brought their version, and no load that has succeeded has found it. A load that has changed nothing has
 * no such files.
 */
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { reachOf } from '../../cluster/state/records/guests.ts';
import { isActiveState } from '../../cluster/state/records/job-record.ts';
import {
  recordsAround,
  takesAllFiles,
  touches,
  type PathRecord,
} from '../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../cluster/state/snapshots/snapshot-record.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import type { CompileChoice } from '../../versions/copies/copy-responder.ts';
import type { RecordOrigin } from '../../versions/copies/copy-shelf.ts';
import { firstNumberOf } from '../../versions/record-order.ts';

type Load = Pick<PathRecord, 'jobId' | 'state' | 'paths' | 'number'>;

export interface UnfinishedFile {
  readonly path: string;
  /** Absent: this peer has not heard of the load yet. */
  readonly load?: Load;
}

/** The first one among files at and below the root. */
export function unfinishedAmong(
  state: ClusterState,
  root: string,
  files: readonly FileRecord[],
  compileFilters: CompileChoice,
): UnfinishedFile | undefined {
  const ended = recordsAround(state, root);
  const unfinished = unfinishedAround(state, root);
  const finders = ended
    .filter((load) => unfinished.length > 0 && load.state === 'SUCCEEDED')
    .map((load) => finderOf(load, compileFilters));
  for (const file of files) {
    const { path } = file;
    if (snapshotSetAt(state, path)) continue;
    const load = unfinished.findLast((each) => mayHaveBrought(each, file));
    if (load && !finders.some((hasFound) => hasFound(file))) return { path, load };
    if (firstNumberOf(file) > state.changes.last) return { path };
  }
  return undefined;
}

/** Tells the origins with which {@link unfinishedAmong} may find a file, whatever its path is. */
export function mayBeUnfinished(
  state: ClusterState,
  root: string,
): (origin: RecordOrigin) => boolean {
  const unfinished = unfinishedAround(state, root);
  const foundUpTo = recordsAround(state, root).findLast((load) => isWhole(load, root))?.number ?? 0;
  return ({ loadedBy, loadNumber = 0, firstNumber = loadNumber }) => {
    const mayBeOf = (load: Load): boolean =>
      load.jobId === loadedBy || (!isActiveState(load.state) && firstNumber <= load.number);
    const isFound = foundUpTo > 0 && foundUpTo >= firstNumber;
    return firstNumber > state.changes.last || (!isFound && unfinished.some(mayBeOf));
  };
}

function unfinishedAround(state: ClusterState, root: string): Load[] {
  const ended = recordsAround(state, root);
  const lastWhole = ended.findLastIndex((load) => isWhole(load, root));
  // Loads without numbers are only known by the order of their ends.
  return [
    ...ended.filter(({ number }, at) => number > 0 || at > lastWhole),
    ...withoutRecord(state, root),
  ].filter((load) => load.state !== 'SUCCEEDED');
}

function isWhole(load: PathRecord, root: string): boolean {
  return load.state === 'SUCCEEDED' && takesAllFiles(load) && covers(load, root);
}

/** Active jobs have no record of their paths yet, and those of snapshots never get one. */
function withoutRecord({ jobs }: ClusterState, root: string): Load[] {
  return [...jobs.values()]
    .filter(
      ({ state, spec }) =>
        !spec.from && (isActiveState(state) || spec.snapshot) && touches(reachOf(spec), root),
    )
    .map(({ id, state, spec, numbers }) => ({
      jobId: id,
      state,
      paths: reachOf(spec),
      number: numbers?.last ?? 0,
    }));
}

/** The record of a load that has failed also stands for the failures of the same load before it. */
function mayHaveBrought(load: Load, file: FileRecord): boolean {
  if (load.jobId === file.loadedBy) return true;
  const number = firstNumberOf(file);
  return (
    !isActiveState(load.state) && number > 0 && number <= load.number && covers(load, file.path)
  );
}

/** Tells whether a load that has succeeded has found a file in its present version. */
function finderOf(load: PathRecord, compileFilters: CompileChoice): (file: FileRecord) => boolean {
  const { filters, number } = load;
  const takes = filters
    ? compileFilters(filters)
    : ({ loadNumber = 0 }: FileRecord) => loadNumber >= number;
  return (file) =>
    number > 0 && number >= firstNumberOf(file) && covers(load, file.path) && takes(file);
}

function covers({ paths }: Load, path: string): boolean {
  return paths[0] === '' || RootSet.of(paths).covers(path);
}
