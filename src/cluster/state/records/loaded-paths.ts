/**
 * What is loaded. Each run of a load leaves a record of its paths when it ends. The record outlives the job:
 * it stays until the same load succeeds again or its paths are freed (`apply/apply-loaded.ts`). Whoever
 * wants to know what is loaded asks here, and asks the list of jobs only what runs.
 *
 * A snapshot has a record of its own (`snapshot-record.ts`). Files that an earlier release has loaded have
 * none if their job was gone before the upgrade, so a missing record is never a reason not to serve a file.
 */
import type { JobId, PeerId } from '../../../base/ids.ts';
import type { Copies } from '../../../base/model/copies.ts';
import { RootSearch, RootSet } from '../root-set.ts';
import type { ListedAt } from './changes.ts';
import type { FreeRecord } from './frees.ts';
import { filtersOf, isWithin, reachOf } from './guests.ts';
import {
  isActiveState,
  type JobRecord,
  type LastingFilters,
  type LeftOutFile,
  type RecordedState,
} from './job-record.ts';
import { isOnRing, type Member } from './member.ts';

export interface PathRecord extends Copies {
  /** An empty text stands for all mounts. */
  readonly paths: readonly string[];
  /** The files lie somewhere within the paths: an index file has named them, or records were merged. */
  readonly isScattered?: true;
  readonly jobId: JobId;
  readonly state: RecordedState;
  /** The principal. */
  readonly owner?: string;
  /** Absent if paths and filters do not say which files the load takes. */
  readonly filters?: LastingFilters;
  readonly metadataOnly?: true;
  /** Change number of the last pass; 0 if it had none. */
  readonly number: number;
  /** Of the files that the run has listed and not left out. */
  readonly fileCount: number;
  readonly bytes: number;
  /** See `JobCheckpoint.commits`. */
  readonly commits?: Readonly<Record<string, string>>;
  /** Present if the run has SUCCEEDED, and `fileCount` is of exactly these paths. */
  readonly proof?: LoadProof;
}

export interface LoadProof extends ListedAt {
  /** The other files that the store had, in its order. Absent: too many, or unknown. */
  readonly leftOut?: readonly LeftOutFile[];
  /** Later loads of overlapping paths have added at most so many names. Scattered loads do not count. */
  readonly addedCount: number;
  /** Later loads have removed at most so many of the files, because the store had deleted them. */
  readonly removedCount: number;
  /** Number of the newest free that may have taken some of the files; 0 if there was none. */
  readonly lastFree: number;
  /** The ring of the verdict. All its members have lower Raft numbers than `nextRaftId`. */
  readonly ring: { readonly epoch: number; readonly size: number; readonly nextRaftId: number };
}

export type ProvedRecord = PathRecord & { readonly proof: LoadProof };

/** The part of the cluster state that this module looks at. */
export interface LoadedState {
  readonly loadedPaths?: readonly PathRecord[];
  readonly jobs: ReadonlyMap<JobId, JobRecord>;
  readonly frees: readonly FreeRecord[];
  readonly members: ReadonlyMap<PeerId, Member>;
  readonly nextRaftId: number;
}

const derived = new WeakMap<
  LoadedState['jobs'],
  Pick<LoadedState, 'frees'> & { readonly records: readonly PathRecord[] }
>();

/** In the order in which their runs ended. Before `LOADS_FORMAT` the listed jobs stand in for them. */
export function loadedPathsOf(state: LoadedState): readonly PathRecord[] {
  if (state.loadedPaths) return state.loadedPaths;
  const { jobs, frees } = state;
  let known = derived.get(jobs);
  if (known?.frees !== frees) derived.set(jobs, (known = { frees, records: recordsOfJobs(state) }));
  return known.records;
}

/** The records with a path at, above or below this one. */
export function recordsAround(state: LoadedState, path: string): PathRecord[] {
  return loadedPathsOf(state).filter(({ paths }) => touches(paths, path));
}

/** The newest load that has listed all of the path and has SUCCEEDED. */
export function provedLoadOf(state: LoadedState, path: string): ProvedRecord | undefined {
  return loadedPathsOf(state).findLast(
    (record): record is ProvedRecord => isProved(record) && RootSet.of(record.paths).covers(path),
  );
}

export function isProved(record: PathRecord): record is ProvedRecord {
  return record.proof !== undefined;
}

/** A load around the path that runs, or that has stopped or failed and was not made good by a later one. */
export function unfinishedLoadOf(
  state: LoadedState,
  path: string,
): Pick<PathRecord, 'jobId' | 'state'> | undefined {
  const job = activeJobsAround(state, path).findLast(({ spec }) => spec.index === undefined);
  if (job) return { jobId: job.id, state: job.state };
  const records = recordsAround(state, path).filter(({ isScattered }) => !isScattered);
  const newest = records.findLast(
    (record) => record.state !== 'SUCCEEDED' || RootSet.of(record.paths).covers(path),
  );
  return newest?.state === 'SUCCEEDED' ? undefined : newest;
}

export function activeJobsAround({ jobs }: LoadedState, path: string): JobRecord[] {
  return [...jobs.values()].filter(
    ({ state, spec }) => isActiveState(state) && touches(reachOf(spec), path),
  );
}

/** Whether one of the roots is at, above or below the path. */
export function touches(roots: readonly string[], path: string): boolean {
  return roots.some((root) => isWithin(root, path) || isWithin(path, root));
}

/** The state does not say whether a free came before or after a job, so each free counts as later. */
export function recordsOfJobs(state: LoadedState): readonly PathRecord[] {
  return [...state.jobs.values()]
    .filter((job) => !isActiveState(job.state))
    .sort((a, b) => (a.endedAtMs ?? 0) - (b.endedAtMs ?? 0))
    .reduce<readonly PathRecord[]>((records, job) => withEndedRun(records, job, state), [])
    .map((record) => {
      const { proof, paths } = record;
      const free = proof && state.frees.findLast(({ path }) => touches(paths, path));
      return free ? { ...record, proof: { ...proof, lastFree: free.number } } : record;
    });
}

export function withEndedRun(
  records: readonly PathRecord[],
  job: JobRecord,
  state: LoadedState,
): readonly PathRecord[] {
  if (job.spec.snapshot) return records;
  const added = recordOf(job);
  const hasSucceeded = job.state === 'SUCCEEDED';
  const { loadedFiles = 0, removedFiles = 0 } = job.checkpoint?.counters ?? {};
  const newCount = added.isScattered ? 0 : hasSucceeded ? loadedFiles : added.fileCount;
  const search = new RootSearch(added.paths);
  const next: PathRecord[] = [];
  let last: PathRecord | undefined;
  for (const record of records) {
    const { proof, paths } = record;
    if (added.paths[0] !== '' && !search.overlaps(paths)) next.push(record);
    else if (replaces(added, record)) last = proof ? record : last;
    else if (!proof || newCount + removedFiles === 0) next.push(record);
    else {
      const addedCount = proof.addedCount + newCount;
      const removedCount = proof.removedCount + removedFiles;
      next.push({ ...record, proof: { ...proof, addedCount, removedCount } });
    }
  }
  const hasProof = hasSucceeded && !added.isScattered;
  return [...next, hasProof ? { ...added, proof: proofOf(job, last, state) } : added];
}

/** A run that did not succeed leaves the last proof of its load in place. */
function replaces(added: PathRecord, old: PathRecord): boolean {
  if (old.state === 'SUCCEEDED' && added.state !== 'SUCCEEDED') return false;
  const textOf = (record: PathRecord): string => {
    const { paths, isScattered, filters, metadataOnly, on, replicaCount, owner } = record;
    // Without filters the two may have taken different files, whose copies stay as they are.
    const copies = filters ? [] : [replicaCount, owner];
    return JSON.stringify([paths, isScattered, filters, metadataOnly, on, copies]);
  };
  return added.paths[0] === old.paths[0] && textOf(added) === textOf(old);
}

function recordOf({ id, state, spec, numbers, checkpoint }: JobRecord): PathRecord {
  const { listedFiles = 0, filteredFiles = 0, listedBytes = 0 } = checkpoint?.counters ?? {};
  const { replicaCount, on, owner } = spec;
  const filters = filtersOf(spec);
  return {
    paths: reachOf(spec),
    ...(spec.index !== undefined && { isScattered: true }),
    jobId: id,
    state,
    ...(owner !== undefined && { owner }),
    ...(filters && { filters }),
    ...(spec.metadataOnly === true && { metadataOnly: true }),
    replicaCount,
    ...(on && { on }),
    number: numbers?.last ?? 0,
    fileCount: listedFiles - filteredFiles,
    bytes: listedBytes,
    ...(checkpoint?.commits && { commits: checkpoint.commits }),
  };
}

/** @param last the record of the same load before this run */
function proofOf(
  { numbers, createdAtMs, checkpoint }: JobRecord,
  last: PathRecord | undefined,
  { members, nextRaftId }: LoadedState,
): LoadProof {
  const { counters = {}, expected = {}, epoch = 0, hasInherited } = checkpoint ?? {};
  const leftOut = (counters['filteredFiles'] ?? 0) === 0 ? [] : checkpoint?.leftOut;
  const owners = [...members.values()].filter(isOnRing).map(({ id }) => id);
  return {
    // What a pass inherits was compared with the store before its job began, but after the last job.
    afterChange: (hasInherited ? last?.number : numbers?.first) ?? 0,
    submittedMs: createdAtMs,
    ...(leftOut && { leftOut }),
    addedCount: 0,
    removedCount: 0,
    lastFree: 0,
    ring: { epoch, size: new Set([...owners, ...Object.keys(expected)]).size, nextRaftId },
  };
}
