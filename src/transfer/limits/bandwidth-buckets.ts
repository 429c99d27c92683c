/**
 * Token buckets in memory that the main thread shares with all lane threads, so that a limit holds
 * for all threads together. The receiving thread charges each piece of a body and pauses while a
 * bucket that it awaits is in debt. Only the main thread refills buckets.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import type { StopSignal } from '../../base/stop-signal.ts';
import type { Urgency } from '../urgency.ts';

const SLOT_COUNT = 256;
const BALANCE_BYTES = BigInt64Array.BYTES_PER_ELEMENT;
const RATE_BYTES = Float64Array.BYTES_PER_ELEMENT;
/**
 * Shorter pauses would cost more in timers than they regulate; longer ones would react late to a
 * new rate.
 */
const REST_MIN_MS = 5;
const REST_MAX_MS = 100;

/** The buckets that one body is charged to. Plain values: sent to lane threads. */
export interface BucketShare {
  readonly charged: readonly number[];
  /** The buckets among them whose debt pauses the body. */
  readonly awaited: readonly number[];
  /** The bucket of its job. It pauses the body only until a reader waits for that. */
  readonly ofJob?: number | undefined;
}

export function awaitedOf({ awaited, ofJob }: BucketShare, isPrefetch: boolean): readonly number[] {
  return isPrefetch || ofJob === undefined ? awaited : awaited.filter((slot) => slot !== ofJob);
}

export interface Receiver {
  readonly signal: StopSignal;
  readonly urgency?: Urgency | undefined;
}

export class BandwidthBuckets {
  static readonly slotCount = SLOT_COUNT;
  readonly memory: SharedArrayBuffer;
  readonly #balances: BigInt64Array;
  readonly #rates: Float64Array;

  constructor(memory = new SharedArrayBuffer(SLOT_COUNT * (BALANCE_BYTES + RATE_BYTES))) {
    this.memory = memory;
    this.#balances = new BigInt64Array(memory, 0, SLOT_COUNT);
    this.#rates = new Float64Array(memory, SLOT_COUNT * BALANCE_BYTES, SLOT_COUNT);
  }

  balanceOf(slot: number): number {
    return Number(Atomics.load(this.#balances, slot));
  }

  /**
   * Adds tokens, up to a balance of `maxBytes`. Other threads only take tokens, so the bound holds.
   */
  fill(slot: number, bytes: number, maxBytes: number): void {
    const room = maxBytes - this.balanceOf(slot);
    Atomics.add(this.#balances, slot, BigInt(Math.floor(Math.min(bytes, room))));
  }

  /** Bytes per second, used only to estimate when a debt will be paid. */
  tellRate(slot: number, rateBps: number): void {
    this.#rates[slot] = rateBps;
  }

  reset(slot: number): void {
    Atomics.store(this.#balances, slot, 0n);
  }

  /** @returns milliseconds to pause; 0: go on */
  charge(share: BucketShare, bytes: number, isPrefetch = true): number {
    for (const slot of share.charged) Atomics.sub(this.#balances, slot, BigInt(bytes));
    return this.restMs(awaitedOf(share, isPrefetch));
  }

  /** Charges received bytes. Resolves when more may be received. */
  async pass(
    share: BucketShare,
    bytes: number,
    clock: Clock,
    { signal, urgency }: Receiver,
  ): Promise<void> {
    const isPrefetch = (): boolean => urgency?.isUrgent !== true;
    for (let ms = this.charge(share, bytes, isPrefetch()); ms > 0;) {
      await sleep(clock, ms, signal);
      ms = this.restMs(awaitedOf(share, isPrefetch()));
    }
  }

  restMs(awaited: readonly number[]): number {
    let restMs = 0;
    for (const slot of awaited) {
      const balance = this.balanceOf(slot);
      if (balance >= 0) continue;
      const paidMs = (-balance / Math.max(1, this.#rates[slot] ?? 0)) * 1000;
      restMs = Math.max(restMs, Math.min(REST_MAX_MS, Math.max(REST_MIN_MS, paidMs)));
    }
    return restMs;
  }
}
