/**
 * How long the calls of a writer wait for the peers and the store: until `--timeout`, but only while their program
 * lives. A killed job is started again, perhaps on another host, and a further attempt could undo what it writes there.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { RingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { retried } from '../../client/retried.ts';
import type { FuseSettings } from '../settings.ts';

interface Parts {
  readonly settings: Pick<FuseSettings, 'timeoutMs'>;
  readonly logger: Logger;
}

/** Shorter failures are those of an election, or of a peer that restarts. */
const OUTAGE_MS = 30_000;

const callers = new AsyncLocalStorage<() => boolean>();
/** Ends the waits of {@link unlessOutage}. */
const onOutage = new Set<() => void>();

/** Runs the work of a request of the kernel. */
export function forCaller<T>(hasLeft: () => boolean, work: () => T): T {
  return callers.run(hasLeft, work);
}

/** To be called before a further attempt. @throws cancelled */
export function requireCaller(): void {
  if (callers.getStore()?.() === true)
    throw new RingloadError('cancelled', 'the program was killed while its call waited');
}

/** As {@link retried}. @param deadline default: `--timeout` from now */
export function patiently<T>(
  { settings, logger }: Parts,
  attempt: (round: number) => Promise<T>,
  deadline: Parameters<typeof retried>[0] = performance.now() + settings.timeoutMs,
): Promise<T> {
  const beganMs = performance.now();
  return retried(deadline, logger, (round) => {
    if (round === 1) return attempt(round);
    if (performance.now() - beganMs >= OUTAGE_MS) for (const end of onOutage) end();
    requireCaller();
    return attempt(round);
  });
}

/** Waits for the work, but not once the attempts of some call have failed for `OUTAGE_MS`. The work goes on. */
export async function unlessOutage(work: Promise<void>): Promise<void> {
  const { promise: outage, resolve: end } = Promise.withResolvers<void>();
  onOutage.add(end);
  await Promise.race([work, outage]).finally(() => onOutage.delete(end));
}
