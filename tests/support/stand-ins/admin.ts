/** Collaborators of services that do nothing. A test spreads them first, and then gives those that it looks at. */
import { Readable } from 'node:stream';
import type { HealthOptions } from '../../../src/services/health-service.ts';
import type { JobServiceOptions } from '../../../src/services/job-service.ts';
import type { Clock } from '../../../src/base/clock.ts';
import { Attempts } from '../../../src/write/once/attempt.ts';
import { type PausesOptions, Pauses } from '../../../src/write/once/pauses.ts';
import { NO_LOCK_FILES, PREFLIGHT_STAND_INS } from './load.ts';

const ignore = (): undefined => undefined;

/** Nothing is wrong, and the peer has no path. */
export const HEALTH_STAND_INS = {
  ailments: { list: () => [] },
  currency: { isCutOff: false, isRefusing: false, watch: () => () => false },
  obstacle: ignore,
  clusterObstacle: ignore,
  lag: ignore,
  troubles: () => [],
  lackOf: async (path) => `this peer does not have ${path}`,
} satisfies Partial<HealthOptions>;

export const JOB_SERVICE_STAND_INS = {
  ...PREFLIGHT_STAND_INS,
  rules: { ...PREFLIGHT_STAND_INS.rules, explicitFreshnessOf: ignore },
  cache: { check: () => Readable.from([]) },
  expectLoad: ignore,
  expectFetches: ignore,
  lockFiles: NO_LOCK_FILES,
  risks: { count: () => Promise.reject(new Error('the test has no snapshot')) },
  onJob: ignore,
  refuseOversized: async () => undefined,
} satisfies Partial<JobServiceOptions>;

/** The process never stands still. */
const NO_STALLS: PausesOptions['stalls'] = { stalls: () => [], expectedDelayMs: () => 0 };

/** The log knows no earlier attempt. */
export function firstAttempts(clock: Clock): Attempts {
  const pauses = new Pauses({ clock, stalls: NO_STALLS, onRefused: ignore });
  return new Attempts({ clock, pauses, requests: () => [], catchUp: async () => undefined });
}
