import { setTimeout as delay } from 'node:timers/promises';
import type { Grace } from '../../src/base/http/closing.ts';

/** Gives open responses this time, whether they make progress or not. */
export function fixedGrace(graceMs: number): Grace {
  return {
    onProgress: () => undefined,
    wait: (done) => Promise.race([done, delay(graceMs, undefined, { ref: false })]),
  };
}
