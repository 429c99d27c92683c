/**
 * What a client needs that remembers names and asks owners directly: the ring, the rules of freshness,
 * the paths at which loads, frees and writes have changed what this peer serves, and the appends among
 * those writes. Nothing is kept for a client that is not connected.
 */
import type { Clock } from '../base/clock.ts';
import { BoundedMap } from '../base/collections/bounded-map.ts';
import type { Append } from '../base/net/append.ts';
import { formatFreshness } from '../base/model/path-rule.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { pathsBetween } from '../cluster/state/switched-paths.ts';
import { isOnRing } from '../cluster/state/records/member.ts';
import type { RuleBook } from '../cluster/state/rule-book.ts';
import type { FileChanges } from '../contract/values.ts';
import type { ReplicatedState } from '../cluster/membership/consensus/replicated-state.ts';
import { isAtOrBelow } from '../stores/path.ts';
import { cutOffError, type Currency } from '../versions/leases/currency.ts';
import type { AgeBounds } from '../cache/evidence/age-bounds.ts';
import { needsExpiries, watchExpiries } from './earlier-mounts.ts';
import { watchRefetches } from './refetches.ts';
import { snapshotPlaceOf } from '../base/model/snapshots/snapshot-path.ts';

export interface ChangeFeedOptions {
  readonly state: Pick<ReplicatedState, 'current' | 'onChange'>;
  readonly book: () => RuleBook;
  /** `host:port` of this peer, if it is a guest. */
  readonly guest: string | undefined;
  readonly currency: Pick<Currency, 'isCutOff' | 'isRefusing'>;
  readonly bounds: Pick<AgeBounds, 'borderOf'>;
  readonly patienceMs: number;
  readonly clock: Clock;
}

interface Follower {
  readonly root: string;
  readonly changed: Set<string>;
  /** By the id of the log. */
  readonly appended: BoundedMap<string, Append>;
  wake: () => void;
}

/** So that a client notices a cut network. */
const HEARTBEAT_MS = 1000;
/** A client with more unsent paths is told that all of its directory has changed. */
const UNSENT_MAX_COUNT = 1000;

export class ChangeFeed {
  readonly #options: ChangeFeedOptions;
  readonly #followers = new Set<Follower>();
  readonly #unsubscribe: () => void;
  #isClosed = false;

  constructor(options: ChangeFeedOptions) {
    this.#options = options;
    let before = options.state.current;
    this.#unsubscribe = options.state.onChange((after, { isSnapshot }) => {
      if (this.#followers.size > 0) {
        for (const path of isSnapshot ? [undefined] : pathsBetween(before, after)) {
          this.changed(path);
        }
        const isSameRing = before.members === after.members && before.epoch === after.epoch;
        if (!isSameRing || before.rules !== after.rules) this.#wakeAll();
      }
      before = after;
    });
  }

  /** @param path a file or directory. Undefined: any path may have changed. */
  changed(path: string | undefined): void {
    for (const { root, changed, wake } of this.#followers) {
      const isAll = path === undefined || isAtOrBelow(path, root);
      if (!isAll && !isAtOrBelow(root, path)) continue;
      const isFull = changed.size >= UNSENT_MAX_COUNT;
      if (isAll || isFull) changed.clear();
      if (!changed.has(root)) changed.add(isAll || isFull ? root : path);
      wake();
    }
  }

  /** The settings of the stores decide about freshness too. */
  storesChanged(): void {
    this.#wakeAll();
  }

  appended(append: Append): void {
    for (const { root, appended, wake } of this.#followers) {
      const isNews = append.sizeBytes > (appended.get(append.logId)?.sizeBytes ?? 0);
      if (!isNews || !isAtOrBelow(root, append.path)) continue;
      appended.set(append.logId, append);
      wake();
    }
  }

  /**
   * @param release of the client, if it is Ringload's
   * @throws no_leader while this peer refuses reads, so that the client follows another one
   */
  follow(root: string, signal: AbortSignal, release?: string): AsyncIterable<FileChanges> {
    if (this.#options.currency.isRefusing) throw cutOffError();
    return this.#lines(root, signal, release);
  }

  async *#lines(root: string, signal: AbortSignal, release?: string): AsyncGenerator<FileChanges> {
    const { state, book, guest, currency, bounds, clock } = this.#options;
    const appended = new BoundedMap<string, Append>(UNSENT_MAX_COUNT);
    const follower: Follower = { root, changed: new Set(), appended, wake: () => undefined };
    const wake = (): void => {
      follower.wake();
    };
    let sentMembers: ClusterState['members'] | undefined;
    let sentEpoch: number | undefined;
    let sentRules: string | undefined;
    const newRefetches = watchRefetches(root);
    const newExpiries = needsExpiries(release) ? watchExpiries(root, bounds, clock) : undefined;
    this.#followers.add(follower);
    signal.addEventListener('abort', wake);
    try {
      while (!signal.aborted && !this.#isClosed) {
        const woken = new Promise<void>((resolve) => (follower.wake = resolve));
        const { members, epoch } = state.current;
        const freshness = freshnessAt(root, book());
        const rules = JSON.stringify(freshness);
        // Names that a client trusts for ever may have come under a rule.
        if (sentRules !== undefined && rules !== sentRules) follower.changed.add(root);
        // The client must not go on serving what this peer refuses.
        const { isRefusing } = currency;
        if (isRefusing) follower.changed.add(root);
        for (const path of newExpiries?.(state.current) ?? []) follower.changed.add(path);
        const refetched = newRefetches(state.current);
        const line: FileChanges = {
          ...(currency.isCutOff && { isCutOff: true }),
          ...((members !== sentMembers || epoch !== sentEpoch) && {
            ring: ringOf(state.current),
            patienceMs: this.#options.patienceMs,
            ...(guest !== undefined && { guest }),
          }),
          ...(rules !== sentRules && { freshness }),
          ...(refetched.length > 0 && { refetched }),
          ...(follower.changed.size > 0 && { changed: [...follower.changed] }),
          ...(appended.size > 0 && { appended: [...appended.values()] }),
        };
        [sentMembers, sentEpoch, sentRules] = [members, epoch, rules];
        follower.changed.clear();
        appended.clear();
        yield line;
        if (isRefusing) return;
        const timer = clock.setTimer(HEARTBEAT_MS, wake);
        await woken;
        timer.cancel();
      }
    } finally {
      signal.removeEventListener('abort', wake);
      this.#followers.delete(follower);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#wakeAll();
  }

  #wakeAll(): void {
    for (const { wake } of this.#followers) wake();
  }
}

function ringOf({ members, placement }: ClusterState): NonNullable<FileChanges['ring']> {
  return [...members.values()]
    .filter(isOnRing)
    .map(({ id, address, weight, state, zone, slow }) => ({
      id,
      address,
      weight,
      isSuspect: state !== 'up' || slow !== undefined,
      ...(slow && { isSlow: true }),
      ...(placement === 'zones' && { zone }),
    }));
}

/** What is in force at the root, and where that changes below it. No freshness concerns a versioned path. */
function freshnessAt(root: string, book: RuleBook): NonNullable<FileChanges['freshness']> {
  if (snapshotPlaceOf(root)) return [];
  const ruled = book.rules.flatMap(({ path, freshness }) => (freshness === undefined ? [] : path));
  const below = [...ruled, ...book.live.borders].filter((path) => isAtOrBelow(root, path));
  return [...new Set([root, ...below])].flatMap((path) => {
    // A store inside a live one must not inherit `always`.
    const { freshness = path === root ? undefined : 'immutable' } = book.effective(path);
    return freshness === undefined ? [] : [{ path, value: formatFreshness(freshness) }];
  });
}
