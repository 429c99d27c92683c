/**
 * Every operation that changes something, and every field of a load or a rule. The keys are types of the product's
 * declarations, so a new one does not compile until it is drawn, or excused with a reason.
 */
import type { ruleChange } from '../../../src/contract/requests.ts';
import type { API_ROUTES } from '../../../src/http/rest/api/openapi.ts';
import type { ParsedBy } from '../../../src/load/job/spec/fields.ts';
import type { SpecField } from '../../../src/load/job/spec/spec-fields.ts';
import { INDEXES, LABEL, MARKER, type Step } from './manual/steps.ts';

type Changing = Exclude<(typeof API_ROUTES)[number]['name'], `GET ${string}`>;

/** The step that calls each route. A test checks that the drawn runs have a success of each. */
export const OPERATIONS: Record<Changing, Step['kind'] | { readonly excuse: string }> = {
  'POST /v1/jobs': 'load',
  'POST /v1/jobs/lookup': 'stop',
  'POST /v1/jobs/:id/stop': 'stop',
  'POST /v1/jobs/:id/retry': 'retry',
  'POST /v1/jobs/:id/verify': 'verify',
  'POST /v1/schedules': 'load',
  'DELETE /v1/schedules/:id': 'unschedule',
  'POST /v1/cluster/setup': 'apply',
  'POST /v1/snapshots/rollback': 'rollback',
  'POST /v1/snapshots/remove': 'remove',
  'POST /v1/snapshots/hold': 'hold',
  'POST /v1/snapshots/release': 'release',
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
  'POST /v1/cluster/recovery': { excuse: 'it may lose acknowledged changes, so no promise holds' },
  'POST /v1/bench': { excuse: 'it measures real threads and sockets' },
  'POST /v1/writes/appended': { excuse: 'it only tells the open files of FUSE mounts to grow' },
  'POST /v1/plan': { excuse: 'it changes nothing' },
  'POST /v1/files/batch': { excuse: 'it only reads' },
  'POST /v1/readers/explain': { excuse: 'it changes nothing' },
  'POST /v1/readers/report': { excuse: 'it changes only the figures of a FUSE mount' },
};

/** The files of the first bucket are of 2020 or 2022. */
export const BETWEEN_FILES_MS = Date.UTC(2021, 0);

/** The values that are drawn for each field. Of the three sources, a load has one. */
export const LOAD_VALUES: Record<SpecField | 'every', readonly unknown[]> = {
  path: [],
  paths: [],
  index: Object.keys(INDEXES),
  every: ['10s'],
  keep: ['86400s', '86400s', '86400s', '20s'],
  replicas: [1, 2, 2, 2, 3, 'all'],
  on: [LABEL],
  alias: ['nightly'],
  segmentSize: [64 * 1024],
  segmented: [false],
  skipIfExists: [true, false],
  reload: [true],
  metadataOnly: [true],
  verify: [true],
  partialListing: [true],
  fileFilterRegex: ['[0-2]\\.bin'],
  include: [['*.bin']],
  exclude: [['*.tmp']],
  minSize: [1000],
  maxSize: [2000],
  modifiedAfter: [BETWEEN_FILES_MS],
  modifiedBefore: [BETWEEN_FILES_MS],
  priority: ['high', 'high', 'low'],
  keepDeleted: [true],
  evenPinned: [true],
  fit: [true, 8000],
  snapshot: [true],
  keepSnapshots: [1, 3],
  when: [MARKER],
  ifMissing: [true],
  ignoreNew: [true],
  bandwidth: [800],
  batchSize: [1],
};

export const RULE_VALUES: Record<
  Exclude<keyof ParsedBy<typeof ruleChange>, 'path'>,
  readonly unknown[]
> = {
  pinned: [true, true, true, null],
  keep: ['86400s', '20s'],
  priority: ['high', 'low', null],
  ttl: ['2s', '2s', '86400s', null],
  quota: ['8KiB', '8KiB', '48KiB', null],
  freshness: ['always', '3s', 'immutable', 'skip', null],
};
