/**
 * Converts the rules of paths to the form that the segment cache uses: groups of paths with a
 * policy for each.
 */
import {
  DEFAULT_POLICY,
  NO_RETENTION,
  RANK_HIGH,
  RANK_LOW,
  RANK_MEDIUM,
  RANK_PINNED,
  type GroupPolicy,
  type Retention,
} from '../cache/index/retention.ts';
import type { RuleBook } from '../cluster/rule-book.ts';

const RANKS = { high: RANK_HIGH, medium: RANK_MEDIUM, low: RANK_LOW } as const;

/**
 * @param share part of each quota that this peer may use, 0 to 1. The shares of all peers add up
 *   to 1, so the quota holds without a request to other peers.
 */
export function retentionOf(book: RuleBook, share: number): Retention {
  const policies = new Map<string, GroupPolicy>();
  const policyOf = (group: string): GroupPolicy => {
    if (group === '') return DEFAULT_POLICY;
    const known = policies.get(group);
    if (known) return known;
    const { pinned, priority, ttlMs } = book.effective(group);
    const policy: GroupPolicy = {
      rank: pinned === true ? RANK_PINNED : RANKS[priority ?? 'medium'],
      ...(ttlMs !== undefined && { ttlMs }),
      quotas: book
        .quotasOf(group)
        .map(({ path, quotaBytes }) => ({ path, bytes: Math.floor(quotaBytes * share) })),
    };
    policies.set(group, policy);
    return policy;
  };
  const paths = book.rules.map(({ path }) => path).sort();
  // Without rules every path stays in the group that it has in a cache that was just opened.
  const groupsKey = paths.length === 0 ? NO_RETENTION.groupsKey : JSON.stringify(paths);
  const pinnedPaths = paths.filter((path) => policyOf(path).rank === RANK_PINNED);
  return { groupOf: (path) => book.groupOf(path), policyOf, groupsKey, pinnedPaths };
}
