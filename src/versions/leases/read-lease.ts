/**
 * The lease under which this peer is current: it has applied every change that was acknowledged.
 *
 * The leader grants a lease with its revision of the changes, and acknowledges no later change before the
 * holder has applied it or the lease has run out. The holder counts the lease from before its request, by
 * its monotonic clock, so no delay and no pause can lengthen it. A peer asks for leases while a mount takes
 * writes, and for a while after each read. So an idle peer of read-only stores sends nothing for them.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import { type Call } from '../../base/calls/peer-call.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import type { LeaderLine } from './leader-line.ts';

export const LEASE_MS = 2500;
const RENEW_MS = 500;
const RETRY_MS = 100;
export const CATCH_UP_MAX_MS = 30_000;
const WANTED_MS = 30_000;

/** A lease for so long from before its request, which begins when that revision is applied. */
export interface LeaseGrant {
  readonly revision: number;
  readonly forMs: number;
}

export interface ReadLeaseOptions {
  /** Of a guest, whose `line` leads to its host: see `guest-leases.ts`. */
  readonly askHost: ((host: PeerId) => Promise<LeaseGrant>) | undefined;
  readonly calls: {
    readonly changesLease: Call<null, number>;
    readonly changesApplied: Call<number, boolean>;
  };
  readonly changes: ChangesInForce;
  readonly line: LeaderLine;
  /** What the leader has to wait for, too, when this peer has applied a revision. */
  readonly afterApplied: () => Promise<unknown> | undefined;
  /** The mounts on which this peer takes writes. */
  readonly writableMounts: () => readonly string[];
  readonly clock: Clock;
}

export class ReadLease {
  /** The first request after a time without reads is under way. */
  isExpected = false;
  /** Called when {@link mounts} has changed. */
  onMounts: () => void = () => undefined;
  readonly #options: ReadLeaseOptions;
  readonly #closed = new AbortController();
  readonly #listeners: (() => void)[] = [];
  #mounts: readonly string[] = [];
  #untilMs = -Infinity;
  #wantedUntilMs = -Infinity;
  #isRenewing = false;
  #dropCount = 0;

  constructor(options: ReadLeaseOptions) {
    const { calls, changes } = options;
    this.#options = options;
    const onApplied = (isApplied: boolean): boolean | Promise<boolean> =>
      isApplied && (options.afterApplied()?.then(() => true) ?? true);
    calls.changesApplied.handle((revision) => {
      const applied = this.#applied(revision, LEASE_MS);
      return typeof applied === 'boolean' ? onApplied(applied) : applied.then(onApplied);
    });
    let { mounts } = changes.log;
    changes.onChange(() => {
      if (mounts === changes.log.mounts) return;
      ({ mounts } = changes.log);
      this.takeMounts();
    });
    this.takeMounts();
  }

  /** The mounts that take writes, here or at another peer. */
  get mounts(): readonly string[] {
    return this.#mounts;
  }

  /** Not positive without a lease. */
  get leftMs(): number {
    return this.#untilMs - this.#options.clock.nowMs();
  }

  /** Calls the listener with each new lease, and when it is dropped. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** The mount that takes writes of the path. */
  mountOf(path: string): string | undefined {
    return this.#mounts.find((mount) => isAtOrBelow(mount, path));
  }

  /** Must be called after each change of this peer's mounts. */
  takeMounts(): void {
    const { changes, writableMounts } = this.#options;
    // In reverse order an inner mount comes before the one around it.
    const mounts = [...new Set([...writableMounts(), ...changes.log.mounts])].sort().reverse();
    if (mounts.join('\n') === this.#mounts.join('\n')) return;
    this.#mounts = mounts;
    this.onMounts();
    if (!this.#isRenewing) void this.#renewWhileNeeded();
  }

  /** Keeps the lease for a while, also if no mount takes writes. */
  want(): void {
    this.#wantedUntilMs = this.#options.clock.nowMs() + WANTED_MS;
    if (!this.#isRenewing) void this.#renewWhileNeeded();
  }

  /** Gives up the lease, and one that is on its way. */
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
    while ((this.#mounts.length > 0 || clock.nowMs() < this.#wantedUntilMs) && !signal.aborted) {
      const isRenewed = await line.ask((leader) => this.#renew(leader)).catch(() => false);
      this.isExpected = false;
      await sleep(clock, isRenewed ? RENEW_MS : RETRY_MS, signal).catch(() => undefined);
    }
    this.#isRenewing = this.isExpected = false;
  }

  async #renew(leader: PeerId): Promise<boolean> {
    const { calls, askHost, clock } = this.#options;
    const [askedMs, dropCount] = [clock.nowMs(), this.#dropCount];
    const { revision, forMs } = askHost
      ? await askHost(leader)
      : { revision: await calls.changesLease.ask(leader, null), forMs: LEASE_MS };
    // A peer that lags asks for no further lease: each one would make writes wait for it.
    if (!(await this.#applied(revision, CATCH_UP_MAX_MS))) return false;
    if (dropCount !== this.#dropCount) return false;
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
