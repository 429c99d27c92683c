/**
 * Logs what the cache has evicted, summed up by path and cause. Read-through data is evicted all the time, so
 * its lines have the level `debug`.
 */
import type { Clock, Timer } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { Evictions } from '../cache/index/evictions.ts';

export interface EvictionLogOptions {
  readonly evictions: Pick<Evictions, 'takeSums' | 'onFirst'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const INTERVAL_MS = 10_000;
/** The most lines in one interval. All further paths share one more line. */
const LINE_MAX_COUNT = 20;

export class EvictionLog {
  readonly #options: EvictionLogOptions;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: EvictionLogOptions) {
    this.#options = options;
    const wake = (): void => {
      if (!this.#isClosed) this.#timer ??= options.clock.setTimer(INTERVAL_MS, () => this.#write());
    };
    options.evictions.onFirst(wake);
    // The cache may already have evicted during the start.
    wake();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#write();
  }

  #write(): void {
    const { evictions, logger } = this.#options;
    this.#timer = undefined;
    const all = evictions.takeSums();
    for (const [level, data] of [
      ['info', 'loaded'],
      ['debug', 'read-through'],
    ] as const) {
      const sums = all.filter(({ isLoaded }) => isLoaded === (data === 'loaded'));
      const rest = sums.splice(LINE_MAX_COUNT);
      for (const { path, cause, forPath, segmentCount: segments, bytes } of sums) {
        const fields = { path, cause, segments, bytes, ...(forPath && { for: forPath }) };
        logger[level](`${data} data evicted`, fields);
      }
      if (rest.length === 0) continue;
      logger[level](`${data} data of further paths evicted`, {
        paths: new Set(rest.map(({ path }) => path)).size,
        segments: rest.reduce((sum, { segmentCount }) => sum + segmentCount, 0),
        bytes: rest.reduce((sum, { bytes }) => sum + bytes, 0),
      });
    }
  }
}
