import { setTimeout as delay } from 'node:timers/promises';
import { RingloadError } from '../../base/errors.ts';
import { formatExactDuration } from '../../base/units.ts';

export interface Limit {
  readonly maxMs: number;
  /** What was waited for. */
  readonly what: () => string;
}

const PAUSE_MIN_MS = 20;
const PAUSE_MAX_MS = 1000;

/**
 * Waits for a result that is neither undefined nor false. A long wait asks less often, since many hosts
 * may ask one file server.
 */
export async function poll<Result>(
  probe: () => Promise<Result | undefined | false> | Result | undefined | false,
  signal: AbortSignal,
  limit?: Limit,
): Promise<Result> {
  for (const startMs = performance.now(); ;) {
    signal.throwIfAborted();
    const result = await probe();
    if (result !== undefined && result !== false) return result;
    const waitedMs = performance.now() - startMs;
    if (limit && waitedMs > limit.maxMs) {
      const message = `waited ${formatExactDuration(limit.maxMs)} in vain for ${limit.what()}`;
      throw new RingloadError('deadline_exceeded', message);
    }
    await delay(Math.min(PAUSE_MAX_MS, PAUSE_MIN_MS + waitedMs / 20), undefined, { signal });
  }
}
