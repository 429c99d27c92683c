/**
 * What is loaded. Each run of a load leaves a record of its paths when it ends. The record outlives the job:
 * it stays until the same load succeeds again or its paths are freed (`apply/apply-loaded.ts`). Whoever
 * wants to know what is loaded asks here, and asks the list of jobs only what runs.
 *
 * A snapshot has a record of its own (`snapshot-record.ts`). Files that an earlier release has loaded have
 * none if their job was gone before the upgrade, so a missing record is never a reason not to serve a file.
 */
import { groupBy } from '../../../base/collections/group-by.ts';
import type { JobId, PeerId } from '../../../base/ids.ts';
import type { Copies } from '../../../base/model/copies.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { TEAMS_FORMAT } from '../cluster-format.ts';
import { RootSearch, RootSet } from '../root-set.ts';
import { pathsUpwards } from '../rule-book.ts';
import type { ListedAt } from './changes.ts';
import { keepReason, type FreeRecord } from './frees.ts';
import {
  commonDirectoryOf,
  distinctSelections,
  filtersOf,
  isWithin,
  reachOf,
  selectionAt,
  type GuestState,
  type Selection,
} from './guests.ts';
import {
  activeJobsIn,
  isActiveState,
  leftOutBy,
  type JobRecord,
  type LeftOutFile,
  type RecordedState,
} from './job-record.ts';
import { isOnRing, type Member } from './member.ts';
import type { SnapshotState } from '../snapshots/snapshot-record.ts';
import type { LastingFilters } from '../../../base/model/load-filters.ts';
import { KEPT_PATHS_FORMAT } from './pin-record.ts';
import { PathIndex } from './path-index.ts';

export interface PathRecord extends Copies {
  /** An empty text stands for all mounts. */
  readonly paths: readonly string[];
  /** The files lie somewhere within the paths: an index file has named them, or records were merged. */
  readonly isScattered?: true;
  /** The path of that index file. */
  readonly index?: string;
  readonly jobId: JobId;
  readonly state: RecordedState;
  /** The principal. */
  readonly owner?: string;
  /** Absent if paths and filters do not say which files the load takes. */
  readonly filters?: LastingFilters;
  readonly metadataOnly?: true;
  /** The count of copies that later loads inherit. Default: `replicaCount`, or none if the run has FAILED. */
  readonly wantedCount?: number;
  /** Change number of the last pass; 0 if it had none. */
  readonly number: number;
  /** Of the files that the run has listed and not left out. */
  readonly fileCount: number;
  readonly bytes: number;
  /** What a load with `fit` has chosen: see `base/model/part.ts`. */
  readonly part?: number;
  /** See `JobCheckpoint.commits`. */
  readonly commits?: Readonly<Record<string, string>>;
  /** Present if the run has SUCCEEDED, and `fileCount` is of exactly these paths. */
  readonly proof?: LoadProof;
  /** It stands for the loads of a directory whose snapshots were all removed. From cluster format 10 on. */
  readonly wasSnapshot?: true;
  /** The run has ended to spare a cached file, and loads of the missing files take its place. From cluster format 11 on. */
  readonly hasSpared?: true;
}

export interface LoadProof extends ListedAt {
  /** The other files that the store had, by path. Absent: too many, or unknown. */
  readonly leftOut?: readonly LeftOutFile[];
  /** Later loads of overlapping paths have added at most so many names. Scattered loads do not count. */
  readonly addedCount: number;
  /** Later loads have removed at most so many of the files, because the store had deleted them. */
  readonly removedCount: number;
  /** Every file has at least so many copies. The record's `replicaCount` is the most that one may have. */
  readonly replicaMinCount: number;
  /** Number of the newest free that may have taken some of the files; 0 if there was none. */
  readonly lastFree: number;
  /** The sum of the digests of its records, and the end of the run. Only 0.8.0 reads it. */
  readonly files?: { readonly digest: string; readonly atMs: number };
  /** The ring of the verdict. All its members have lower Raft numbers than `nextRaftId`. */
  readonly ring: { readonly epoch: number; readonly size: number; readonly nextRaftId: number };
}

export type ProvedRecord = PathRecord & { readonly proof: LoadProof };

/** The part of the cluster state that this module looks at. */
export interface LoadedState {
  readonly format?: number;
  readonly loadedPaths?: readonly PathRecord[];
  readonly jobs: ReadonlyMap<JobId, JobRecord>;
  readonly frees: readonly FreeRecord[];
  readonly members: ReadonlyMap<PeerId, Member>;
  readonly nextRaftId: number;
}

/** Of the paths of a scattered record. */
const SCATTERED_MAX_COUNT = 8;

/** Comparing hashes is faster than looking up more paths than these. */
const LONG_LIST_COUNT = 64;

/** What the ended jobs were last found to say, by the job that has ended last. */
const derived = new WeakMap<
  JobRecord,
  Pick<LoadedState, 'frees'> & {
    readonly jobs: readonly JobRecord[];
    readonly records: readonly PathRecord[];
  }
>();

const indexes = new WeakMap<readonly PathRecord[], PathIndex>();
const recordedSelections = new WeakMap<readonly PathRecord[], readonly Selection[]>();
const commonRoots = new WeakMap<readonly string[], readonly string[]>();

/** In the order in which their runs ended. Before `LOADS_FORMAT` the listed jobs stand in for them. */
export function loadedPathsOf(state: LoadedState): readonly PathRecord[] {
  if (state.loadedPaths) return state.loadedPaths;
  const [jobs, { frees }] = [endedJobsOf(state), state];
  const [last] = jobs.slice(-1);
  if (!last) return [];
  const known = derived.get(last);
  if (known?.frees === frees && jobs.every((job, at) => job === known.jobs[at]))
    return known.records;
  const records = recordsOfJobs(state);
  for (const job of jobs) derived.delete(job);
  derived.set(last, { jobs, frees, records });
  return records;
}

function endedJobsOf({ jobs }: LoadedState): JobRecord[] {
  return [...jobs.values()]
    .filter((job) => !isActiveState(job.state))
    .sort((a, b) => (a.endedAtMs ?? 0) - (b.endedAtMs ?? 0));
}

/** The records with a path at, above or below this one. */
export function recordsAround(state: LoadedState, path: string): PathRecord[] {
  return recordsAt(state, (index) => index.around(path)).filter(({ paths }) =>
    touches(paths, path),
  );
}

/** The records with a path at or above this one, and perhaps a few more. */
export function recordsThatMayCover(state: LoadedState, path: string): PathRecord[] {
  return recordsAt(state, (index) => index.atOrAbove(path));
}

function recordsAt(
  state: LoadedState,
  find: (index: PathIndex) => readonly number[],
): PathRecord[] {
  const records = loadedPathsOf(state);
  if (records.length === 0) return [];
  let index = indexes.get(records);
  if (!index) {
    indexes.set(records, (index = new PathIndex()));
    for (const [place, { paths }] of records.entries())
      for (const root of fewRootsOf(paths)) index.add(place, root);
  }
  return find(index).map((place) => records[place] as PathRecord);
}

/** A long list counts as a load of its common directory. */
function fewRootsOf(paths: readonly string[]): readonly string[] {
  if (paths.length <= LONG_LIST_COUNT) return paths;
  return commonRoots.getOrInsertComputed(paths, () => [commonDirectoryOf(paths)]);
}

/** The newest load that has listed all of the path and has SUCCEEDED. */
export function provedLoadOf(state: LoadedState, path: string): ProvedRecord | undefined {
  return recordsThatMayCover(state, path).findLast(
    (record): record is ProvedRecord => isProved(record) && RootSet.of(record.paths).covers(path),
  );
}

export function isProved(record: PathRecord): record is ProvedRecord {
  return record.proof !== undefined;
}

/** Whether members have gone since the load, perhaps with files of it. */
export function mayHaveLost(
  { proof: { ring } }: ProvedRecord,
  state: LoadedState & { readonly epoch: number },
): boolean {
  if (ring.epoch === state.epoch) return false;
  const members = [...state.members.values()];
  const stayed = members.filter((member) => isOnRing(member) && member.raftId < ring.nextRaftId);
  return stayed.length < ring.size || members.some((member) => member.state === 'down');
}

export function takesAllFiles({ filters }: PathRecord): boolean {
  return filters !== undefined && Object.keys(filters).length === 0;
}

/** Whether a load that has ended may have left files in the caches. */
export function hasEndedLoads({
  loadedPaths = [],
  snapshots,
  jobs,
}: LoadedState & SnapshotState): boolean {
  if (loadedPaths.length + snapshots.size > 0) return true;
  return [...jobs.values()].some((job) => !isActiveState(job.state));
}

/**
 * Where guests look for files; the newest is the last one. The state lists the newest selections in the
 * order of their submits, and the records have those that the list has dropped or never had.
 */
export function selectionsOf(state: LoadedState & { readonly guests?: GuestState }): Selection[] {
  const { loadedPaths = [] } = state;
  const recorded =
    recordedSelections.get(loadedPaths) ??
    loadedPaths.flatMap(({ paths, on, filters, metadataOnly }) =>
      on && !metadataOnly ? selectionAt(paths, on, filters) : [],
    );
  recordedSelections.set(loadedPaths, recorded);
  return distinctSelections([...recorded, ...(state.guests?.selections ?? [])]);
}

/** Whether the run was to leave all files of its paths loaded. */
export function isForWholePaths({ isScattered, hasSpared }: PathRecord): boolean {
  return !isScattered && !hasSpared;
}

/** A load around the path that runs, or that has stopped or failed and was not made good by a later one. */
export function unfinishedLoadOf(
  state: LoadedState,
  path: string,
): Pick<PathRecord, 'jobId' | 'state'> | undefined {
  const job = activeJobsAround(state, path).findLast(({ spec }) => spec.index === undefined);
  if (job) return { jobId: job.id, state: job.state };
  const records = recordsAround(state, path).filter(isForWholePaths);
  const newest = records.findLast(
    (record) => record.state !== 'SUCCEEDED' || RootSet.of(record.paths).covers(path),
  );
  return newest?.state === 'SUCCEEDED' ? undefined : newest;
}

/** Without imports, which change no record that other readers get. */
export function activeJobsAround({ jobs }: LoadedState, path: string): JobRecord[] {
  return activeJobsIn(jobs).filter(({ spec }) => !spec.from && touches(reachOf(spec), path));
}

/** The number of the newest pass, ended or running, that may cover the file. 0: there is none. */
export function lastPassOver(state: LoadedState, path: string): number {
  const running = activeJobsAround(state, path).map(({ numbers }) => numbers?.last ?? 0);
  return Math.max(0, ...running, ...recordsThatMayCover(state, path).map(({ number }) => number));
}

/** Whether a load, ended or active, has a path at, above or below this one. */
export function isTouchedByLoad(state: LoadedState, path: string): boolean {
  return recordsAround(state, path).length > 0 || activeJobsAround(state, path).length > 0;
}

/** Whether one of the roots is at, above or below the path. */
export function touches(roots: readonly string[], path: string): boolean {
  return roots.some((root) => isWithin(root, path) || isWithin(path, root));
}

/** Which of the files at the root the free takes. */
export function freedShareOf(root: string, free: FreeRecord): 'all' | 'some' | 'none' {
  if (!touches([root], free.path)) return 'none';
  const top = isWithin(root, free.path) ? free.path : root;
  const pins = free.pins.filter(({ path }) => isAtOrBelow(top, path));
  const areFreed = [top, ...pins.map(({ path }) => path)].map((path) => !keepReason(free, path));
  if (!areFreed.includes(true)) return 'none';
  return top === root && !areFreed.includes(false) && !touches(free.inUse, top) ? 'all' : 'some';
}

/** Cuts the paths off at the greatest depth at which few enough are left. */
export function fewPathsAbove(paths: readonly string[]): string[] {
  const all = new Set(paths);
  const chains = [...all]
    .map((path) => pathsUpwards(path))
    .filter((chain) => !chain.slice(1).some((above) => all.has(above)));
  const deepest = all.has('') ? 0 : Math.max(...chains.map(({ length }) => length));
  for (let depth = deepest; depth > 0; depth--) {
    const cut = new Set(chains.flatMap((chain) => chain.at(-depth) ?? chain.slice(0, 1)));
    if (cut.size <= SCATTERED_MAX_COUNT) return [...cut].sort();
  }
  return [''];
}

/**
 * The state does not say whether a free came before or after a job, so each free counts as later. To compare
 * each job with all others would stall the peer, so a job meets only the records at, above and below its paths.
 */
export function recordsOfJobs(state: LoadedState): readonly PathRecord[] {
  const records = new Map<JobId, PathRecord>();
  const jobs = endedJobsOf(state);
  const at = groupBy(jobs, (job) => placesOf(job).roots);
  const below = groupBy(jobs, (job) => placesOf(job).above);
  for (const job of jobs) {
    const { roots, above } = placesOf(job);
    const lists = [
      ...roots.map((root) => below.get(root)),
      ...[...roots, ...above].map((path) => at.get(path)),
    ];
    const met = new Set<PathRecord>();
    for (const list of lists) {
      for (const { id } of list ?? []) {
        const record = records.get(id);
        if (record) met.add(record);
      }
    }
    const next = new Map(withEndedRun([...met], job, state).map((each) => [each.jobId, each]));
    for (const { jobId } of met) if (!next.has(jobId)) records.delete(jobId);
    for (const [jobId, record] of next) records.set(jobId, record);
  }
  const frees = state.frees.map(({ number, path }) => ({ number, search: new RootSearch([path]) }));
  return [...records.values()].map((record) => {
    const { proof, paths } = record;
    const free = proof && frees.findLast(({ search }) => search.overlaps(paths));
    return free ? { ...record, proof: { ...proof, lastFree: free.number } } : record;
  });
}

/** The paths of a job, and those above them. */
function placesOf({ spec }: JobRecord): {
  readonly roots: readonly string[];
  readonly above: readonly string[];
} {
  const roots = fewRootsOf(reachOf(spec));
  return {
    roots,
    above: [...new Set(['', ...roots.flatMap((root) => pathsUpwards(root).slice(1))])],
  };
}

/**
 * @param knowsDataSets the load of a snapshot, which gets no record, changes those of other loads; and a load with
 *   `fit` leaves the proof of a full load in place
 */
export function withEndedRun(
  records: readonly PathRecord[],
  job: JobRecord,
  state: LoadedState,
  knowsDataSets = false,
): readonly PathRecord[] {
  const { snapshot } = job.spec;
  if ((snapshot && !knowsDataSets) || (job.follows && !job.numbers)) return records;
  const added = recordOf(job);
  const hasSucceeded = job.state === 'SUCCEEDED';
  const { loadedFiles = 0, skippedFiles = 0, removedFiles = 0 } = job.checkpoint?.counters ?? {};
  const newCount = added.isScattered ? 0 : hasSucceeded ? loadedFiles : added.fileCount;
  const search = new RootSearch(added.paths);
  const asksLess = (old: PathRecord): boolean =>
    knowsDataSets && isProved(old) && added.part !== undefined && old.part === undefined;
  const replaced = records.filter((it) => !snapshot && replaces(added, it) && !asksLess(it));
  const others = records
    .filter((record) => !replaced.includes(record))
    .map((record) => {
      const { proof, paths } = record;
      if (!proof) return record;
      const replicaMinCount = Math.min(proof.replicaMinCount, added.replicaCount);
      if (newCount + removedFiles === 0 && replicaMinCount === proof.replicaMinCount) return record;
      if (added.paths[0] !== '' && !search.overlaps(paths)) return record;
      const addedCount = proof.addedCount + newCount;
      const removedCount = proof.removedCount + removedFiles;
      return { ...record, proof: { ...proof, addedCount, removedCount, replicaMinCount } };
    });
  if (snapshot) return others.every((record, at) => record === records[at]) ? records : others;
  // A file keeps the copies of earlier loads until it gets a new version.
  const areAllNew = hasSucceeded && added.filters && skippedFiles === 0 && !job.keepsCopies;
  const counts = [added, ...(areAllNew ? [] : replaced)].map(({ replicaCount }) => replicaCount);
  const proof =
    hasSucceeded && !added.isScattered && proofOf(job, added, replaced.find(isProved), state);
  // A run that has listed no repository, as while the hub is away, leaves the files at their commits.
  const commits = added.commits ?? replaced.findLast((record) => record.commits)?.commits;
  return [
    ...others,
    {
      ...added,
      ...(commits && { commits }),
      replicaCount: Math.max(...counts),
      ...(proof && { proof }),
    },
  ];
}

/** A run that did not succeed leaves the last proof of its load in place. */
function replaces(added: PathRecord, old: PathRecord): boolean {
  if (old.state === 'SUCCEEDED' && added.state !== 'SUCCEEDED') return false;
  if (added.index !== old.index) return false;
  // A stopped run has not told where the lines of its index file lie.
  const isResumed = added.index !== undefined && added.jobId === old.jobId;
  const textOf = ({ paths, isScattered, filters, metadataOnly, on }: PathRecord): string =>
    JSON.stringify([isResumed || paths, isScattered, filters, metadataOnly, on]);
  return (isResumed || added.paths[0] === old.paths[0]) && textOf(added) === textOf(old);
}

export function recordOf({
  id,
  state,
  spec,
  numbers,
  checkpoint,
  wantedCount,
  failure,
}: JobRecord): PathRecord {
  const { listedFiles = 0, listedBytes = 0 } = checkpoint?.counters ?? {};
  const { replicaCount, on, owner } = spec;
  const filters = filtersOf(spec);
  return {
    paths: checkpoint?.indexWithin ?? reachOf(spec),
    ...(spec.index !== undefined && { isScattered: true, index: spec.path }),
    jobId: id,
    state,
    ...(spec.sparesCached && failure?.code === 'pending' && { hasSpared: true }),
    ...(owner !== undefined && { owner }),
    ...(filters && { filters }),
    ...(spec.metadataOnly === true && { metadataOnly: true }),
    replicaCount,
    ...(wantedCount !== undefined && { wantedCount }),
    ...(on && { on }),
    number: numbers?.last ?? 0,
    fileCount: listedFiles - leftOutBy(checkpoint).count,
    bytes: listedBytes,
    ...(checkpoint?.fit && { part: checkpoint.fit.part }),
    ...(checkpoint?.commits && { commits: checkpoint.commits }),
  };
}

/** @param last the record of the same load before this run */
function proofOf(
  { run, numbers, createdAtMs, endedAtMs: atMs = 0, checkpoint }: JobRecord,
  record: PathRecord,
  last: PathRecord | undefined,
  { members, nextRaftId, format = 0 }: LoadedState,
): LoadProof {
  const { expected = {}, epoch = 0, hasInherited } = checkpoint ?? {};
  const leftOut = leftOutBy(checkpoint).files;
  const digest = format >= KEPT_PATHS_FORMAT && format < TEAMS_FORMAT && checkpoint?.recordDigest;
  // Inherited files, and those that a stopped run has left out, were listed before this run began.
  const isListedEarlier = hasInherited ?? (run > 1 && !takesAllFiles(record));
  const owners = [...members.values()].filter(isOnRing).map(({ id }) => id);
  return {
    afterChange: (isListedEarlier ? last?.number : numbers?.first) ?? 0,
    submittedMs: createdAtMs,
    ...(leftOut && { leftOut }),
    ...(digest && { files: { digest, atMs } }),
    addedCount: 0,
    removedCount: 0,
    replicaMinCount: record.replicaCount,
    lastFree: 0,
    ring: { epoch, size: new Set([...owners, ...Object.keys(expected)]).size, nextRaftId },
  };
}
