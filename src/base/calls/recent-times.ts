/** The latest durations of an operation, and their quantiles. */

const TIMES_MAX_COUNT = 256;
/** Quantiles of fewer times mean nothing. */
const TIMES_MIN_COUNT = 20;
/** Sorting for each quantile would cost more than it brings. */
const SORT_EVERY_COUNT = 16;

export class RecentTimes {
  readonly #times: number[] = [];
  #next = 0;
  #sorted: number[] = [];
  #addedSinceSort = 0;

  add(ms: number): void {
    this.#times[this.#next] = ms;
    this.#next = (this.#next + 1) % TIMES_MAX_COUNT;
    this.#addedSinceSort++;
  }

  /** Undefined until enough durations are known. */
  quantile(share: number): number | undefined {
    if (this.#times.length < TIMES_MIN_COUNT) return undefined;
    if (this.#sorted.length === 0 || this.#addedSinceSort >= SORT_EVERY_COUNT) {
      this.#sorted = this.#times.toSorted((a, b) => a - b);
      this.#addedSinceSort = 0;
    }
    return this.#sorted[Math.min(this.#sorted.length - 1, Math.floor(share * this.#sorted.length))];
  }
}
