/**
 * Guests before cluster format 8. One of 0.4.0 asks for no lease on a read-only store, and serves for 3 s after
 * each request for log entries. So that request counts as a lease. The log lacks the ends of passes, so a load
 * itself outwaits the guests of a silent member.
 */
import { sleep, within, type Clock } from '../base/clock.ts';
import { HOLD_MS } from '../cluster/membership/guests/guest-calls.ts';
import { LOADS_FORMAT } from '../cluster/state/records/changes.ts';
import type { ClusterParts } from '../peers/cluster-parts.ts';

const SERVES_MS = 3000;
/** A live member is heard at least so often. */
const UNHEARD_MAX_MS = 1000;

/** @param catchUp false if no leader confirms that this member has applied all that is committed */
export function hostOldGuests(
  { guests: { host, roll }, state, network }: ClusterParts,
  catchUp: () => Promise<boolean>,
  clock: Clock,
): void {
  if (!host) return;
  const isOld = (): boolean => state.current.format < LOADS_FORMAT;
  host.beforeNews = async (request, guest) => {
    if (isOld()) host.noteLease(guest, SERVES_MS);
    // Changes may have ended without a guest whose time has run out.
    const isReturning = 'isReturning' in request && request.isReturning === true;
    if (!isReturning || (await within(clock, HOLD_MS, catchUp()))) return {};
    return { isUnsure: true, leaderId: undefined };
  };
  roll.afterFirstRound = async (silent, signal) => {
    const heardMs = Math.max(...silent.map((id) => network.linkTo(id)?.lastHeardMs ?? -Infinity));
    const leftMs = heardMs + UNHEARD_MAX_MS + SERVES_MS - clock.nowMs();
    if (isOld() && leftMs > 0) await sleep(clock, Math.ceil(leftMs), signal);
  };
}
