/**
 * Every operation that changes something, with its parameters and fields. The keys are types of the product's
 * declarations, so a new one does not compile until it is drawn, or excused with a reason.
 */
import type { Routes } from '../../../src/client/route-calls.ts';
import type { ruleChange } from '../../../src/contract/requests.ts';
import type { API_ROUTES } from '../../../src/http/rest/api/openapi.ts';
import type { ParsedBy } from '../../../src/load/job/spec/fields.ts';
import type { SpecField } from '../../../src/load/job/spec/spec-fields.ts';
import { WALL_ORIGIN_MS } from '../cluster/life.ts';
import {
  INDEXES,
  LABEL,
  LAST_REJECTED,
  MARKER,
  type LoadOption,
  type Step,
} from './manual/steps.ts';

type Changing = Exclude<(typeof API_ROUTES)[number]['name'], `GET ${string}`>;

interface Excuse {
  readonly excuse: string;
}

/** The step that calls each route. A test checks that it does, and that the seeds draw it. */
export const OPERATIONS = {
  'POST /v1/jobs': 'load',
  'POST /v1/jobs/lookup': 'stop',
  'POST /v1/jobs/:id/stop': 'stop',
  'POST /v1/jobs/:id/retry': 'retry',
  'POST /v1/jobs/:id/verify': 'verify',
  'POST /v1/schedules': 'load',
  'DELETE /v1/schedules/:id': 'unschedule',
  'POST /v1/cluster/setup': 'apply',
  'POST /v1/snapshots/rollback': 'rollback',
  'POST /v1/snapshots/promote': 'stage',
  'POST /v1/snapshots/remove': 'remove',
  'POST /v1/snapshots/hold': 'hold',
  'POST /v1/snapshots/release': 'release',
  'POST /v1/snapshots/jobs/start': 'startJob',
  'POST /v1/snapshots/jobs/report': 'endJob',
  'POST /v1/snapshots/jobs/forget': 'forgetJob',
  'POST /v1/snapshots/tag': 'tag',
  'POST /v1/snapshots/untag': 'untag',
  'POST /v1/snapshots/hand-over': 'handOver',
  'POST /v1/snapshots/locks': 'import',
  'PUT /v1/writes': 'put',
  'POST /v1/writes/begin': 'put',
  'POST /v1/writes/complete': 'put',
  'POST /v1/writes/copy': 'copy',
  'POST /v1/writes/rename': 'rename',
  'DELETE /v1/writes': 'delete',
  'POST /v1/cache/free': 'free',
  'POST /v1/cache/rules': 'rule',
  'POST /v1/cluster/transfer': 'transfer',
  'DELETE /v1/cluster/members/:id': 'drain',
  'POST /v1/cluster/placement': 'placement',
  'POST /v1/doctor': 'rest',
  'POST /v1/mounts': 'remount',
  'DELETE /v1/mounts': 'remount',
  'PATCH /v1/mounts': 'mount',
  'POST /v1/cluster/restart': { excuse: '`planned-restarts.test.ts` has its stories' },
  'POST /v1/users/credentials': { excuse: '`users.test.ts` has its stories' },
  'POST /v1/users/set': { excuse: '`users.test.ts` has its stories' },
  'POST /v1/users/revoke': { excuse: '`users.test.ts` has its stories' },
  'POST /v1/cluster/recovery': { excuse: 'it may lose acknowledged changes, so no promise holds' },
  'POST /v1/bench': { excuse: 'it measures real threads and sockets' },
  'POST /v1/writes/appended': { excuse: 'it only tells the open files of FUSE mounts to grow' },
  'POST /v1/plan': { excuse: 'it changes nothing' },
  'POST /v1/plan/import': { excuse: 'it changes nothing' },
  'POST /v1/files/batch': { excuse: 'it only reads' },
  'POST /v1/readers/explain': { excuse: 'it changes nothing' },
  'POST /v1/readers/report': { excuse: 'it changes only the figures of a FUSE mount' },
} as const satisfies Record<Changing, Step['kind'] | Excuse>;

type Drawn = {
  [Name in Changing]: (typeof OPERATIONS)[Name] extends string ? Name : never;
}[Changing];
type NamesOf<Part> = keyof { [Key in keyof Part as string extends Key ? never : Key]: true };
/** These have their own tables below. */
type Tabled<Name> = Name extends 'POST /v1/jobs' | 'POST /v1/schedules'
  ? OptionName | StagingName
  : Name extends 'POST /v1/cache/rules'
    ? keyof typeof RULE_VALUES
    : never;
type FieldOf<Name extends Drawn> = Exclude<
  | NamesOf<Routes[Name]['input']>
  | ([Routes[Name]['body']] extends [never] ? never : NamesOf<Routes[Name]['body']>),
  'path' | Tabled<Name>
>;

const NO_SPOOL = { excuse: 'the model has no spool whose descriptor a peer could get' };
const SENT = 'sent';
const IN_PARTS = { excuse: 'the model copies only whole files' };
const ONE_HOST = { excuse: 'the model has no training jobs on several hosts' };
const DRY = { excuse: 'it changes nothing' };
const BY_PATH = { excuse: 'the model finds a job by its first path' };
const SIMULATED = { excuse: 'no client reaches the simulated store' };
const BY_PATCH = { excuse: 'only a PATCH switches the store' };
const REACH = {
  bucket: SIMULATED,
  credentials: SIMULATED,
  endpoint: SIMULATED,
  responseChecksums: SIMULATED,
};

/** The parameters and body fields of the drawn routes, apart from `path`. A test checks that their steps send them. */
export const FIELDS: {
  readonly [Name in Drawn as [FieldOf<Name>] extends [never] ? never : Name]: Record<
    FieldOf<Name>,
    typeof SENT | Excuse
  >;
} = {
  'POST /v1/jobs': { paths: SENT, from: SENT, hold: SENT },
  'POST /v1/jobs/lookup': { paths: BY_PATH, index: BY_PATH },
  'POST /v1/jobs/:id/stop': { id: SENT },
  'POST /v1/jobs/:id/retry': { id: SENT },
  'POST /v1/jobs/:id/verify': { id: SENT, repair: SENT },
  'POST /v1/schedules': { paths: SENT },
  'DELETE /v1/schedules/:id': { id: SENT },
  'POST /v1/cluster/setup': {
    mounts: SENT,
    rules: SENT,
    schedules: SENT,
    prune: SENT,
    force: BY_PATCH,
    dryRun: DRY,
  },
  'POST /v1/snapshots/rollback': { id: SENT },
  'POST /v1/snapshots/remove': { id: SENT, all: SENT, force: SENT },
  'POST /v1/snapshots/hold': { id: SENT, holder: SENT, lease: SENT, job: ONE_HOST },
  'POST /v1/snapshots/release': { id: SENT, holder: SENT, start: ONE_HOST, hasFailed: ONE_HOST },
  'POST /v1/snapshots/jobs/start': {
    name: SENT,
    id: SENT,
    start: SENT,
    choice: { excuse: 'the jobs of the model take what is current' },
    host: ONE_HOST,
    hostCount: ONE_HOST,
    attempt: ONE_HOST,
    batch: { excuse: 'the model has no batch system' },
    resumeWithin: { excuse: 'no run lasts as long as a job is kept' },
  },
  'POST /v1/snapshots/jobs/report': {
    name: SENT,
    id: SENT,
    choice: SENT,
    start: SENT,
    outcome: SENT,
    hasRun: SENT,
    host: ONE_HOST,
  },
  'POST /v1/snapshots/jobs/forget': {
    name: SENT,
    by: { excuse: 'each principal forgets its own job' },
  },
  'POST /v1/snapshots/tag': { id: SENT, tag: SENT, move: SENT, on: SENT },
  'POST /v1/snapshots/promote': {
    id: SENT,
    republish: { excuse: '`staging.test.ts` has its story' },
  },
  'POST /v1/snapshots/untag': { tag: SENT },
  'POST /v1/snapshots/hand-over': { to: SENT },
  'PUT /v1/writes': {
    upload: SENT,
    part: SENT,
    crc32c: { excuse: 'no link damages bytes' },
    loan: NO_SPOOL,
    length: NO_SPOOL,
  },
  'POST /v1/writes/complete': { upload: SENT, etags: SENT },
  'POST /v1/writes/copy': {
    source: SENT,
    upload: IN_PARTS,
    part: IN_PARTS,
    range: IN_PARTS,
    match: { excuse: 'the model has no conditional copies' },
    exclusive: { excuse: 'the model has no conditional copies' },
  },
  'POST /v1/writes/rename': {
    source: SENT,
    version: SENT,
    id: SENT,
    exclusive: { excuse: 'it is a rename to a free name, or changes nothing' },
  },
  'DELETE /v1/writes': { upload: { excuse: 'it aborts an upload, which no reader has seen' } },
  'POST /v1/cache/free': { evenPinned: SENT },
  'POST /v1/cluster/transfer': { to: SENT },
  'DELETE /v1/cluster/members/:id': { id: SENT, force: SENT },
  'POST /v1/cluster/placement': { placement: SENT, dryRun: DRY },
  'POST /v1/mounts': {
    ...REACH,
    force: SENT,
    writes: SENT,
    freshness: { excuse: 'a PATCH sets it' },
  },
  'PATCH /v1/mounts': {
    ...REACH,
    freshness: SENT,
    writes: SENT,
    force: SENT,
  },
};

const sameAs = (name: Drawn): Excuse => ({ excuse: `it calls the service of ${name}` });
const REFUSED = { excuse: 'it is always refused' };

/** The other routes of the ports that may change something. Types do not know all their names, so a test asks. */
export const FOREIGN_OPERATIONS: Readonly<Record<string, Excuse>> = {
  'POST /v1/load': sameAs('POST /v1/jobs'),
  'POST /api/v1/load': sameAs('POST /v1/jobs'),
  'DELETE /api/v1/load': sameAs('POST /v1/jobs/:id/stop'),
  'POST /api/v1/master/submit_job/load': sameAs('POST /v1/jobs'),
  'POST /api/v1/master/stop_job/load': sameAs('POST /v1/jobs/:id/stop'),
  'POST /api/v1/master/submit_job/free': sameAs('POST /v1/cache/free'),
  'POST /api/v1/master/stop_job/free': { excuse: 'the model waits for the end of each free' },
  'POST /v1/rm/:id': sameAs('POST /v1/cache/free'),
  'POST /v1/mkdir/:id': REFUSED,
  'POST /v1/touch/:id': REFUSED,
  'POST /v1/mv/:id': REFUSED,
  'POST /v1/copy/:id': REFUSED,
  'POST /v1/chunk/:id': REFUSED,
  'POST /v1/file/:id/page/:index': REFUSED,
  'POST /hf/api/:kind/:org/:name/paths-info/:revision': { excuse: 'it only reads' },
  'POST /hf/api/:kind/:name/paths-info/:revision': { excuse: 'it only reads' },
};

/** The files of the first bucket are of 2020 or 2022. */
export const BETWEEN_FILES_MS = Date.UTC(2021, 0);

const BETWEEN_FILES_AGE = `${Math.round((WALL_ORIGIN_MS - BETWEEN_FILES_MS) / 1000)}s`;
const TIMES = [BETWEEN_FILES_MS, BETWEEN_FILES_AGE] as const;

/** Only the step `stage` has them. */
type StagingName = 'tag' | 'moveTag' | 'stage';
type OptionName = Exclude<SpecField, 'path' | 'paths' | 'from' | 'hold' | StagingName> | 'every';

export const LOAD_OPTIONS: Record<OptionName, LoadOption> = {
  index: { values: Object.keys(INDEXES) as [string, ...string[]], warning: null },
  every: { values: ['10s'], warning: null },
  keep: { values: ['86400s', '86400s', '86400s', '20s'], warning: null },
  replicas: { values: [1, 2, 2, 2, 3, 'all'], warning: null },
  on: { values: [LABEL], warning: null },
  alias: { values: ['nightly'], warning: 'alias' },
  segmentSize: { values: [64 * 1024], warning: 'segments have', inSpec: 'segmentSizeBytes' },
  segmented: { values: [false], warning: 'places' },
  skipIfExists: { values: [true, false], warning: null },
  reload: { values: [true], warning: null },
  metadataOnly: { values: [true], warning: 'bytes' },
  verify: { values: [true], warning: null },
  partialListing: { values: [true], warning: 'listing' },
  fileFilterRegex: { values: ['[0-2]\\.bin'], warning: 'filters' },
  include: { values: [['*.bin']], warning: 'filters' },
  exclude: { values: [['*.tmp']], warning: 'filters' },
  minSize: { values: [1000], warning: 'filters', inSpec: 'minSizeBytes' },
  maxSize: { values: [2000], warning: 'filters', inSpec: 'maxSizeBytes' },
  modifiedAfter: { values: TIMES, warning: 'filters', inSpec: 'modifiedAfterMs' },
  modifiedBefore: { values: TIMES, warning: 'filters', inSpec: 'modifiedBeforeMs' },
  priority: { values: ['high', 'high', 'low'], warning: null },
  keepDeleted: { values: [true], warning: null },
  fit: { values: [true, 8000], warning: null },
  snapshot: { values: [true], warning: null },
  keepSnapshots: { values: [1, 3, 3], warning: 'snapshots' },
  when: { values: [MARKER], warning: 'wait' },
  ifMissing: { values: [true], warning: null },
  reset: { values: [true], warning: null },
  republish: { values: [LAST_REJECTED], warning: 'rejected' },
  ignoreNew: { values: [true], warning: 'new files' },
  bandwidth: { values: [800], warning: 'bandwidth', inSpec: 'bandwidthBps' },
  batchSize: { values: [1], warning: 'batch size' },
};

export const RULE_VALUES: Record<
  Exclude<keyof ParsedBy<typeof ruleChange>, 'path'>,
  LoadOption['values']
> = {
  pinned: [true, true, true, null],
  keep: ['86400s', '20s'],
  priority: ['high', 'low', null],
  ttl: ['2s', '2s', '86400s', null],
  quota: ['8KiB', '8KiB', '48KiB', null],
  freshness: ['always', '3s', 'immutable', 'skip', null],
};
