/**
 * Decides how many lanes an endpoint gets: more while more lanes bring more bytes, fewer when the
 * store asks to slow down.
 *
 * Once a second the rate of the last round is compared with the best one so far. While orders wait,
 * the limit grows by a quarter after each round that was at least 5% better. It also grows after
 * every fifth round without growth, because the best rate of a store changes. Growth that brings nothing
 * is taken back: on a full link more connections only lose more packets, and some of them starve.
 * Throttling halves the limit, and it stays there for two seconds. Pure.
 *
 * Small objects wait for the store longer than they take to arrive, so they need many lanes soon. At
 * first the limit then doubles four times a second, until a round is not better than the best one. It
 * does so only while a response takes less than 400 ms.
 */
const ROUND_MS = 1000;
/** Objects are small when the mean answer of a round is. */
const SMALL_MAX_BYTES = 1024 * 1024;
const QUICK_ROUND_MS = 250;
const QUICK_GROWTH = 2;
const QUICK_RESPONSE_MAX_MS = 400;
const LIMIT_START = 16;
const LIMIT_MIN = 2;
const GROWTH = 1.25;
const BETTER = 1.05;
const TRY_AGAIN_ROUNDS = 5;
const REST_MS = 2000;

export class LaneLimit {
  readonly #max: number;
  #limit: number;
  #roundMs = 0;
  #roundBytes = 0;
  #roundCount = 0;
  /** What the running responses had brought when the round began. */
  #earlierBytes = 0;
  /** The limit without the growth that this round tries. */
  #provenLimit = Infinity;
  /** No round was worse than the best one yet. */
  #isStarting = true;
  #bestRate = 0;
  #roundsSinceGrowth = 0;
  #throttledMs = -Infinity;

  constructor(maxCount: number) {
    this.#max = maxCount;
    this.#limit = Math.min(LIMIT_START, maxCount);
  }

  get value(): number {
    return this.#limit;
  }

  received(bytes: number): void {
    this.#roundBytes += bytes;
    this.#roundCount += 1;
  }

  /** The store answered 429 or 503. Several answers within a second count once. */
  throttled(nowMs: number): void {
    if (nowMs - this.#throttledMs < ROUND_MS) return;
    this.#throttledMs = nowMs;
    this.#limit = Math.max(Math.min(LIMIT_MIN, this.#max), Math.floor(this.#limit / 2));
    this.#bestRate = 0;
    this.#isStarting = false;
  }

  /**
   * @param areWaiting whether orders wait for a lane
   * @param runningBytes what the responses that have not ended have brought so far
   */
  round(nowMs: number, areWaiting: boolean, runningBytes = 0): void {
    const elapsedMs = nowMs - this.#roundMs;
    const isQuick =
      this.#isStarting &&
      this.#roundBytes < SMALL_MAX_BYTES * this.#roundCount &&
      this.#roundCount >= (this.#limit * elapsedMs) / QUICK_RESPONSE_MAX_MS;
    if (elapsedMs < (isQuick ? QUICK_ROUND_MS : ROUND_MS)) return;
    const rate = (this.#roundBytes + runningBytes - this.#earlierBytes) / elapsedMs;
    this.#roundMs = nowMs;
    this.#roundBytes = 0;
    this.#roundCount = 0;
    this.#earlierBytes = runningBytes;
    this.#roundsSinceGrowth += 1;
    const isBetter = rate > this.#bestRate * BETTER;
    this.#bestRate = Math.max(this.#bestRate, rate);
    this.#isStarting &&= isBetter || !areWaiting;
    if (areWaiting && !isBetter) this.#limit = Math.min(this.#limit, this.#provenLimit);
    this.#provenLimit = Infinity;
    if (!areWaiting || nowMs - this.#throttledMs < REST_MS) return;
    if (!isBetter && this.#roundsSinceGrowth < TRY_AGAIN_ROUNDS) return;
    if (!isQuick) this.#provenLimit = this.#limit;
    this.#limit = Math.min(this.#max, Math.ceil(this.#limit * (isQuick ? QUICK_GROWTH : GROWTH)));
    this.#roundsSinceGrowth = 0;
  }
}
