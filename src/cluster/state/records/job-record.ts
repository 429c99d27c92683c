/**
 * A load job in the cluster state: what was asked for, the last checkpoint and the verdict; which loads
 * count as the same job, and how a request names a job.
 */
import { type Copies, copiesOf } from '../../../base/model/copies.ts';
import type { ErrorCode } from '../../../base/errors.ts';
import type { JobId, PeerId, Term } from '../../../base/ids.ts';
import type { LoadFilters } from '../../../base/model/load-filters.ts';

/**
 * What a job has to load. The cluster state only stores it; `src/load/job/spec/spec.ts` defines what it
 * means. This type has the fields that `apply` looks at.
 */
export interface RecordedSpec extends Copies, LoadFilters {
  readonly path: string;
  /** All paths of a load of several; `path` is the first one. */
  readonly paths?: readonly string[];
  /** Present: `path` is an index file, which lists what to load. The state does not hold that list. */
  readonly index?: unknown;
  /** The lines of that file are at or below these paths. Absent: anywhere. */
  readonly indexWithin?: readonly string[];
  readonly alias?: string;
  /** Jobs get their places to run in this order. Default medium. */
  readonly priority?: 'high' | 'medium' | 'low';
  /** Size of the segments that files are cut into; the same for all active jobs of a path. */
  readonly segmentSizeBytes?: number;
  readonly linksWithin?: readonly string[] | undefined;
  /** The request has asked for one copy. Without this, a count of 1 is only the default. */
  readonly hasOneCopy?: true;
  /** False: all segments of a file are placed together. */
  readonly segmented?: boolean;
  /** The load caches the part that has room. */
  readonly fit?: true | number;
  /** The load makes a snapshot of `path`, of which so many are kept. */
  readonly snapshot?: true;
  readonly keepSnapshots?: number;
  /** The snapshot waits for this file, whose name is relative to `path`. */
  readonly when?: string;
  /** The snapshot may lack the files that appear after the start of the load. */
  readonly ignoreNew?: true;
  /** The id or the number of a rejected snapshot, whose files the load may publish. From cluster format 13 on. */
  readonly republish?: string;
  /** The tag of its snapshot: see `snapshots/apply-stage.ts`. This and the next three are from cluster format 13 on. */
  readonly tag?: string;
  /** The tag may come from another snapshot. */
  readonly moveTag?: true;
  /** An admin has asked for that, so the tag may be another principal's. */
  readonly movesAnyTag?: true;
  /** The snapshot does not become the current one. */
  readonly stage?: true;
  /** The load is an import: see `snapshots/apply-import.ts`. From cluster format 11 on. */
  readonly from?: LockSource;
  readonly metadataOnly?: boolean;
  readonly reload?: boolean;
  readonly verify?: boolean;
  readonly partialListing?: boolean;
  readonly bandwidthBps?: number;
  readonly batchSize?: number;
  /** Only in the jobs and schedules of earlier releases. `apply` treats it as they do. */
  readonly evenPinned?: boolean;
  readonly keepDeleted?: boolean;
  /** The load ends before it replaces or removes a fully cached loaded file. From cluster format 11 on. */
  readonly sparesCached?: boolean;
  /** The principal on whose account the job runs. */
  readonly owner?: string;
}

/** The lock file of an import, and what its request may do. */
export interface LockSource {
  /** A path in a store, or the name of a file that was sent. */
  readonly file: string;
  readonly version: string;
  readonly sizeBytes: number;
  /** Decides whether a store gives the versions that it has replaced or deleted. */
  readonly role: 'load' | 'admin';
  /** Its snapshot becomes the current one if the directory has none. */
  readonly mayPublish?: true;
  /** Of the snapshot that it will make. Known only if its principal may keep the same files already. */
  readonly digest?: string;
  /** Names under which its principal holds the snapshot from its first moment. From format 12 on. */
  readonly holders?: readonly string[];
}

/** Whether readers of the path may get the snapshot of this load, at its end or by a promotion. */
export function mayPublish({ snapshot, from }: Pick<RecordedSpec, 'snapshot' | 'from'>): boolean {
  return snapshot === true && (!from || from.mayPublish === true);
}

/** Equal for the imports of one lock file. Empty for any other load. */
export function lockNameOf({ from }: Pick<RecordedSpec, 'from'>): string {
  return from ? `${from.version} ${from.file}` : '';
}

export type RecordedState =
  | 'WAITING'
  | 'RUNNING'
  | 'VERIFYING'
  | 'SUCCEEDED'
  | 'FAILED'
  | 'STOPPED';

/** What one peer did for one job, over all starts of the peer. */
export interface PeerTally {
  /** Start generation that `current` belongs to. */
  readonly generation: number;
  /** Sum of what earlier generations reported. */
  readonly previous: TallyCounts;
  readonly current: TallyCounts;
}

export interface TallyCounts {
  readonly segmentCount: number;
  readonly storedBytes: number;
  readonly ufsBytes: number;
  readonly copiedBytes: number;
  /** A reload has fetched other bytes than the cache had of the same version. */
  readonly hasOtherBytes?: true;
}

/** What a peer must hold of the job's data when the verdict is made. */
export interface ExpectedInventory {
  readonly segmentCount: number;
  readonly bytes: number;
  /** Sum modulo 2^64 of segment digests, 16 hex digits. */
  readonly digest: string;
  /** Count and digest sum of the files' records. Absent: none, or written by a version without them. */
  readonly recordCount?: number;
  readonly recordDigest?: string;
}

/**
 * One copy of all that a job with selected peers has loaded: each of them holds that, and no peer more.
 * Undefined if there is no inventory.
 */
export function wholeCopyAmong<T extends ExpectedInventory>(
  inventories: readonly T[],
): T | undefined {
  const size = ({ segmentCount, recordCount = 0 }: T): number => segmentCount + recordCount;
  return inventories.toSorted((a, b) => size(b) - size(a))[0];
}

export interface RecordedFailure {
  readonly path: string;
  readonly code: ErrorCode;
  readonly message: string;
}

/** Files that the under store does not have any more, and that a load has left in the caches. */
export interface KeptFiles {
  readonly pinned: number;
  /** A filter of the load leaves them out. */
  readonly filtered: number;
  /** The evidence that they were deleted is weak. */
  readonly unsure: number;
  /** One path for each of the three reasons. */
  readonly examples: Readonly<Partial<Record<'pinned' | 'filtered' | 'unsure', string>>>;
  /** Members that did not respond. They remove deleted files when they are back. */
  readonly unreached: readonly PeerId[];
}

/** A file of the store that the filters of a load have left out, with what a listing shows of it. */
export interface LeftOutFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly version: string;
  readonly mtimeMs: number;
  /** As in `UfsObject`. */
  readonly linkTarget?: string;
}

/** The listed entries of which a load makes no record. A file outside the part of `fit` has one. */
export interface LeftOut {
  readonly count: number;
  /** Those that are files in the store's listings, by path. Absent: too many, or unknown. */
  readonly files?: readonly LeftOutFile[];
}

export function leftOutBy(checkpoint: JobCheckpoint | undefined): LeftOut {
  const count = checkpoint?.counters['filteredFiles'] ?? 0;
  return checkpoint?.leftOut ?? { count, ...(count === 0 && { files: [] }) };
}

/** The part that a load with `fit` has chosen. */
export interface Fit {
  /** In ten-thousandths of the segments: see `base/model/part.ts`. */
  readonly part: number;
  /** Of one copy of the part, and of all files, when the part was chosen. */
  readonly bytes: number;
  readonly totalBytes: number;
  /** Of one copy of what stays cached outside the part: it is pinned, or was loaded before. Default 0. */
  readonly extraBytes?: number;
  /** The size that was asked for needs the room of other loaded data. */
  readonly evictsLoaded: boolean;
}

/** Names the owners of all keys: a ring, and the silent peers for which others stand in. */
export interface PassPlacement {
  readonly epoch: number;
  readonly missed?: readonly PeerId[];
  /** Each key has a second owner: see `src/load/job/leader/run/spare-copies.ts`. */
  readonly hasSpares?: true;
}

/** See `src/load/job/leader/catch-up/catch-up.ts`. */
export interface CatchUpCheckpoint {
  /** Path of the last file that it has passed; absent at the start. */
  readonly cursor?: string | undefined;
}

/** What lets a pass go on under other owners: see `src/load/job/leader/run/pass-moves.ts`. */
export interface MovesCheckpoint {
  /** Leases end with their run, so a later run can use only `whole`. */
  readonly run: number;
  /** Under which copies may have been placed, and not moved since. The last one is in force. */
  readonly placements: readonly PassPlacement[];
  /** One copy of all files up to the cursor. Absent: unknown. */
  readonly whole?: ExpectedInventory;
  /** Catch-ups that have begun in this pass because the inventories lacked something. Default 0. */
  readonly catchUpCount?: number;
  /** The catch-up that runs. */
  readonly catchUp?: CatchUpCheckpoint;
}

/** What a new leader needs to continue the job. All files up to `cursor` are settled. */
export interface JobCheckpoint {
  readonly pass: number;
  /** Epoch of the ring under which the peers hold what `expected` says. */
  readonly epoch: number;
  /** Path of the last file up to which every listed file is settled; absent at the start. */
  readonly cursor?: string;
  readonly listingDone: boolean;
  readonly fit?: Fit;
  /** Counters of this pass up to `cursor`, by name; `src/load/job/report/job-status.ts` lists them. */
  readonly counters: Readonly<Record<string, number>>;
  /** Up to `cursor`. Absent if no file was filtered, and in a checkpoint of 0.4.0: see {@link leftOutBy}. */
  readonly leftOut?: LeftOut;
  /** Only with the verdict: a few paths within which all lines of the index file lie. */
  readonly indexWithin?: readonly string[];
  /** Only with the verdict: the sum of the digests of its records, each once. */
  readonly recordDigest?: string;
  /** The commits that the pass has listed at a hub, by the path of the repository. */
  readonly commits?: Readonly<Record<string, string>>;
  /** Final counters of the previous pass, shown while a verification pass counts again. */
  readonly lastPassCounters?: Readonly<Record<string, number>>;
  readonly tallies: Readonly<Record<PeerId, PeerTally>>;
  readonly expected: Readonly<Record<PeerId, ExpectedInventory>>;
  /** Not with the verdict, and not in a checkpoint that 0.3.0 has stored. */
  readonly moves?: MovesCheckpoint;
  /** Owners whose disks were full, so that other peers hold some of their segments. */
  readonly fullPeers?: readonly PeerId[];
  /** The newest failures of this pass, bounded. */
  readonly failures: readonly RecordedFailure[];
  /** Failures of the previous pass, shown with its counters. */
  readonly lastPassFailures?: readonly RecordedFailure[];
  /** Only with the verdict, and only if the load has looked for deleted files. */
  readonly kept?: KeptFiles;
  /** Only with the verdict, and only without `kept`: the members that were away. Read up to format 7. */
  readonly unreached?: readonly PeerId[];
  /** Only with a verdict of 0.5.0: the pass has taken most files over from the last job of its schedule. */
  readonly hasInherited?: true;
  /** Only with the verdict: the index file has paths that were not loaded. */
  readonly listWarning?: string;
  /** Only with the verdict: promises of a load that the protocols of its stores cannot keep. */
  readonly caveats?: readonly string[];
  /** Only with the verdict: the files that `ignoreNew` has left out. Absent: none. */
  readonly newFileCount?: number;
  /** Only with the verdict, and only if the load has selected guests, or guests alone. */
  readonly guests?: GuestTally;
}

/** What became of the guests that a load selected when it began. */
export interface GuestTally {
  readonly count: number;
  /** Those that have all files. The others are incomplete, or have left. */
  readonly completeCount: number;
  readonly incompleteCount: number;
  /** The first of the incomplete ones. */
  readonly incomplete: readonly { readonly address: string; readonly reason: string }[];
  /** Addresses of the first guests that the load waits for. A verdict has none. */
  readonly awaited?: readonly string[];
  /** The load selects no member, so the ring has only its replicas. */
  readonly selectsNoMember?: true;
}

/** The options of its load that a snapshot stores: see `load-fields.ts`. */
export interface SnapshotSettings extends LoadFilters {
  readonly when?: string;
  readonly keepSnapshots?: number;
}

/** A load whose filters are not those of the snapshot that it replaces, or which omits its marker. */
export interface Departure {
  /** Of that snapshot. */
  readonly id: string;
  readonly settings: SnapshotSettings;
  readonly fields: readonly string[];
}

/** What a job takes from earlier loads: see `inherited-copies.ts`. */
export interface Inheritance {
  /** Present if earlier loads want more copies than the request, whose own these are. */
  readonly ownCopies?: Copies | undefined;
  /** The count of the request, or the inherited one. The spec has fewer if that is not possible. */
  readonly wantedCount?: number | undefined;
  /** A publication without a count of copies, on a lone peer: its snapshot wants the second copy later. */
  readonly beganAlone?: true;
  /** Inherited selectors that would have failed the job. */
  readonly droppedOn?: readonly string[];
  /** A new version of a file also gets the further copies of the old one. */
  readonly keepsCopies?: true | undefined;
}

export interface JobRecord<Spec extends RecordedSpec = RecordedSpec> extends Inheritance {
  readonly id: JobId;
  readonly spec: Spec;
  readonly state: RecordedState;
  /** Grows with every resume and retry. Commands of an earlier run change nothing. */
  readonly run: number;
  /** Term of the last leader that ran the job. Commands of a lower term change nothing. */
  readonly term: Term;
  /** It is a follow-up, and its first request has joined that job: see `apply/follow-ups.ts`. */
  readonly follows?: JobId;
  /** It has given its room to that job, and has not run since. That job waits for no other. */
  readonly waitsFor?: JobId;
  /** The schedule that has started the job. */
  readonly scheduleId?: string;
  /** `lastRun` of the state when the job was created; see `schedule-record.ts`. Absent: 0. */
  readonly afterRun?: number;
  /**
   * Change numbers of the first and the newest pass of this run. The run has asked the store nothing before
   * the first. Absent: no pass has begun, or it began under an earlier cluster format.
   */
  readonly numbers?: { readonly first: number; readonly last: number };
  /** Of the snapshot that this run makes: see `snapshot-record.ts`. */
  readonly snapshotNumber?: number;
  /** That snapshot shares the plain records. Absent: the run began before cluster format 9. */
  readonly isShared?: true;
  /** It has published its snapshot with this departure. From cluster format 10 on. */
  readonly departure?: Departure;
  /** It has staged this snapshot, or has found its files, and so has published nothing. From cluster format 13 on. */
  readonly stagedId?: string;
  readonly createdAtMs: number;
  /** Wall-clock milliseconds at the start of this run. */
  readonly runStartedAtMs: number;
  /** Milliseconds spent in earlier runs. */
  readonly elapsedBeforeMs: number;
  /**
   * Milliseconds spent in this run up to the last command about it, by monotonic clocks. Absent: no
   * command has told it yet.
   */
  readonly runElapsedMs?: number;
  /**
   * Only for a load by index file: number of the newest free that was committed while the job was
   * active. That free may have removed segments that the job found resident. Absent: there was none.
   */
  readonly lastFree?: number;
  readonly endedAtMs?: number;
  readonly checkpoint?: JobCheckpoint;
  readonly failure?: JobFailure;
  /** Combined inventory digest of a job that SUCCEEDED. */
  readonly digest?: string;
}

/** The paths that a job loads; of a load by index file the path of that file. */
export function rootsOf({ path, paths }: RecordedSpec): readonly string[] {
  return paths ?? [path];
}

/** Milliseconds that this run took, as committed; from wall-clock times when no command told it. */
export function runElapsedOf(job: JobRecord): number {
  const { runElapsedMs, endedAtMs, runStartedAtMs } = job;
  return runElapsedMs ?? Math.max(0, (endedAtMs ?? runStartedAtMs) - runStartedAtMs);
}

/** An epoch that no ring has: with it, `expected` proves nothing about replicas. */
export const NO_EPOCH = -1;

export function isActiveState(state: RecordedState): boolean {
  return state === 'WAITING' || state === 'RUNNING' || state === 'VERIFYING';
}

const activeJobs = new WeakMap<ReadonlyMap<JobId, JobRecord>, readonly JobRecord[]>();

/** The list has a thousand jobs that have ended, so it is searched once for each of its states. */
export function activeJobsIn(jobs: ReadonlyMap<JobId, JobRecord>): readonly JobRecord[] {
  return activeJobs.getOrInsertComputed(jobs, () =>
    [...jobs.values()].filter((it) => isActiveState(it.state)),
  );
}

type Loaded = Pick<RecordedSpec, 'path' | 'paths' | 'index' | 'from' | 'owner'>;

/** The name by which a request refers to a job. */
export type JobRef =
  | { readonly id: JobId }
  /** The newest job of that path; of exactly these paths; of that index file. */
  | { readonly path: string }
  | { readonly paths: readonly string[] }
  | { readonly index: string }
  /** The newest job with that alias. */
  | { readonly alias: string };

/** Whether both load the same path, the same paths, or what the same index file lists. Each principal has imports of its own. */
export function isSameLoad(left: Loaded, right: Loaded): boolean {
  if (lockNameOf(left) !== lockNameOf(right) || (left.from && left.owner !== right.owner))
    return false;
  if ((left.index === undefined) !== (right.index === undefined)) return false;
  if (left.index === undefined && left.paths && right.paths) {
    return isSameList(left.paths, right.paths);
  }
  return left.path === right.path && (left.index !== undefined || left.paths === right.paths);
}

/** The active jobs that load the same. Only the first one may run. */
export function lineOf(jobs: ReadonlyMap<JobId, JobRecord>, spec: Loaded): JobRecord[] {
  return [...jobs.values()].filter((job) => isActiveState(job.state) && isSameLoad(job.spec, spec));
}

/** The active jobs that count toward limits: the first follow-up of a principal's own job is part of that job. */
export function countedJobs(jobs: ReadonlyMap<JobId, JobRecord>): JobRecord[] {
  const isSecond = (job: JobRecord): boolean =>
    lineOf(jobs, job.spec).filter(({ spec }) => spec.owner === job.spec.owner)[1] === job;
  return [...jobs.values()].filter(
    (job) => isActiveState(job.state) && !(job.follows && isSecond(job)),
  );
}

export function withCopies<Spec extends RecordedSpec>(spec: Spec, copies: Copies): Spec {
  const { on: _, hasOneCopy: _one, ...rest } = spec;
  return { ...rest, ...copiesOf(copies) } as Spec;
}

export function sameSpec(a: RecordedSpec, b: RecordedSpec): boolean {
  const canonical = (spec: RecordedSpec): string =>
    JSON.stringify(Object.entries(spec).sort(([left], [right]) => (left < right ? -1 : 1)));
  return canonical(a) === canonical(b);
}

/** Whether the reference names a job with that spec. */
export function isMeant(ref: Exclude<JobRef, { readonly id: JobId }>, spec: RecordedSpec): boolean {
  if ('alias' in ref) return spec.alias === ref.alias;
  const { path, paths } = spec;
  if ('index' in ref) return spec.index !== undefined && path === ref.index;
  if (spec.index !== undefined) return false;
  if ('path' in ref) return paths === undefined && path === ref.path;
  return paths !== undefined && isSameList(ref.paths, paths);
}

function isSameList(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((path, at) => path === right[at]);
}

/** The reference as messages show it. */
export function refText(ref: JobRef): string {
  if ('id' in ref) return `id '${ref.id}'`;
  if ('alias' in ref) return `alias '${ref.alias}'`;
  if ('index' in ref) return `index '${ref.index}'`;
  return 'path' in ref ? `path '${ref.path}'` : `paths '${ref.paths.join("', '")}'`;
}

export function isJobActive(
  { jobs }: { readonly jobs: ReadonlyMap<JobId, JobRecord> },
  id: JobId,
): boolean {
  return isActiveState(jobs.get(id)?.state ?? 'STOPPED');
}

export interface JobFailure {
  readonly code: ErrorCode;
  readonly message: string;
  /** Empty caches could not hold the load, so it would not help to remove other data. */
  readonly exceedsCapacity?: boolean;
}
