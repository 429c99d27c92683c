/** JSON Schemas of Ringload's API. They match the interfaces in `services.ts`. */
import { ERROR_TABLE } from '../../base/errors.ts';
import { JOB_STATES } from '../../job/report/job-status.ts';
import { JOB_LIMITS, JOB_PRIORITIES } from '../../job/spec/spec.ts';
import { BATCH_FORMATS, BATCH_MAX_COUNT } from '../batch/batch-request.ts';
import { CACHE_SCHEMAS } from './openapi-cache.ts';
import { audit } from './openapi-audit.ts';
import { checks } from './openapi-doctor.ts';
import { history } from './openapi-history.ts';
import { MOUNT_SCHEMAS } from './openapi-mounts.ts';
import { loadPlan } from './openapi-plan.ts';
import { certificate, verifyEvent } from './openapi-verify.ts';
import { count, flag, id, object, path, text, type Schema } from './schema-parts.ts';

const size: Schema = {
  oneOf: [count, { type: 'string', examples: ['64MiB'] }],
  description: 'bytes, or text in powers of 1024',
};

const globs: Schema = {
  type: 'array',
  items: { type: 'string', examples: ['*.parquet', '/2026/**', '_temporary/'] },
  maxItems: JOB_LIMITS.globMaxCount,
};
const time: Schema = {
  oneOf: [count, { type: 'string', examples: ['2026-01-31T12:00:00Z'] }],
  description: 'milliseconds since 1970, or a date',
};

function listOf(items: Schema): Schema {
  return { type: 'array', items };
}

export const REF_PREFIX = '#/components/schemas/';

export function ref(name: string): Schema {
  return { $ref: `${REF_PREFIX}${name}` };
}

function counts(...names: readonly string[]): Record<string, Schema> {
  return Object.fromEntries(names.map((name) => [name, count]));
}

const fileRecord = {
  path,
  sizeBytes: count,
  version: text,
  mtimeMs: count,
  linkTarget: {
    ...text,
    description: 'file:// only: the path that symbolic links lead to; empty without a link',
  },
  segmentSizeBytes: count,
  segmented: flag,
  replicaCount: count,
  loadedBy: id,
  afterFree: { ...count, description: 'number of the newest free at the time of the load' },
  attributes: {
    ...listOf({ type: 'array', items: text, minItems: 2, maxItems: 2 }),
    description: 'header fields of the S3 object, such as content type and user metadata',
  },
};

const incident = object({ task: text, reason: text, message: text });

const jobSpec = object(
  {
    path: {
      ...path,
      description:
        'the path; with several paths the first one, with an index file the path of the index file',
    },
    paths: listOf(path),
    index: object({ version: text, sizeBytes: count }),
    alias: text,
    replicaCount: count,
    segmentSizeBytes: count,
    segmented: flag,
    skipIfExists: flag,
    reload: flag,
    metadataOnly: flag,
    verify: flag,
    partialListing: flag,
    keepDeleted: flag,
    evenPinned: flag,
    fileFilterRegex: text,
    include: listOf(text),
    exclude: listOf(text),
    minSizeBytes: count,
    maxSizeBytes: count,
    modifiedAfterMs: count,
    modifiedBeforeMs: count,
    priority: { type: 'string', enum: JOB_PRIORITIES },
    bandwidthBps: count,
    batchSize: count,
  },
  ...['paths', 'index', 'alias', 'include', 'exclude', 'minSizeBytes', 'maxSizeBytes'],
  ...['modifiedAfterMs', 'modifiedBeforeMs', 'priority', 'keepDeleted', 'evenPinned'],
  'fileFilterRegex',
  'bandwidthBps',
);

const jobStatus = object(
  {
    id,
    spec: ref('JobSpec'),
    state: { type: 'string', enum: JOB_STATES },
    queuePlace: {
      ...count,
      description: 'place in the queue while the job waits to run; 1 is next',
    },
    failure: object({ code: text, message: text }),
    createdAtMs: count,
    endedAtMs: count,
    elapsedMs: count,
    counters: ref('JobCounters'),
    listingDone: flag,
    pass: count,
    retryQueueLength: count,
    peers: listOf(
      object({
        peerId: id,
        address: text,
        ...counts('segmentCount', 'storedBytes', 'ufsBytes', 'copiedBytes', 'inflightTaskCount'),
      }),
    ),
    missedPeers: {
      ...listOf(text),
      description: 'owners that do not answer; other peers stand in for them after a moment',
    },
    amplification: { type: 'number', description: 'UFS bytes read / unique bytes loaded' },
    trafficIncomplete: {
      ...flag,
      description:
        'true if a peer ended before it reported all traffic; bytes read and copied are then minimums',
    },
    digest: text,
    certificate,
    failedFiles: listOf(object({ path, code: text, message: text })),
    recentFailedTasks: listOf(incident),
    recentRetryingTasks: listOf(incident),
    failedFilesSavedTo: text,
    warning: {
      ...text,
      description: 'what to look at, such as paths that do not exist or filters that match no file',
    },
    term: count,
    epoch: count,
    leaderId: id,
    stale: flag,
  },
  'queuePlace',
  'failure',
  'endedAtMs',
  'missedPeers',
  'amplification',
  'digest',
  'certificate',
  'failedFilesSavedTo',
  'warning',
  'leaderId',
);

export const SCHEMAS = {
  Problem: {
    ...object(
      {
        type: text,
        title: text,
        status: count,
        detail: text,
        code: { type: 'string', enum: Object.keys(ERROR_TABLE) },
        requestId: text,
        details: { type: 'object' },
      },
      'details',
    ),
    description:
      'an error document (RFC 9457); programs should read `code`, which is stable, and not `detail`',
  },
  JobRequest: {
    type: 'object',
    oneOf: [{ required: ['path'] }, { required: ['paths'] }, { required: ['index'] }],
    properties: {
      path: { ...path, maxLength: JOB_LIMITS.pathMaxBytes },
      paths: { ...listOf(path), minItems: 1, maxItems: JOB_LIMITS.pathsMaxCount },
      index: { ...path, description: 'a file in the under store that contains one path per line' },
      alias: { ...text, minLength: 1, maxLength: JOB_LIMITS.aliasMaxLength },
      replicas: { type: 'integer', minimum: 1, maximum: JOB_LIMITS.replicaMaxCount, default: 1 },
      segmentSize: size,
      segmented: { ...flag, default: true },
      skipIfExists: {
        ...flag,
        default: true,
        description: 'false fetches files again that are already cached, as `reload` does',
      },
      reload: { ...flag, default: false },
      metadataOnly: { ...flag, default: false },
      verify: { ...flag, default: false },
      partialListing: { ...flag, default: false },
      fileFilterRegex: {
        ...text,
        maxLength: JOB_LIMITS.regexMaxLength,
        description:
          'an RE2 expression; only files are loaded whose last path component matches completely',
      },
      include: globs,
      exclude: globs,
      minSize: size,
      maxSize: size,
      modifiedAfter: time,
      modifiedBefore: time,
      priority: { type: 'string', enum: JOB_PRIORITIES, default: 'medium' },
      keep: {
        ...text,
        description:
          'how long the paths are not evicted, from now on, such as 3d; not with `index`',
      },
      keepDeleted: {
        ...flag,
        default: false,
        description: 'files that the store has deleted stay in the caches',
      },
      evenPinned: {
        ...flag,
        default: false,
        description: 'removes deleted files that an admin has pinned, too; needs the role admin',
      },
      bandwidth: { ...size, description: 'bytes per second per peer; 0 is unlimited' },
      batchSize: { type: 'integer', minimum: 1, maximum: JOB_LIMITS.batchMaxSize, default: 200 },
    },
  },
  JobName: {
    type: 'object',
    oneOf: [{ required: ['path'] }, { required: ['paths'] }, { required: ['index'] }],
    properties: { path, paths: listOf(path), index: path },
  },
  BatchRequest: object(
    {
      files: {
        ...listOf({
          oneOf: [path, object({ path, offset: count, length: count }, 'offset', 'length')],
        }),
        maxItems: BATCH_MAX_COUNT,
        description: 'paths; an object asks for a part of a file, in bytes',
      },
      base: {
        ...text,
        default: '',
        description: 'goes before each path: with s3://bucket/ the paths are S3 keys',
      },
      format: { type: 'string', enum: BATCH_FORMATS, default: 'tar' },
    },
    'base',
    'format',
  ),
  JobAccepted: object(
    { jobId: id, outcome: { type: 'string', enum: ['created', 'already-running', 'resumed'] } },
    'outcome',
  ),
  JobSpec: jobSpec,
  JobCounters: object(
    counts(
      ...['listedFiles', 'loadedFiles', 'skippedFiles', 'failedFiles', 'filteredFiles'],
      ...['listedBytes', 'loadedBytes', 'skippedBytes', 'failedBytes', 'replicaBytes'],
      ...['replicaFiles', 'relayedBytes', 'ufsBytes', 'copiedBytes'],
      ...['checkedFiles', 'uncheckedFiles', 'uncomparedFiles', 'removedFiles'],
      ...['taskCount', 'failedTaskCount', 'retriedTaskCount', 'movedTaskCount'],
    ),
    // Peers of earlier versions do not send them.
    ...['uncomparedFiles', 'removedFiles'],
  ),
  JobStatus: jobStatus,
  LoadPlan: loadPlan(ref('JobSpec')),
  VerifyEvent: verifyEvent,
  JobList: object({ jobs: listOf(ref('JobStatus')) }),
  Stopped: object({ stopped: { ...flag, description: 'false if the job was not running' } }),
  Cluster: object(
    {
      clusterId: id,
      leaderId: id,
      ...counts('term', 'epoch', 'commitIndex', 'appliedIndex'),
      members: listOf(
        object(
          {
            id,
            address: text,
            dataEndpoint: text,
            state: { type: 'string', enum: ['up', 'suspect', 'down', 'draining', 'left'] },
            role: { type: 'string', enum: ['leader', 'voter', 'learner'] },
            weight: { type: 'number' },
            zone: text,
            share: { type: 'number', minimum: 0, maximum: 1 },
            self: flag,
            reachable: { ...flag, description: 'whether the peer that answers has a link to it' },
            version: text,
            startedAtMs: count,
            capacityBytes: { ...count, description: 'bytes that its cache may use' },
            usedBytes: { ...count, description: 'bytes that its cache uses' },
            restEndpoint: { ...text, description: 'URL of its REST port' },
            s3Endpoint: { ...text, description: 'URL of its S3 port, if that is open' },
            s3Anonymous: { ...flag, description: 'whether that port takes unsigned requests' },
          },
          ...['reachable', 'version', 'startedAtMs', 'capacityBytes', 'usedBytes'],
          ...['restEndpoint', 's3Endpoint', 's3Anonymous'],
        ),
      ),
      repair: listOf(
        object(
          {
            id,
            epoch: count,
            idle: flag,
            ...counts('movedSegments', 'movedBytes', 'leftSegments', 'leftBytes', 'leftFiles'),
            ...counts('bytesPerSecond', 'missingSegments'),
          },
          'epoch',
        ),
      ),
      fullDisks: listOf(object({ id, path: text, ...counts('freeBytes', 'neededBytes') })),
      openRest: {
        ...listOf(id),
        description: 'members whose REST port other machines reach without a token',
      },
      differences: {
        ...listOf(
          object({ setting: text, values: listOf(object({ value: text, peers: listOf(id) })) }),
        ),
        description: 'settings that are not the same on all members that answered',
      },
      troubles: {
        ...listOf(object({ id, text })),
        description: 'what does not work on a member that still serves',
      },
      stale: flag,
    },
    ...['leaderId', 'fullDisks', 'openRest', 'differences', 'troubles'],
  ),
  Audit: audit,
  Checks: checks,
  PeerReport: object({
    peerId: id,
    address: text,
    files: listOf(object({ name: text, text })),
  }),
  History: history,
  Self: object({
    id,
    address: text,
    usage: object({
      ...counts('capacityBytes', 'usedBytes', 'segmentCount', 'leasedBytes', 'pinnedBytes'),
      ...counts('evictedSegmentCount', 'corruptSegmentCount'),
      directories: listOf(
        object(
          {
            path: text,
            state: { type: 'string', enum: ['ok', 'failed'] },
            shortage: object(counts('freeBytes', 'neededBytes')),
          },
          'shortage',
        ),
      ),
    }),
    catalogCount: count,
  }),
  TransferRequest: object({ to: id }),
  Transferred: object({ to: id }),
  Removed: object({ removed: id }),
  FileRecord: object(fileRecord, 'loadedBy', 'afterFree', 'attributes', 'linkTarget'),
  FileStat: object(
    { ...fileRecord, source: { type: 'string', enum: ['catalog', 'ufs'] } },
    'loadedBy',
    'afterFree',
    'attributes',
    'linkTarget',
  ),
  FileList: object(
    { files: listOf(ref('FileRecord')), next: text, unanswered: listOf(id) },
    'next',
    'unanswered',
  ),
  Children: object(
    {
      directories: listOf(path),
      files: listOf(object({ path, ...counts('sizeBytes', 'mtimeMs'), version: text })),
      next: text,
    },
    'next',
  ),
  Placement: object(
    {
      record: ref('FileRecord'),
      segmentCount: count,
      segments: listOf(
        object({ index: count, lengthBytes: count, owners: listOf(id), residentOn: listOf(id) }),
      ),
      unanswered: listOf(id),
      next: count,
    },
    'segmentCount',
    'next',
  ),
  ...CACHE_SCHEMAS,
  ...MOUNT_SCHEMAS,
  Health: object({ status: text }),
  Readiness: object({
    status: text,
    check: text,
    reasons: listOf(text),
    warnings: listOf(text),
  }),
  Version: object({ name: text, version: text }),
} satisfies Readonly<Record<string, Schema>>;
