/**
 * This peer's lease. While it lasts, the peer has applied every change that was acknowledged.
 *
 * The leader grants a lease together with its revision of the changes. It acknowledges no later change before
 * the holder has applied it or the lease has run out. The holder counts the lease from before its request, by
 * its monotonic clock, so no delay and no pause can make it longer.
 *
 * A peer renews its lease for a while after each read or write, so an idle peer sends no such requests.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import { type Call } from '../../base/calls/peer-call.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import type { FollowedMounts } from '../../stores/mounts.ts';
import type { LeaderLine } from './leader-line.ts';

export const LEASE_MS = 2500;
const RENEW_MS = 500;
const RETRY_MS = 100;
export const CATCH_UP_MAX_MS = 30_000;
const WANTED_MS = 30_000;

/**
 * A lease. It ends `forMs` after the holder has sent its request, and is usable once the holder has applied
 * `revision`.
 */
export interface LeaseGrant {
  readonly revision: number;
  readonly forMs: number;
}

export interface ReadLeaseOptions {
  /** Present at a guest, whose `line` leads to its upstream member and not to the leader. See `guest-leases.ts`. */
  readonly askHost: ((host: PeerId) => Promise<LeaseGrant>) | undefined;
  readonly calls: {
    readonly changesLease: Call<null, number>;
    readonly changesApplied: Call<number, boolean>;
  };
  readonly changes: ChangesInForce;
  readonly line: LeaderLine;
  readonly followed: Pick<FollowedMounts, 'areInForce'>;
  /** This peer tells the leader that it has applied a revision only when this has resolved too. */
  readonly afterApplied: () => Promise<unknown> | undefined;
  readonly clock: Clock;
}

export class ReadLease {
  /** True while the first request for a lease is under way, after a time without one. */
  isExpected = false;
  readonly #options: ReadLeaseOptions;
  readonly #closed = new AbortController();
  readonly #listeners: (() => void)[] = [];
  #untilMs = -Infinity;
  #wantedUntilMs = -Infinity;
  #isRenewing = false;
  #dropCount = 0;

  constructor(options: ReadLeaseOptions) {
    const { calls, followed } = options;
    this.#options = options;
    calls.changesApplied.handle(async (revision) => {
      if (!(await this.#applied(revision, LEASE_MS))) return false;
      await followed.areInForce();
      await options.afterApplied();
      return true;
    });
  }

  /** How much longer the lease lasts. Zero or less: there is none. */
  get leftMs(): number {
    return this.#untilMs - this.#options.clock.nowMs();
  }

  /** Calls the listener with each new lease, and when it is dropped. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Gets a lease and renews it for a while. */
  want(): void {
    this.#wantedUntilMs = this.#options.clock.nowMs() + WANTED_MS;
    if (!this.#isRenewing) void this.#renewWhileNeeded();
  }

  /** Gives up the lease, and ignores the response to a request that is under way. */
  drop(): void {
    this.#dropCount += 1;
    this.#untilMs = -Infinity;
    for (const listener of this.#listeners) listener();
  }

  close(): void {
    this.#closed.abort();
  }

  async #renewWhileNeeded(): Promise<void> {
    const { clock, line } = this.#options;
    const { signal } = this.#closed;
    this.#isRenewing = this.isExpected = true;
    while (clock.nowMs() < this.#wantedUntilMs && !signal.aborted) {
      const isRenewed = await line.ask((leader) => this.#renew(leader)).catch(() => false);
      this.isExpected = false;
      await sleep(clock, isRenewed ? RENEW_MS : RETRY_MS, signal).catch(() => undefined);
    }
    this.#isRenewing = this.isExpected = false;
  }

  async #renew(leader: PeerId): Promise<boolean> {
    const { calls, askHost, clock, followed } = this.#options;
    const [askedMs, dropCount] = [clock.nowMs(), this.#dropCount];
    const { revision, forMs } = askHost
      ? await askHost(leader)
      : { revision: await calls.changesLease.ask(leader, null), forMs: LEASE_MS };
    // A peer that lags waits here and asks for no further lease, because each lease would make changes wait
    // for it.
    if (!(await this.#applied(revision, CATCH_UP_MAX_MS))) return false;
    if (!(await followed.areInForce()) || dropCount !== this.#dropCount) return false;
    this.#untilMs = Math.max(this.#untilMs, askedMs + forMs);
    for (const listener of this.#listeners) listener();
    return this.leftMs > RENEW_MS;
  }

  /** False if this peer has not applied that revision in time. */
  #applied(revision: number, timeoutMs: number): boolean | Promise<boolean> {
    const { changes, clock } = this.#options;
    const { signal } = this.#closed;
    const isApplied = (): boolean => changes.log.revision >= revision;
    if (isApplied() || signal.aborted) return isApplied();
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        unfollow();
        signal.removeEventListener('abort', end);
        resolve(isApplied());
      };
      const timer = clock.setTimer(timeoutMs, end);
      const unfollow = changes.onChange(() => {
        if (isApplied()) end();
      });
      signal.addEventListener('abort', end);
    });
  }
}
