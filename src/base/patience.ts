/**
 * Extra time for a timeout, learned from delays that turned out to be harmless.
 *
 * On a crowded host a healthy process stands still for seconds. A fixed timeout takes it for dead, and
 * the election or the new link that follows adds to the load. So whoever judges silence records each
 * delay after which the other side was alive after all, and its own stalls, as Lifeguard does for SWIM.
 * The timeout then grows by a multiple of the longest recent delay, and shrinks again on a calm host.
 */

/** The next delay may be this many times as long as the longest recent one. */
const MARGIN = 4;
const HALF_LIFE_MS = 20_000;
/** The extra time is at most this many times the timeout. */
const EXTRA_MAX_FACTOR = 4;
/** A delay of more than this many timeouts is an outage: no extra time would have covered it. */
const OUTAGE_FACTOR = 10;
/** Extra time below this share of the timeout is dropped: the timeout itself covers such delays. */
const NOISE_SHARE = 0.25;

export class Patience {
  readonly #timeoutMs: number;
  #extraMs = 0;
  #notedAtMs = 0;

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  /** Records that something came `delayMs` later than it was due. */
  note(delayMs: number, nowMs: number): void {
    if (delayMs <= 0 || delayMs > OUTAGE_FACTOR * this.#timeoutMs) return;
    const extraMs = Math.min(MARGIN * delayMs, EXTRA_MAX_FACTOR * this.#timeoutMs);
    if (extraMs <= this.extraMs(nowMs)) return;
    this.#extraMs = extraMs;
    this.#notedAtMs = nowMs;
  }

  /** Records that the timeout was too short, by an unknown time. It grows by its first length. */
  backOff(nowMs: number): void {
    this.note((this.extraMs(nowMs) + this.#timeoutMs) / MARGIN, nowMs);
  }

  extraMs(nowMs: number): number {
    if (this.#extraMs === 0) return 0;
    const extraMs = this.#extraMs * 2 ** ((this.#notedAtMs - nowMs) / HALF_LIFE_MS);
    if (extraMs >= NOISE_SHARE * this.#timeoutMs) return extraMs;
    this.#extraMs = 0;
    return 0;
  }
}
