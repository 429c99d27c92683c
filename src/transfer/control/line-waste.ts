/**
 * Decides whether the line to an endpoint can afford to give up a connection. Pure.
 *
 * What the endpoint has already sent on that connection is sent again. On a full line that gains nothing:
 * TCP lets some connections starve there for seconds, while the others use their part. So a full line may
 * waste only a tiny share of its bytes. A line is full while it brings a good part of what it has brought at
 * best, and until starved connections have had the time to recover. That time shrinks with the rate: on a fast
 * line each connection has many packets in flight, and a lost one does not stop it.
 */
import { MIB } from '../../base/units.ts';

const WINDOW_MS = 400;
const FULL_SHARE = 1 / 3;
/** What each window leaves of the best rate, since a line may become slower. */
const BEST_KEPT = 0.99;
/** The largest send buffer of Linux, by default. */
const SENT_MAX_BYTES = 4 * MIB;
const WASTED_SHARE = 1 / 400;
const SAVED_MAX_BYTES = 8 * SENT_MAX_BYTES;
/** What the line brings in this time may be wasted in advance. */
const ADVANCE_MS = 40;

export class LineWaste {
  readonly #recoveryMs: number;
  #window = { bytes: 0, ms: 0 };
  /** Bytes in a millisecond. */
  #bestRate = 0;
  #fullMs = -Infinity;
  #savedBytes = 0;

  constructor(recoveryMs: number) {
    this.#recoveryMs = recoveryMs;
  }

  /** @param requestRate what one request has usually brought in a millisecond */
  received(bytes: number, elapsedMs: number, nowMs: number, requestRate: () => number): void {
    this.#savedBytes = Math.min(SAVED_MAX_BYTES, this.#savedBytes + bytes * WASTED_SHARE);
    this.#window.bytes += bytes;
    this.#window.ms += elapsedMs;
    if (this.#window.ms < WINDOW_MS) return;
    const rate = this.#window.bytes / this.#window.ms;
    this.#window = { bytes: 0, ms: 0 };
    this.#bestRate = Math.max(rate, requestRate(), BEST_KEPT * this.#bestRate);
    if (rate > FULL_SHARE * this.#bestRate) this.#fullMs = nowMs;
  }

  /** @returns whether a request that lacks so many bytes may be given up, which is then counted */
  spend(missingBytes: number, nowMs: number): boolean {
    const recoveryMs = Math.min(this.#recoveryMs, SAVED_MAX_BYTES / this.#bestRate);
    if (recoveryMs < WINDOW_MS || nowMs - this.#fullMs >= recoveryMs) return true;
    const wastedBytes = Math.min(missingBytes, SENT_MAX_BYTES);
    if (wastedBytes > this.#savedBytes + this.#bestRate * ADVANCE_MS) return false;
    this.#savedBytes -= wastedBytes;
    return true;
  }
}
