/**
 * The *holding* that cluster formats 10 and 11 have in the record of each load: what 0.8.0 knows of the names at its
 * paths. This release reads none. `old-holdings.ts` says why it keeps them up to date.
 */
import type { JobId, PeerId } from '../base/ids.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { changesAfter } from '../cluster/state/records/change-search.ts';
import { isWrittenAfter, type ChangeLog } from '../cluster/state/records/changes.ts';
import {
  isProved,
  mayHaveLost,
  touches,
  type PathRecord,
  type ProvedRecord,
} from '../cluster/state/records/loaded-paths.ts';
import { hasCatalogue } from '../cluster/state/records/member.ts';
import { setsAround } from '../cluster/state/snapshots/snapshot-record.ts';
import { RootSet } from '../cluster/state/root-set.ts';

export type HeldRecord = PathRecord & { readonly held?: Holding };

export interface Holding {
  /** Of all loaded files at the paths, whichever load has brought them. */
  readonly count?: NameCount;
  /** Number of the newest pass or free at the paths. */
  readonly changedAt: number;
  /** Each name is in at least so many catalogues, witnesses aside. */
  readonly copyCount: number;
  /** The witnesses have had all records since the last run here. Absent: nobody knows, as for earlier releases. */
  readonly isWitnessed?: boolean;
  /** Present if only runs have ended that. The witnesses have the records of all passes before this one. */
  readonly unwitnessedFrom?: number;
  /** The members that have gone with their catalogues since the last finished repair. */
  readonly gone: readonly PeerId[];
  /** What earlier ones have left open. */
  readonly loss?: NameLoss;
  /** Where a load has listed all names since the last member went. */
  readonly renewed: readonly string[];
  readonly givenUp: readonly GivenUpFile[];
  /** Repairs of catalogues are taken into account up to this `lostUpTo`. */
  readonly repairedUpTo?: number;
}

/** A file whose readers have switched to the store's version. */
interface GivenUpFile {
  /** A final slash stands for many files in a directory. */
  readonly path: string;
  /** Of the change that has switched them. */
  readonly number: number;
}

interface NameCount {
  readonly fileCount: number;
  /** It has all changes up to this number. */
  readonly afterChange: number;
}

interface NameLoss {
  /** The members whose catalogues had the names. */
  readonly of: readonly PeerId[];
  /** The count has shown so many to be lost. */
  readonly fileCount?: number;
  /** Their witnesses may lack some names, or have outdated versions. */
  readonly isUnproved?: true;
  /** Present if only the passes from this one on have left such gaps. */
  readonly unwitnessedFrom?: number;
}

/** What the leader has found for one load. */
export interface Recount {
  readonly jobId: JobId;
  /** Absent unless all names are there. */
  readonly fileCount?: number;
  readonly loss?: NameLoss;
}

/** Stands for a member that the state lists no longer. */
const FORGOTTEN = '' as PeerId;

/** A record from before cluster format 10 has none, and neither has a merged one. It follows from the rest then. */
export function holdingOf(record: HeldRecord, state: ClusterState): Holding {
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

function goneSinceRun(record: PathRecord, state: ClusterState): PeerId[] {
  if (isProved(record) ? !mayHaveLost(record, state) : isOfThisRing(record.jobId, state)) return [];
  const members = [...state.members.values()];
  const { size = state.nextRaftId - 1, nextRaftId = state.nextRaftId } = record.proof?.ring ?? {};
  const stayedCount = members.filter((it) => hasCatalogue(it) && it.raftId < nextRaftId).length;
  const gone = members.filter((it) => it.state === 'down' || it.state === 'left');
  const ids = gone.map(({ id }) => id);
  while (ids.length < size - stayedCount) ids.push(FORGOTTEN);
  return ids;
}

function isOfThisRing(jobId: JobId, { jobs, epoch }: ClusterState): boolean {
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

/** Whether a path of one list is at or below a path of the other. An empty text stands for all mounts. */
export function overlap(one: readonly string[], other: readonly string[]): boolean {
  return one[0] === '' || other[0] === '' || RootSet.of(one).overlaps(RootSet.of(other));
}
