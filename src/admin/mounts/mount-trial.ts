/**
 * Tries a store before it is added. A store cannot be added and then taken back, because an inner one takes over
 * the reads of its prefix, and its removal frees what is cached there.
 */
import { type Clock, withTimeout } from '../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/stop-signal.ts';
import type { MountRecord } from '../../cluster/state/records/mount-record.ts';
import { withoutRequestId } from '../../findings/findings.ts';
import { probeStore } from '../../stores/reach.ts';
import type { LiveMounts } from './live-mounts.ts';
import { isAwayBy, isRefusedProbe } from './mount-health.ts';

/** Within the deadline of the call. */
const TRIAL_MAX_MS = 6000;

interface Trial {
  /** Absent: the peer can use the store. */
  readonly reason?: string;
}

/** Judges as `mount list` does. */
export async function tryMount(
  mount: MountRecord,
  { mounted, clock }: { readonly mounted: Pick<LiveMounts, 'withStoreOf'>; readonly clock: Clock },
): Promise<Trial> {
  try {
    await mounted.withStoreOf(mount, (store) =>
      withTimeout(clock, TRIAL_MAX_MS, (signal) =>
        unlessAborted(probeStore(store, mount.path, signal), signal).catch((thrown: unknown) => {
          throw signal.aborted ? (store.lackOfCredentials?.() ?? silence()) : thrown;
        }),
      ),
    );
    return {};
  } catch (thrown) {
    const error = toRingloadError(thrown);
    return isAwayBy(error) || isRefusedProbe(mount.path, error) ? { reason: error.message } : {};
  }
}

/** @param trials of the members that have responded @throws conflict if none of them can use the store */
export function requireUsable({ path }: MountRecord, trials: ReadonlyMap<unknown, Trial>): void {
  const reasons = [...trials.values()].flatMap(({ reason }) => reason ?? []);
  if (reasons.length === 0 || reasons.length < trials.size) return;
  const causes = [...new Set(reasons.map(withoutRequestId))].slice(0, 3).join('; ');
  const message = `the store ${path} is not added, because no peer can use it: ${causes}. Check its name, endpoint= and credentials=. To add it anyway, add --force`;
  throw new RingloadError('conflict', message);
}

function silence(): RingloadError {
  return new RingloadError('ufs_unavailable', `it gives no response in ${TRIAL_MAX_MS / 1000} s`);
}
