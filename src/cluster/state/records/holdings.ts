/**
 * What the cluster knows of the names at the paths of a load that has SUCCEEDED.
 *
 * The records in the catalogues say what a path holds. A name leaves them only by a change in the log, or with every
 * catalogue that had it. So a *holding* notes which catalogues have gone, and has a count only to tell whether they
 * have taken names along. Any load, snapshot, write or free at the paths outdates that count, and the leader makes a
 * new one when they rest. `apply/apply-holdings.ts` has all changes of a holding, and `retention/kept/name-verdict.ts`
 * says what follows from it.
 */
import type { JobId, PeerId } from '../../../base/ids.ts';
import { RootSet } from '../root-set.ts';
import { isMarked, isOfFiles, isWrittenAfter, type ChangeLog } from './changes.ts';
import { isWithin, reachOf } from './guests.ts';
import type { GivenUpFile, Holding, NameCount } from './holding-record.ts';
import { activeJobsIn } from './job-record.ts';
import {
  isProved,
  mayHaveLost,
  touches,
  type LoadedState,
  type PathRecord,
  type ProvedRecord,
} from './loaded-paths.ts';
import { isOnRing, type Member } from './member.ts';
import { setsAround, type SnapshotState } from './snapshot-record.ts';
import { changesAfter, lastChangeWithin, marksAround } from './change-search.ts';

export interface HoldingState extends LoadedState, SnapshotState {
  readonly epoch: number;
  readonly changes: ChangeLog;
}

/** Stands for a member that the state lists no longer. */
const FORGOTTEN = '' as PeerId;

/** One that drains has no place on the ring, and still has its records. */
export function hasCatalogue(member: Member | undefined): boolean {
  return member !== undefined && (isOnRing(member) || member.state === 'draining');
}

/** A record from before cluster format 10 has none, and neither has a merged one. It follows from the rest then. */
export function holdingOf(record: PathRecord, state: HoldingState): Holding {
  if (record.held) return record.held;
  const { paths, proof, number } = record;
  const isAsLoaded =
    isProved(record) &&
    record.proof.lastFree + record.proof.addedCount + record.proof.removedCount === 0 &&
    paths.every((path) => setsAround(state, path).length === 0);
  const count = isAsLoaded && countOfVerdict(record, state.changes);
  const losses = givenUpAfter(state.changes, number);
  return {
    ...(count && { count }),
    changedAt: number,
    copyCount: proof?.replicaMinCount ?? 1,
    gone: goneSinceRun(record, state),
    renewed: [],
    givenUp: losses.filter(({ path }) => touches(paths, path)).slice(0, 1),
  };
}

/** Those that the log still has. */
export function givenUpAfter(log: ChangeLog, after: number): GivenUpFile[] {
  return changesAfter(log, after).flatMap(({ isLoss, path, number }) =>
    isLoss ? { path, number } : [],
  );
}

/** The members that may have taken names of the load along. */
export function missedBy(record: PathRecord, state: HoldingState): readonly PeerId[] {
  const { held } = record;
  return held ? [...held.gone, ...(held.loss?.of ?? [])] : goneSinceRun(record, state);
}

function goneSinceRun(record: PathRecord, state: HoldingState): PeerId[] {
  if (isProved(record) ? !mayHaveLost(record, state) : isOfThisRing(record.jobId, state)) return [];
  const members = [...state.members.values()];
  const { size = state.nextRaftId - 1, nextRaftId = state.nextRaftId } = record.proof?.ring ?? {};
  const stayedCount = members.filter((it) => hasCatalogue(it) && it.raftId < nextRaftId).length;
  const gone = members.filter((it) => it.state === 'down' || it.state === 'left');
  const ids = gone.map(({ id }) => id);
  while (ids.length < size - stayedCount) ids.push(FORGOTTEN);
  return ids;
}

function isOfThisRing(jobId: JobId, { jobs, epoch }: HoldingState): boolean {
  return jobs.get(jobId)?.checkpoint?.epoch === epoch;
}

/** The files of the load, unless one may have been written or given up since it listed them. */
export function countOfVerdict(
  { paths, proof, number, fileCount }: ProvedRecord,
  { recent, marks, last }: ChangeLog,
): NameCount | undefined {
  const roots = RootSet.of(paths);
  const isChanged =
    recent.some(
      (it) =>
        (isWrittenAfter(it, proof) || (it.isLoss && it.number > number)) && roots.covers(it.path),
    ) || marks.some((mark) => isWrittenAfter(mark, proof) && touches(paths, mark.path));
  return isChanged ? undefined : { fileCount, afterChange: last };
}

/** Undefined if it is outdated. Writes do not alter the holding, because each would have to look at all loads. */
export function currentCountOf(
  { paths }: PathRecord,
  { count }: Holding,
  state: HoldingState,
): number | undefined {
  const holds = count && lastChangeAt(state.changes, paths) <= count.afterChange;
  return holds && !isBeingLoaded(state, paths) ? count.fileCount : undefined;
}

/** Whether an active job may have changed records at the paths. */
export function isBeingLoaded({ jobs }: LoadedState, paths: readonly string[]): boolean {
  return activeJobsIn(jobs).some(({ numbers, spec }) => numbers && overlap(reachOf(spec), paths));
}

/** Whether a path of one list is at or below a path of the other. An empty text stands for all mounts. */
export function overlap(one: readonly string[], other: readonly string[]): boolean {
  return one[0] === '' || other[0] === '' || RootSet.of(one).overlaps(RootSet.of(other));
}

/** The leader asks for all loads whenever one ends, which adds nothing to the log. */
const lastChanges = new WeakMap<
  ChangeLog['recent'],
  { readonly marks: ChangeLog['marks']; readonly byPaths: WeakMap<readonly string[], number> }
>();

/** Number of the newest change that may have been of a file at the paths; 0 if there is none. */
export function lastChangeAt(log: ChangeLog, paths: readonly string[]): number {
  let known = lastChanges.get(log.recent);
  if (known?.marks !== log.marks)
    lastChanges.set(log.recent, (known = { marks: log.marks, byPaths: new WeakMap() }));
  return known.byPaths.getOrInsertComputed(paths, () => searchLastChange(log, paths));
}

function searchLastChange(log: ChangeLog, paths: readonly string[]): number {
  let last = lastChangeWithin(log, paths, isOfFiles)?.number ?? 0;
  for (const path of paths)
    for (const mark of marksAround(log, [path]))
      if (isWithin(path, mark.path) || isMarked(mark, path)) last = Math.max(last, mark.number);
  return last;
}
