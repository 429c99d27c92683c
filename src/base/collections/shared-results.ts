/**
 * The results of slow work, by key. Callers share work that is running, and then its result for as long
 * as they accept its age. The work goes on when its callers have left. A failure is not kept, and leaves
 * the earlier result in place.
 */
import { BoundedMap } from './bounded-map.ts';
import type { Clock } from '../clock.ts';

export class SharedResults<T> {
  readonly #clock: Pick<Clock, 'nowMs'>;
  /** With the time at which the work began. */
  readonly #kept: BoundedMap<string, { readonly value: T; readonly atMs: number }>;
  readonly #running = new Map<string, Promise<T>>();

  /** @param weightOf what a result counts toward `limit`; one that weighs more is kept alone */
  constructor(
    clock: Pick<Clock, 'nowMs'>,
    limit: number,
    weightOf: (value: T) => number = () => 1,
  ) {
    this.#clock = clock;
    this.#kept = new BoundedMap(limit, {
      weightOf: ({ value }) => Math.min(limit, weightOf(value)),
    });
  }

  /** The latest result, however old it is. */
  peek(key: string): T | undefined {
    return this.#kept.get(key)?.value;
  }

  get(key: string, maxAgeMs: number, work: () => Promise<T>): Promise<T> {
    const kept = this.#kept.use(key);
    const atMs = this.#clock.nowMs();
    if (kept && atMs - kept.atMs < maxAgeMs) return Promise.resolve(kept.value);
    const running =
      this.#running.get(key) ??
      work()
        .then((value) => {
          this.#kept.set(key, { value, atMs });
          return value;
        })
        .finally(() => this.#running.delete(key));
    this.#running.set(key, running);
    return running;
  }

  /** Drops the result if it is stale. Callers that find the same one stale then share one new attempt. */
  dropIf(key: string, isStale: (value: T) => boolean): void {
    const kept = this.#kept.get(key);
    if (kept && isStale(kept.value)) this.#kept.delete(key);
  }
}
