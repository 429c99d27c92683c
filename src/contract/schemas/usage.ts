/** The response of the route for usage. */
import {
  choice,
  count,
  counts,
  described,
  flag,
  listOf,
  named,
  object,
  optional,
  path,
  text,
  type ValueOf,
} from '../../base/model/json-schema.ts';

const figures = {
  cachedBytes: described(count, 'all copies on all peers'),
  pinnedBytes: described(count, 'those of them that a pin or a snapshot keeps from eviction'),
  hits: described(count, 'reads of segments that a cache had, since each peer started'),
  misses: described(count, 'reads of segments that came from the under store'),
  hitBytes: count,
  storeBytes: described(count, 'bytes that readers got from the under store'),
  lastReadAtMs: optional(count),
};

const pathUsage = named('PathUsage', {
  path: described(path, 'the figures leave out the paths below it that have a row of their own'),
  owner: optional(text),
  ...figures,
  storeLookups: optional(
    count,
    'HEADs at the under store for files that were read through without a `freshness`, by all readers',
  ),
  quotaBytes: optional(count),
  pins: listOf(
    object({
      owner: text,
      untilMs: optional(count),
      lifted: described(flag, 'true while it exceeds the limit of its principal'),
    }),
  ),
});

const ownerUsage = named('OwnerUsage', {
  name: described(text, 'the bytes are those of the paths that it owns, the reads its own'),
  ...figures,
  ...counts('jobs', 'schedules'),
  keptBytes: optional(count, 'what counts toward `maxKept`; only with that limit'),
  kept: optional(
    listOf(
      object({ kind: choice(['pin', 'snapshot', 'held snapshot', 'load']), path, bytes: count }),
    ),
  ),
  maxKept: optional(count),
  maxJobs: optional(count),
  maxSchedules: optional(count),
});

export const usage = named('Usage', {
  paths: listOf(pathUsage, 'the largest first'),
  owners: listOf(ownerUsage, 'the largest first'),
  unanswered: listOf(text, 'members whose bytes and reads are missing'),
});

export type Usage = ValueOf<typeof usage>;
export type PathUsage = ValueOf<typeof pathUsage>;
export type OwnerUsage = ValueOf<typeof ownerUsage>;
