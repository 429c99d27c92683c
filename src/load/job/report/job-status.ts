/** The status of a job: one value that all reports, API dialects and progress bars use. */
import { BOTTLENECKS } from '../../../base/model/reports/bottleneck.ts';
import { type JobSpec, jobSpec } from '../spec/spec.ts';
import {
  choice,
  count,
  counts,
  described,
  epoch,
  errorCode,
  flag,
  jobId,
  listOf,
  named,
  number,
  object,
  optional,
  path,
  peerId,
  term,
  text,
  uuid,
  yes,
  type Schema,
  type ValueOf,
} from '../../../base/model/json-schema.ts';
import { copySums } from '../../../base/model/reports/copy-sums.ts';

export const JOB_STATES = [
  'WAITING',
  'RUNNING',
  'VERIFYING',
  'SUCCEEDED',
  'FAILED',
  'STOPPED',
] as const;
export type JobState = (typeof JOB_STATES)[number];

export const isDone = (state: JobState): boolean => state === 'SUCCEEDED' || state === 'FAILED';
export const isActive = (state: JobState): boolean =>
  state === 'WAITING' || state === 'RUNNING' || state === 'VERIFYING';

/** Jobs that earlier releases have stored lack these counters. */
export const newerCount: Schema<number> = optional(count);

/** The counters that a plan has too. */
export const listedCounters = {
  listedFiles: count,
  loadedFiles: described(count, 'files of which the job has stored a copy'),
  skippedFiles: described(
    count,
    'files whose listed version all owners had, also if it has returned',
  ),
  failedFiles: count,
  filteredFiles: described(
    count,
    'left out by filters or by `fit`, and links that are not followed',
  ),
  /** Sizes of the listed files that pass the filter. */
  listedBytes: count,
  /** Sizes of the files (unique, not per replica) that were loaded. */
  loadedBytes: count,
  skippedBytes: count,
  failedBytes: count,
  /** Bytes stored by this job, summed over replicas. */
  replicaBytes: count,
};

/**
 * Invariant, at every checkpoint and at the end: `listedFiles = loadedFiles + skippedFiles +
 * failedFiles + filteredFiles`. While a job runs, the difference is the number of files in
 * progress. A retry is never counted twice.
 */
const jobCounters = named('JobCounters', {
  ...listedCounters,
  /** Copies of non-empty files that hold data loaded by this job. */
  replicaFiles: count,
  /** Bytes that non-owners stored for slow owners. */
  relayedBytes: count,
  /** Bytes received from the UFS for this job, retries included. */
  ufsBytes: count,
  /** Bytes copied between peers for this job. */
  copiedBytes: count,
  /** Files that match the checksum of their object: fetched ones, and all whose listing has a hash. */
  checkedFiles: count,
  /**
   * Files fetched for this job whose object has no comparable checksum. Composite checksums of
   * multipart uploads cannot be compared.
   */
  uncheckedFiles: count,
  /**
   * Files fetched for this job whose checksum could not be compared: its request failed, or a part of
   * the file was cached already.
   */
  missedCheckFiles: newerCount,
  /** Files that were found in the caches and not compared with the store, which did not respond. */
  uncomparedFiles: newerCount,
  /** Files that the store has deleted, and that were removed from the caches. They are not listed. */
  removedFiles: newerCount,
  taskCount: count,
  failedTaskCount: count,
  retriedTaskCount: count,
  /** Fetches that were given to another peer because the owner was slow. */
  movedTaskCount: count,
});
export type JobCounters = ValueOf<typeof jobCounters>;

export const ZERO_COUNTERS: JobCounters = {
  listedFiles: 0,
  loadedFiles: 0,
  skippedFiles: 0,
  failedFiles: 0,
  filteredFiles: 0,
  listedBytes: 0,
  loadedBytes: 0,
  skippedBytes: 0,
  failedBytes: 0,
  replicaBytes: 0,
  replicaFiles: 0,
  relayedBytes: 0,
  ufsBytes: 0,
  copiedBytes: 0,
  checkedFiles: 0,
  uncheckedFiles: 0,
  missedCheckFiles: 0,
  uncomparedFiles: 0,
  removedFiles: 0,
  taskCount: 0,
  failedTaskCount: 0,
  retriedTaskCount: 0,
  movedTaskCount: 0,
};

/** Why a peer that has worked for a job is not there. `replaced`: a new member has its address. */
export const ABSENCES = ['unreachable', 'replaced', 'removed'] as const;

export const spec: Schema<JobSpec> = jobSpec;
export const failedFile = object({ path, code: errorCode, message: text });

/** Tasks that failed or are being retried, for verbose reports. */
const incidents = listOf(
  object({
    /** `LoadDataSubTask{UfsPath=…, ShardingKey=…, Worker=…}` */
    task: text,
    /** CANCELLED, MEMBERSHIP_CHANGED, WORKER_FAILED, WORKER_NOT_REACHABLE, … */
    reason: text,
    message: text,
  }),
);

export const fit = optional(
  object({
    part: described(count, 'ten-thousandths of the segments'),
    bytes: described(count, 'one copy of the part'),
    totalBytes: described(count, 'all files'),
    extraBytes: optional(
      count,
      'what stays cached outside the part in the listed versions, because it is pinned or was loaded before; an estimate beyond 4,096 segments',
    ),
    evictsLoaded: described(
      flag,
      'the size that was asked for needs the room of other loaded data',
    ),
  }),
  'the part that a load with `fit` has chosen. The counters of bytes are of that part, and files with no byte in it count as filtered',
);

export const jobStatus = named('JobStatus', {
  id: jobId,
  spec,
  scheduleId: optional(uuid<string>(), 'the schedule that has started the job'),
  snapshotId: optional(
    text,
    'the snapshot that the job has made, for as long as its files are kept',
  ),
  stagedId: optional(
    text,
    'the snapshot that the job has staged, or the staged one whose files it has found. Such a job has published nothing',
  ),
  state: choice(JOB_STATES),
  queuePlace: optional(count, 'position in the queue while the job waits to run; 1 is next'),
  bottleneck: optional(choice(BOTTLENECKS), 'what has limited the running job in the last seconds'),
  limitingSettings: optional(
    listOf(text),
    "with the bottleneck `setting`: its name, or `--bandwidth` for the job's own limit",
  ),
  stalledMs: optional(count, 'for how long the running job has finished nothing, from 15 s on'),
  awaitedMarker: optional(text, 'the file of `when`, while the job waits for the store to have it'),
  failure: optional(
    object({
      code: errorCode,
      message: text,
      exceedsCapacity: optional(flag, 'empty caches could not hold the load'),
    }),
  ),
  remedy: optional(
    text,
    'what makes room for a job that has lacked it. The message of its failure, or of its first failed file, ends with this text',
  ),
  createdAtMs: count,
  endedAtMs: optional(count),
  elapsedMs: described(count, 'the time of all runs; it stops when the job has ended or stopped'),
  counters: jobCounters,
  fit,
  listingDone: described(flag, 'false while the pass still lists; totals are not final then'),
  pass: described(count, '1 for the load, and more when a verification lists again'),
  retryQueueLength: described(count, 'tasks that wait for their retry'),
  peers: listOf(
    object({
      peerId,
      address: text,
      ...counts('segmentCount', 'storedBytes', 'ufsBytes', 'copiedBytes', 'inflightTaskCount'),
      bottleneck: optional(choice(BOTTLENECKS), 'what has limited this peer in the last seconds'),
      absence: optional(
        choice(ABSENCES),
        'why the peer is not there at the moment; `replaced` means that a new member has its address',
      ),
    }),
  ),
  guests: optional(
    object({
      count: described(count, 'guests that the load selected when it began'),
      completeCount: described(count, 'those that have all files'),
      incompleteCount: described(count, 'those that lack files; the rest have left, or still copy'),
      incomplete: listOf(
        object({ address: text, reason: text }),
        'the first 16 of those that lack files',
      ),
      awaited: optional(listOf(text), 'addresses of the first 16 guests that the load waits for'),
      selectsNoMember: optional(
        yes,
        'true if the load selects no member, so that the ring has only the copies of `replicas`',
      ),
    }),
    'present once the ring has all files, if the load selects guests',
  ),
  missedPeers: optional(
    listOf(text),
    'owners that do not answer; other peers stand in for them after a moment',
  ),
  amplification: optional(
    number,
    'read amplification: bytes read from the store / unique bytes loaded',
  ),
  trafficIncomplete: described(
    flag,
    'true if a peer ended before it reported all traffic; bytes read and copied are then minimums',
  ),
  digest: optional(text, 'of all copies, once the job has succeeded'),
  certificate: optional(
    object({
      ...copySums,
      epoch: count,
      peers: listOf(object({ ...copySums, peerId, address: text })),
    }),
    'what all peers together, and each peer, had stored when the job ended; every copy counts',
  ),
  failedFiles: listOf(failedFile, 'the newest ones, at most 1,000'),
  recentFailedTasks: incidents,
  recentRetryingTasks: incidents,
  failedFilesSavedTo: optional(text, 'where the leader keeps the list of failed files'),
  warning: optional(
    text,
    'what to look at, such as paths that do not exist or filters that match no file',
  ),
  storeFails: optional(flag, 'true while the load repeats a request that the store has failed'),
  storeWaitMs: optional(count, 'what is left of a wait that a store has announced'),
  newFileCount: optional(count, 'after the end: the files that `ignoreNew` has left out, if any'),
  caveats: optional(
    listOf(text),
    'guarantees of a load that the protocols of its stores cannot give',
  ),
  term,
  epoch,
  leaderId: optional(peerId),
  stale: described(flag, 'true if it comes from a checkpoint, and not from the running leader'),
});

export type JobStatus = ValueOf<typeof jobStatus>;
export type PeerRow = JobStatus['peers'][number];
export type FailedFile = ValueOf<typeof failedFile>;
export type TaskIncident = ValueOf<typeof incidents>[number];
/** Committed with the verdict. Its sums count every copy, so they do not depend on the ring. */
export type Certificate = NonNullable<JobStatus['certificate']>;
