/** What a load would do, told before anything moves. */
import { failedFile, fit, listedCounters, newerCount, spec } from './job-status.ts';
import {
  choice,
  count,
  counts,
  described,
  either,
  flag,
  listOf,
  named,
  object,
  optional,
  path,
  peerId,
  text,
  type ValueOf,
} from '../../../base/model/json-schema.ts';
import { changeTotals, fileChange } from '../../../base/model/reports/file-changes.ts';
import { PRIORITIES } from '../../../base/model/path-rule.ts';

const plannedPeer = object({
  peerId,
  address: text,
  capacityBytes: optional(count, 'absent if the peer did not tell'),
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
  spec,
  complete: described(flag, 'false if the time was over before the end of the listing'),
  coveredTo: optional(path, 'the last path of an incomplete plan'),
  fit,
  fits: described(flag, 'false if the load cannot succeed as the cluster is'),
  wantedReplicaCount: optional(
    count,
    'present if the load makes fewer copies than this, for lack of peers or room',
  ),
  warnings: listOf(text, 'if the load does not fit, the first ones say why'),
  caveats: optional(listOf(text), 'as in the status of the job'),
  counters: described(
    object({ ...listedCounters, ...counts('ufsBytes', 'copiedBytes'), removedFiles: newerCount }),
    'what the counters of the job will be',
  ),
  changes: optional(
    object({
      snapshot: described(text, 'the id of the current snapshot'),
      complete: described(flag, 'false if the time was over before all files were compared'),
      differs: flag,
      totals: optional(changeTotals, 'absent if the store does not list in the order of paths'),
      examples: optional(listOf(fileChange), 'with `totals`: the first ten'),
    }),
    'of a further snapshot of a directory: how its files differ from those that readers get',
  ),
  crossZoneBytes: optional(
    count,
    'the part of copiedBytes that goes from one zone to another; absent with fewer than two zones',
  ),
  filtered: listOf(
    object({ filter: text, ...counts('files', 'bytes') }),
    'what each filter leaves out; a file counts for the first one that refuses it',
  ),
  storeRequests: described(
    object(counts('list', 'head', 'get')),
    'requests of the load to the store',
  ),
  peers: listOf(plannedPeer),
  evictions: listOf(eviction, 'the largest ones, at most 100'),
  failedFiles: listOf(failedFile, 'paths that could not be listed, at most 100'),
  time: optional(
    object(counts('minMs', 'maxMs', 'jobs')),
    'drawn from the newest loads of a similar kind; absent when there is none',
  ),
});

export type LoadPlan = ValueOf<typeof loadPlan>;
export type PlannedCounters = LoadPlan['counters'];
export type FilteredFiles = LoadPlan['filtered'][number];
export type PlannedPeer = ValueOf<typeof plannedPeer>;
export type PlannedEviction = ValueOf<typeof eviction>;

const lockPlan = named('LockPlan', {
  ...counts('fileCount', 'bytes'),
  missingCount: described(count, 'the files whose versions the store cannot supply'),
});

export const lockPlanEvent = either(
  object({
    missing: listOf(failedFile),
    offset: described(count, 'the number of missing files before these; a line may be repeated'),
  }),
  object({ report: lockPlan }),
);

export type LockPlan = ValueOf<typeof lockPlan>;
export type LockPlanEvent = ValueOf<typeof lockPlanEvent>;
