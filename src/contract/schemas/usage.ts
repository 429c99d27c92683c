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
  lastReadAtMs: optional(
    count,
    'of a path: by any principal, also in the rows below it. It outlasts restarts',
  ),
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
      object({
        kind: choice(['pin', 'snapshot', 'held snapshot', 'load']),
        id: optional(text, 'of the snapshot'),
        path,
        bytes: count,
        tag: optional(
          text,
          "the principal's tag that keeps the snapshot, or its pinned versioned path",
        ),
      }),
    ),
  ),
  maxKept: optional(count),
  maxJobs: optional(count),
  maxSchedules: optional(count),
});

const room = named('CacheRoom', {
  capacityBytes: count,
  usedBytes: count,
  protectedBytes: described(count, 'what snapshots and pins keep from eviction'),
  snapshotBytes: described(count, 'what snapshots keep'),
  freeBytes: described(count, 'room for new data: it is unused, or its data can be evicted'),
  fullestPercent: described(count, 'the protected share of the cache that has the highest'),
});

const unread = named('UnreadSnapshots', {
  path,
  bytes: described(count, 'all copies of all its snapshots, without the parts that are pinned'),
  loadedAtMs: described(count, 'when its current snapshot was made'),
  lastReadAtMs: optional(count, 'by any principal; absent if no read is known'),
  isOfOthers: optional(flag, 'true if the caller may not remove them'),
});

export const usage = named('Usage', {
  room: optional(room, 'of the members that have responded'),
  readsOf: optional(
    text,
    'present unless the caller is an admin: hits, misses and their bytes are only those of this principal',
  ),
  isPartial: optional(flag, 'true if the caller has paths of its own, and `paths` has only these'),
  sparedBytes: optional(
    count,
    'the sum of `hitBytes`: what readers got from the caches in place of the under store',
  ),
  unread: optional(
    listOf(unread),
    'the largest snapshot directories that nobody has read for 7 days, holds, loads or pins',
  ),
  paths: listOf(pathUsage, 'the largest first'),
  owners: listOf(ownerUsage, 'the largest first'),
  unanswered: listOf(text, 'members whose bytes and reads are missing'),
});

export type Usage = ValueOf<typeof usage>;
export type PathUsage = ValueOf<typeof pathUsage>;
export type OwnerUsage = ValueOf<typeof ownerUsage>;
