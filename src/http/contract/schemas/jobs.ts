/** Requests and responses of the routes for jobs: loads, plans, verifications. */
import { BOTTLENECKS } from '../../../base/model/bottleneck.ts';
import { ERROR_TABLE } from '../../../base/errors.ts';
import type { JobId } from '../../../base/ids.ts';
import { PRIORITIES } from '../../../base/model/path-rule.ts';
import { ABSENCES, JOB_STATES } from '../../../load/job/report/job-status.ts';
import { JOB_LIMITS, JOB_PRIORITIES } from '../../../load/job/spec/spec.ts';
import { DIFFERENCE_KINDS } from '../../../repair/verify/verify-report.ts';
import {
  choice,
  count,
  counts,
  described,
  either,
  flag,
  listOf,
  named,
  number,
  object,
  optional,
  path,
  peerId,
  text,
  uuid,
  type Schema,
} from './json-schema.ts';
import { PATH_STATES } from '../../../base/model/path-state.ts';

export const jobId = uuid<JobId>();

export const problem = named(
  'Problem',
  {
    type: text,
    title: text,
    status: count,
    detail: text,
    code: choice(Object.keys(ERROR_TABLE)),
    requestId: text,
    details: optional({ type: 'object' }),
  },
  {
    description:
      'an error document (RFC 9457); programs should read `code`, which is stable, and not `detail`',
  },
);

const size = described(
  either(count, { ...text, examples: ['64MiB'] }),
  'bytes, or text in powers of 1024',
);
const time = described(
  either(count, { ...text, examples: ['2026-01-31T12:00:00Z'] }),
  'milliseconds since 1970, or a date',
);
const globs = {
  ...listOf({ ...text, examples: ['*.parquet', '/2026/**', '_temporary/'] }),
  maxItems: JOB_LIMITS.globMaxCount,
};
const off = { ...flag, default: false };
export const ONE_SOURCE = {
  oneOf: [{ required: ['path'] }, { required: ['paths'] }, { required: ['index'] }],
};

/** What a load and a schedule both take. */
export const LOAD_FIELDS = {
  path: optional({ ...path, maxLength: JOB_LIMITS.pathMaxBytes }),
  paths: optional({ ...listOf(path), minItems: 1, maxItems: JOB_LIMITS.pathsMaxCount }),
  index: optional(path, 'a file in the under store that contains one path per line'),
  alias: optional({ ...text, minLength: 1, maxLength: JOB_LIMITS.aliasMaxLength }),
  replicas: optional(
    {
      ...either({ ...count, minimum: 1, maximum: JOB_LIMITS.replicaMaxCount }, choice(['all'])),
      default: 1,
    },
    '`all`: a copy on every peer, also on those that join later. If it is left out, the count of earlier loads of the files comes before the default',
  ),
  on: optional(
    either(text, listOf(text)),
    'a copy also on every peer with this label: `LABEL=VALUE`. Of labels joined by commas a peer needs all, of a list one',
  ),
  segmentSize: optional(size),
  segmented: optional({ ...flag, default: true }),
  skipIfExists: optional(
    { ...flag, default: true },
    'false fetches files again that are already cached, as `reload` does',
  ),
  reload: optional(off),
  metadataOnly: optional(off),
  verify: optional(off),
  partialListing: optional(off),
  fileFilterRegex: optional(
    { ...text, maxLength: JOB_LIMITS.regexMaxLength },
    'an RE2 expression; only files are loaded whose last path component matches completely',
  ),
  include: optional(globs),
  exclude: optional(globs),
  minSize: optional(size),
  maxSize: optional(size),
  modifiedAfter: optional(time),
  modifiedBefore: optional(time),
  priority: optional(
    { ...choice<string>(JOB_PRIORITIES), default: 'medium' },
    'a job preempts one with a lower priority if all slots are in use, and gets a larger share of the bandwidth',
  ),
  keepDeleted: optional(off, 'files that the store has deleted stay in the caches'),
  evenPinned: optional(
    off,
    'removes deleted files that an admin has pinned, too; needs the role admin',
  ),
  fit: optional(
    either(flag, size),
    'loads the part that fits without evicting loaded data; a size limits that part, counting all copies. Not with `snapshot`',
  ),
  snapshot: optional(
    off,
    'when the load has succeeded, the whole path changes to its files in one step; needs `path`',
  ),
  keepSnapshots: optional(
    { ...count, minimum: 1, maximum: JOB_LIMITS.keptSnapshotMaxCount, default: 2 },
    'number of snapshots that are kept',
  ),
  when: optional(text, 'the snapshot waits until the store has this file below the path'),
  bandwidth: optional(size, 'bytes per second per peer; 0 is unlimited'),
  batchSize: optional({ ...count, minimum: 1, maximum: JOB_LIMITS.batchMaxSize, default: 200 }),
};

export const jobRequest = named(
  'JobRequest',
  {
    ...LOAD_FIELDS,
    keep: optional(
      text,
      'how long the paths are not evicted, from now on, such as 3d; not with `index`',
    ),
  },
  ONE_SOURCE,
);

export const jobName = named(
  'JobName',
  { path: optional(path), paths: optional(listOf(path)), index: optional(path) },
  ONE_SOURCE,
);

export const outcome = choice(['created', 'already-running', 'resumed']);

export const shortfall = optional(
  text,
  'what the active job does not do of this load. Without `followUpJobId`, submit again when it has ended',
);

export const followUpJobId = optional(
  jobId,
  'the job to wait for. It follows the active one, which does less or has listed the store before this request',
);

export const jobAccepted = named('JobAccepted', {
  jobId,
  outcome: optional(outcome),
  shortfall,
  followUpJobId,
});

export const stopped = named('Stopped', {
  stopped: described(flag, 'false if the job was not running'),
});

export const jobSpec = named('JobSpec', {
  path: described(
    path,
    'the path; with several paths the first one, with an index file the path of the index file',
  ),
  paths: optional(listOf(path)),
  index: optional(object({ version: text, sizeBytes: count })),
  alias: optional(text),
  ...counts('replicaCount', 'segmentSizeBytes'),
  on: optional(listOf(text), 'the peers that get a copy too: labels, or `*` for all'),
  segmented: flag,
  skipIfExists: flag,
  reload: flag,
  metadataOnly: flag,
  verify: flag,
  partialListing: flag,
  keepDeleted: optional(flag),
  evenPinned: optional(flag),
  fit: optional(either(flag, count)),
  snapshot: optional(flag),
  keepSnapshots: optional(count),
  when: optional(text),
  owner: optional(text, 'the principal that has submitted it'),
  fileFilterRegex: optional(text),
  include: optional(listOf(text)),
  exclude: optional(listOf(text)),
  minSizeBytes: optional(count),
  maxSizeBytes: optional(count),
  modifiedAfterMs: optional(count),
  modifiedBeforeMs: optional(count),
  priority: optional(choice(JOB_PRIORITIES)),
  bandwidthBps: optional(count),
  batchSize: count,
});

const listed = {
  ...counts('listedFiles', 'loadedFiles', 'skippedFiles', 'failedFiles', 'filteredFiles'),
  ...counts('listedBytes', 'loadedBytes', 'skippedBytes', 'failedBytes', 'replicaBytes'),
};
/** Peers of earlier versions do not send these counters. */
const newerCount = optional(count);

const jobCounters = named('JobCounters', {
  ...listed,
  loadedFiles: described(count, 'files of which the job has stored a copy'),
  skippedFiles: described(
    count,
    'files whose listed version all owners had, also if it has returned',
  ),
  ...counts('replicaFiles', 'relayedBytes', 'ufsBytes', 'copiedBytes'),
  ...counts('checkedFiles', 'uncheckedFiles'),
  missedCheckFiles: newerCount,
  uncomparedFiles: newerCount,
  removedFiles: newerCount,
  ...counts('taskCount', 'failedTaskCount', 'retriedTaskCount', 'movedTaskCount'),
});

const digest: Schema<string> = {
  ...text,
  pattern: '^[0-9a-f]{16}$',
  description: 'sum modulo 2^64 of identities',
};
const inventory = {
  ...counts('segmentCount', 'bytes'),
  digest,
  recordCount: count,
  recordDigest: digest,
};
const failedFiles = listOf(object({ path, code: text, message: text }));
const incidents = listOf(object({ task: text, reason: text, message: text }));

const fit = optional(
  object({
    part: described(count, 'ten-thousandths of the segments'),
    bytes: described(count, 'one copy of the part'),
    totalBytes: described(count, 'all files'),
    extraBytes: optional(
      count,
      'what stays cached outside the part, because it is pinned or was loaded before',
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
  spec: jobSpec,
  scheduleId: optional(uuid(), 'the schedule that has started the job'),
  snapshotId: optional(text, 'the snapshot that the job has made, for as long as it is kept'),
  state: choice(JOB_STATES),
  queuePlace: optional(count, 'position in the queue while the job waits to run; 1 is next'),
  bottleneck: optional(choice(BOTTLENECKS), 'what has limited the running job in the last seconds'),
  limitingSettings: optional(
    listOf(text),
    "with the bottleneck `setting`: its name, or `--bandwidth` for the job's own limit",
  ),
  stalledMs: optional(count, 'for how long the running job has finished nothing, from 15 s on'),
  failure: optional(object({ code: text, message: text })),
  createdAtMs: count,
  endedAtMs: optional(count),
  elapsedMs: count,
  counters: jobCounters,
  fit,
  listingDone: flag,
  ...counts('pass', 'retryQueueLength'),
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
        flag as Schema<true>,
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
  digest: optional(text),
  certificate: optional(
    object({
      ...inventory,
      epoch: count,
      peers: listOf(object({ ...inventory, peerId, address: text })),
    }),
    'what all peers together, and each peer, had stored when the job ended; every copy counts',
  ),
  failedFiles,
  recentFailedTasks: incidents,
  recentRetryingTasks: incidents,
  failedFilesSavedTo: optional(text),
  warning: optional(
    text,
    'what to look at, such as paths that do not exist or filters that match no file',
  ),
  storeWaitMs: optional(count, 'what is left of a wait that a store has announced'),
  caveats: optional(
    listOf(text),
    'guarantees of a load that the protocols of its stores cannot give',
  ),
  ...counts('term', 'epoch'),
  leaderId: optional(peerId),
  stale: flag,
});

export const jobList = named('JobList', { jobs: listOf(jobStatus) });

export const pathLoads = named('PathLoads', {
  loads: listOf(
    object({
      jobId,
      state: choice(JOB_STATES),
      paths: listOf(path),
      fileCount: described(count, 'files that the load has listed and not left out'),
      ...counts('bytes', 'replicaCount'),
      on: optional(listOf(text), 'the peers that get a copy too'),
      isWhole: described(
        flag,
        'true if it has succeeded without filters, `fit` or `metadataOnly`, and no free has touched it since',
      ),
      pathState: optional(
        choice(PATH_STATES),
        'whether the caches have what it has asked for; absent before 0.6.0',
      ),
      reason: optional(text, 'why that state is not `whole`'),
      hasAllBytes: optional(flag, 'true if each of these bytes is known to be in some cache'),
      lack: optional(
        object({ text, remedy: optional(text) }),
        'the finding, for the newest loads that have failed or are short',
      ),
    }),
    'the newest first',
  ),
});

export const unfinishedLoad = named('UnfinishedLoad', {
  load: optional(
    object({ state: choice(JOB_STATES), path: described(path, 'where files may be missing') }),
  ),
});

const plannedPeer = object({
  peerId,
  address: text,
  capacityBytes: optional(count),
  usedBytes: optional(count, 'in use before the load'),
  usedAfterBytes: optional(count, 'in use when the load has ended'),
  storedBytes: described(count, 'what the load stores there'),
  skippedBytes: described(count, 'what the load needs there and is cached already'),
  evictedBytes: optional(count, 'what is evicted there to make room'),
  lackingBytes: described(count, 'what has no room there, whatever is evicted'),
});

const eviction = object({
  path: optional(path, 'a directory; absent for what the caller may not see'),
  rule: optional(path, 'the longest path with a rule that holds there'),
  priority: choice(PRIORITIES),
  ...counts('segments', 'bytes'),
});

export const loadPlan = named('LoadPlan', {
  spec: jobSpec,
  complete: described(flag, 'false if the time was over before the end of the listing'),
  coveredTo: optional(path, 'the last path of an incomplete plan'),
  fit,
  fits: described(flag, 'false if the load cannot succeed as the cluster is'),
  warnings: listOf(text, 'if the load does not fit, the first ones say why'),
  caveats: optional(listOf(text), 'as in the status of the job'),
  counters: described(
    object({ ...listed, ...counts('ufsBytes', 'copiedBytes'), removedFiles: newerCount }),
    'what the counters of the job will be',
  ),
  crossZoneBytes: optional(
    count,
    'the part of copiedBytes that goes from one zone to another; absent with fewer than two zones',
  ),
  filtered: listOf(
    object({ filter: text, ...counts('files', 'bytes') }),
    'what each filter leaves out',
  ),
  storeRequests: described(
    object(counts('list', 'head', 'get')),
    'requests of the load to the store',
  ),
  peers: listOf(plannedPeer),
  evictions: listOf(eviction, 'the largest ones, at most 100'),
  failedFiles,
  time: optional(
    object(counts('minMs', 'maxMs', 'jobs')),
    'drawn from the newest loads of a similar kind; absent when there is none',
  ),
});

const verifyProgress = object(counts('fileCount', 'copyCount', 'bytes', 'differenceCount'));

const difference = object({
  path: text,
  segment: optional(count, "absent if the difference is in the file's metadata"),
  peerId: optional(peerId),
  kind: choice(DIFFERENCE_KINDS),
  message: optional(text),
  repaired: optional(choice(['from-peer', 'from-ufs', 'no'])),
});

const verifyReport = object({
  jobId,
  path: text,
  equal: described(
    flag,
    'true if every copy that the job has loaded exists and is undamaged, possibly after a repair',
  ),
  epoch: count,
  ringChanged: flag,
  certified: object(inventory),
  found: object(inventory),
  checked: verifyProgress,
  counts: object(counts(...DIFFERENCE_KINDS)),
  repaired: object(counts('fromPeer', 'fromUfs', 'failed')),
  differences: listOf(difference, 'the first 1,000'),
  notes: listOf(text),
});

export const verifyEvent = named(
  'VerifyEvent',
  { progress: optional(verifyProgress), report: optional(verifyReport), error: optional(problem) },
  {
    description:
      'has one of the three members; an answer without a report or an error is incomplete',
  },
);
