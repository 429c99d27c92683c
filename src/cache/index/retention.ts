/**
 * What the cache keeps longer, and what it evicts earlier. Paths with the same rules form a group,
 * and each segment knows its group. So a changed rule takes effect without a look at every segment,
 * unless the groups themselves change.
 */

import { RingloadError } from '../../base/errors.ts';
import { formatSize } from '../../base/units.ts';

/**
 * Ranks, in the order in which they are evicted. On trial: read through, and not in the stable part
 * (see `read-policy.ts`).
 */
export const RANK_ON_TRIAL = 0;
/** Read through, and in the stable part. */
export const RANK_STABLE = 1;
/** Loaded, and neither loaded again nor read for a long time. */
export const RANK_IDLE = 2;
export const RANK_LOW = 3;
export const RANK_MEDIUM = 4;
export const RANK_HIGH = 5;
/** Never evicted. */
export const RANK_PINNED = 6;
export type Rank = 0 | 1 | 2 | 3 | 4 | 5 | 6;
export const RANK_COUNT = 7;

/** A set of ranks, with one bit for each. */
export type Ranks = number;
export const NO_RANKS: Ranks = 0;
/** What any fill may evict. */
export const SPARE_RANKS: Ranks = (1 << RANK_ON_TRIAL) | (1 << RANK_IDLE);

export function ranksUpTo(rank: Rank): Ranks {
  return (2 << rank) - 1;
}

export function hasRank(ranks: Ranks, rank: Rank): boolean {
  return (ranks & (1 << rank)) !== 0;
}

/**
 * Why a segment comes into the cache. `wanted`: it is loaded. `sparing`: it is loaded, and may not
 * displace other loaded data. `further`: repair copies it although another owner has it, so it may not
 * displace data of its own rank, which may have no other copy. `trial`: a reader needs it.
 */
export type Admission = 'wanted' | 'sparing' | 'further' | 'trial';

/** The most that a fill may evict. */
export const EVICTABLE: Readonly<Record<Exclude<Admission, 'further'>, Ranks>> = {
  wanted: ranksUpTo(RANK_HIGH),
  sparing: ranksUpTo(RANK_STABLE),
  trial: ranksUpTo(RANK_IDLE),
};

/** @param rank of the segment that comes in */
export function evictableBy(admission: Admission, rank: GroupPolicy['rank']): Ranks {
  return admission === 'further' ? ranksUpTo((rank - 1) as Rank) : EVICTABLE[admission];
}

export interface Quota {
  /** All groups at or below this path share the quota. */
  readonly path: string;
  /** The part of the quota that this peer may use. */
  readonly bytes: number;
}

/** The segments that these jobs have loaded. */
export interface Others {
  readonly jobs: readonly string[];
  /** And those that were read through. */
  readonly withReads: boolean;
}

export interface GroupPolicy {
  readonly rank: typeof RANK_LOW | typeof RANK_MEDIUM | typeof RANK_HIGH | typeof RANK_PINNED;
  /** Segments are evicted after this time in the cache, unless they are pinned or leased. */
  readonly ttlMs?: number;
  readonly quotas: readonly Quota[];
  /** Under a pin: the policy for the segments that it does not protect. */
  readonly others?: GroupPolicy & Others;
}

export interface Retention {
  /** The group of a path. It stays the same as long as `groupsKey` does. */
  groupOf(path: string): string;
  policyOf(group: string): GroupPolicy;
  /** A text that changes whenever a path may have moved to another group. */
  readonly groupsKey: string;
  /** The paths of the groups: a path moves only if one above it comes or goes. Absent: unknown. */
  readonly groupPaths?: readonly string[];
  /** The paths of the rules that pin, for messages. Absent: none. */
  readonly pinnedPaths?: readonly string[];
}

export const DEFAULT_POLICY: GroupPolicy = { rank: RANK_MEDIUM, quotas: [] };

export const NO_RETENTION: Retention = {
  groupOf: () => '',
  policyOf: () => DEFAULT_POLICY,
  groupsKey: '',
  groupPaths: [],
};

/** The error of a reservation for which a quota has no space. */
export function quotaFull(path: string, lengthBytes: number, quota: Quota): RingloadError {
  return new RingloadError(
    'cache_full',
    `the cache has no room for ${path}: the quota of ${quota.path} allows ` +
      `${formatSize(quota.bytes)} on this peer, and pins, snapshots or running loads take all of it`,
    { details: { lengthBytes, quotaBytes: quota.bytes } },
  );
}
