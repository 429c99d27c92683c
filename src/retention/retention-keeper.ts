/**
 * Applies the rules of paths to the segment cache whenever a rule or this peer's share of the
 * quotas changes. Removes expired segments regularly.
 */
import type { Clock, Timer } from '../base/clock.ts';
import { toRingloadError, errorFields } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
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
import type { SegmentCache } from '../cache/segment-cache.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import type { RuleBook } from '../cluster/state/rule-book.ts';
import { unprotectedAt } from '../cluster/state/narrow-pins.ts';
import { jobsWithFewerCopies } from '../cluster/state/inherited-copies.ts';
import { reachOf } from '../cluster/state/records/guests.ts';
import { touches } from '../cluster/state/records/loaded-paths.ts';

export interface RetentionOptions {
  readonly cache: Pick<SegmentCache, 'setRetention' | 'expire'>;
  readonly state: { readonly current: ClusterState; onChange(listener: () => void): () => void };
  /** Must return the same object until a rule changes. */
  readonly book: () => RuleBook;
  /** This peer's share of the ring. */
  readonly share: () => number;
  /** True at a guest. Pins are meant for the ring's copies, and would let readers fill a guest's disk for good. */
  readonly ignoresPins: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Time between two removals of expired segments: a tenth of the shortest time in the rules, within
 * these limits.
 */
const SWEEP_MIN_MS = 1000;
const SWEEP_MAX_MS = 60_000;

export class RetentionKeeper {
  readonly #options: RetentionOptions;
  readonly #unsubscribe: () => void;
  #seen: { readonly book: RuleBook; readonly share: number; readonly narrowed: string } | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: RetentionOptions) {
    this.#options = options;
    this.#unsubscribe = options.state.onChange(() => {
      this.#follow();
    });
    this.#follow();
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#timer?.cancel();
  }

  #follow(): void {
    const { state, cache, book: currentBook, share: currentShare, logger } = this.#options;
    // Why: without a cluster id this peer has not read its log yet, and unknown rules may apply.
    if (state.current.clusterId === undefined || this.#isClosed) return;
    const [book, share] = [currentBook(), currentShare()];
    const { current } = state;
    const pins = current.pins.some(({ isNarrowed }) => isNarrowed) ? current.pins : [];
    const narrowed = JSON.stringify([
      pins.map((it) => [it.isLifted, it.isNarrowed, it.others?.ids.at(-1)]),
      book.rules.length > 0 && jobsWithFewerCopies(current).map(({ id }) => id),
    ]);
    if (this.#seen?.book === book && this.#seen.share === share && this.#seen.narrowed === narrowed)
      return;
    this.#seen = { book, share, narrowed };
    cache
      .setRetention(retentionOf(book, share, this.#options.ignoresPins, current))
      .catch((thrown: unknown) => {
        logger.warn(
          'the rules of paths could not be applied to all cached segments',
          errorFields(thrown),
        );
      });
    this.#scheduleSweep();
  }

  #scheduleSweep(): void {
    const { clock, cache, logger } = this.#options;
    this.#timer?.cancel();
    const times = (this.#seen?.book.rules ?? []).flatMap(({ ttlMs }) => ttlMs ?? []);
    if (times.length === 0 || this.#isClosed) return;
    const delayMs = Math.min(SWEEP_MAX_MS, Math.max(SWEEP_MIN_MS, Math.min(...times) / 10));
    this.#timer = clock.setTimer(delayMs, () => {
      cache
        .expire()
        .then((count) => {
          if (count > 0) logger.info('segments have expired', { count });
        })
        .catch((thrown: unknown) => {
          logger.warn('expired segments could not be removed', {
            reason: toRingloadError(thrown).message,
          });
        })
        .finally(() => {
          this.#scheduleSweep();
        });
    });
  }
}

const RANKS = { high: RANK_HIGH, medium: RANK_MEDIUM, low: RANK_LOW } as const;

/**
 * Converts the rules of paths to what the segment cache uses: groups of paths, each with a policy.
 * @param share part of each quota that this peer may use, 0 to 1. The shares of all peers add up
 *   to 1, so the quota holds without a request to other peers.
 */
export function retentionOf(
  book: RuleBook,
  share: number,
  ignoresPins = false,
  state?: Pick<ClusterState, 'pins' | 'rules' | 'jobs'>,
): Retention {
  const fewer = state ? jobsWithFewerCopies(state) : [];
  const policies = new Map<string, GroupPolicy>();
  const policyOf = (group: string): GroupPolicy => {
    if (group === '') return DEFAULT_POLICY;
    const known = policies.get(group);
    if (known) return known;
    const { pinned, priority, ttlMs } = book.effective(group);
    const plain: GroupPolicy = {
      rank: RANKS[priority ?? 'medium'],
      ...(ttlMs !== undefined && { ttlMs }),
      quotas: book
        .quotasOf(group)
        .map(({ path, quotaBytes }) => ({ path, bytes: Math.floor(quotaBytes * share) })),
    };
    const later = state && unprotectedAt(state, group)?.ids;
    const jobs = fewer
      .flatMap(({ id, spec }) => (touches(reachOf(spec), group) ? id : []))
      .concat(later ?? []);
    const others = (later ?? jobs.length > 0) && { ...plain, jobs, withReads: !!later };
    const policy: GroupPolicy =
      pinned === true && !ignoresPins
        ? { ...plain, rank: RANK_PINNED, ...(others && { others }) }
        : plain;
    policies.set(group, policy);
    return policy;
  };
  const paths = book.rules.map(({ path }) => path).sort();
  // Without rules, keep the grouping that a cache has when it is opened, so that no segment changes its
  // group.
  const groupsKey = paths.length === 0 ? NO_RETENTION.groupsKey : JSON.stringify(paths);
  const pinnedPaths = paths.filter((path) => policyOf(path).rank === RANK_PINNED);
  const groupOf = (path: string): string => book.groupOf(path);
  return { groupOf, policyOf, groupsKey, groupPaths: paths, pinnedPaths };
}
