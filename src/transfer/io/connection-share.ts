/**
 * Shares connections to other peers among readers. There may be more clients than connections, and
 * a slow client could keep one for hours. So when a reader needs a connection and none is free, it
 * gets the one whose reader has paused longest. The paused reader later asks again, from the byte
 * that it has reached.
 *
 * Invariant: at most `maxCount` connections are open, and at most half of them to one peer. So a
 * peer that does not respond cannot use up the connections to the others.
 */
import { RingloadError } from '../../base/errors.ts';

/** A reader that takes its next bytes sooner has not paused. */
const REST_MIN_MS = 50;
const CHECK_INTERVAL_MS = 50;

export type ConnectionLease = Pick<LeaseOfOne, 'rest' | 'resume' | 'callBack' | 'end'>;

interface Waiter {
  readonly endpoint: string;
  readonly grant: () => void;
}

export class ConnectionShare {
  readonly #maxCount: number;
  readonly #waitMaxMs: number;
  #openCount = 0;
  readonly #openTo = new Map<string, number>();
  readonly #waiters = new Set<Waiter>();
  /** Paused readers, the longest pause first. */
  readonly #resting = new Set<LeaseOfOne>();
  #checkTimer: NodeJS.Timeout | undefined;

  constructor(options: { readonly maxCount: number; readonly waitMaxMs: number }) {
    this.#maxCount = options.maxCount;
    this.#waitMaxMs = options.waitMaxMs;
  }

  /** @throws overloaded when no connection became free in time, and the signal's reason */
  async lease(endpoint: string, signal: AbortSignal): Promise<ConnectionLease> {
    signal.throwIfAborted();
    const free = this.leaseNow(endpoint);
    if (free) return free;
    await this.#wait(endpoint, signal);
    return this.#leaseOf(endpoint);
  }

  /** Undefined when no connection is free. */
  leaseNow(endpoint: string): ConnectionLease | undefined {
    if (!this.#isFree(endpoint)) return undefined;
    this.#count(endpoint, 1);
    return this.#leaseOf(endpoint);
  }

  #leaseOf(endpoint: string): ConnectionLease {
    return new LeaseOfOne(endpoint, this.#resting, () => {
      this.#count(endpoint, -1);
      this.#grant();
    });
  }

  #isFree(endpoint: string): boolean {
    return this.#openCount < this.#maxCount && !this.#isCrowded(endpoint);
  }

  #isCrowded(endpoint: string): boolean {
    return (this.#openTo.get(endpoint) ?? 0) >= Math.ceil(this.#maxCount / 2);
  }

  #count(endpoint: string, by: 1 | -1): void {
    this.#openCount += by;
    const count = (this.#openTo.get(endpoint) ?? 0) + by;
    if (count === 0) this.#openTo.delete(endpoint);
    else this.#openTo.set(endpoint, count);
  }

  #wait(endpoint: string, signal: AbortSignal): Promise<void> {
    this.#checkTimer ??= setInterval(() => {
      this.#check();
    }, CHECK_INTERVAL_MS);
    return new Promise<void>((resolve, reject) => {
      const end = (): void => {
        this.#waiters.delete(waiter);
        clearTimeout(timer);
        signal.removeEventListener('abort', onAbort);
      };
      const onAbort = (): void => {
        end();
        reject(signal.reason as Error);
      };
      const timer = setTimeout(() => {
        end();
        const reason = `every connection to peers was in use for ${String(this.#waitMaxMs)} ms`;
        reject(new RingloadError('overloaded', reason));
      }, this.#waitMaxMs);
      const waiter: Waiter = {
        endpoint,
        grant: () => {
          end();
          resolve();
        },
      };
      signal.addEventListener('abort', onAbort, { once: true });
      this.#waiters.add(waiter);
    });
  }

  /** Counts the connection before its waiter wakes up, so that no other reader can take it. */
  #grant(): void {
    for (const waiter of [...this.#waiters]) {
      if (!this.#isFree(waiter.endpoint)) continue;
      this.#count(waiter.endpoint, 1);
      waiter.grant();
    }
  }

  /** Calls back one connection of a paused reader for each waiter. */
  #check(): void {
    if (this.#waiters.size === 0) {
      clearInterval(this.#checkTimer);
      this.#checkTimer = undefined;
      return;
    }
    const restedSinceMs = performance.now() - REST_MIN_MS;
    for (const { endpoint } of [...this.#waiters]) {
      for (const lease of this.#resting) {
        if (lease.restsSinceMs > restedSinceMs) return;
        if (this.#isCrowded(endpoint) && lease.endpoint !== endpoint) continue;
        lease.callBack();
        break;
      }
    }
  }
}

class LeaseOfOne {
  readonly endpoint: string;
  restsSinceMs = 0;
  readonly #resting: Set<LeaseOfOne>;
  readonly #onEnd: () => void;
  #onCalledBack: () => void = () => undefined;
  #isOver = false;

  constructor(endpoint: string, resting: Set<LeaseOfOne>, onEnd: () => void) {
    this.endpoint = endpoint;
    this.#resting = resting;
    this.#onEnd = onEnd;
  }

  /** The reader pauses. Until {@link resume}, `onCalledBack` may be called to close its connection. */
  rest(onCalledBack: () => void): void {
    if (this.#isOver) return;
    this.#onCalledBack = onCalledBack;
    this.restsSinceMs = performance.now();
    this.#resting.add(this);
  }

  /** False when the connection was called back: the lease has ended. */
  resume(): boolean {
    this.#resting.delete(this);
    return !this.#isOver;
  }

  /** Calls the connection back. False when its reader is not paused. */
  callBack(): boolean {
    if (!this.#resting.has(this)) return false;
    this.#onCalledBack();
    this.end();
    return true;
  }

  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#resting.delete(this);
    this.#onEnd();
  }
}
