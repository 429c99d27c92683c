/**
 * The leases of guests. An upstream member gives each of its guests what is left of its own lease. It tells
 * the leader that it has applied a change only when its guests have applied it too, or their leases have
 * ended.
 *
 * So the leader need not know of guests. A guest's lease ends no later than that of its upstream member, and
 * a leader that has waited for the lease of every member has also waited for every guest.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import { pollUntil, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ChangesInForce } from '../changes-in-force.ts';
import { DRIFT_MAX_SHARE, GRANT_MS } from './lease-grants.ts';
import type { LeaseGrant, ReadLease } from './read-lease.ts';

/** How long a guest's request waits for the upstream member to get a lease. */
const WAIT_MS = 1000;

export interface GuestLeasesOptions {
  readonly call: Pick<Call<null, LeaseGrant>, 'handle'>;
  readonly host: {
    unknownUntilMs: number;
    noteLease(guest: PeerId, forMs: number): void;
  };
  readonly lease: Pick<ReadLease, 'leftMs' | 'want'>;
  readonly changes: ChangesInForce;
  readonly clock: Clock;
}

export function shareLease(options: GuestLeasesOptions): void {
  const { call, host, lease, changes, clock } = options;
  host.unknownUntilMs = clock.nowMs() + GRANT_MS;
  call.handle(async (_, guest) => {
    lease.want();
    await pollUntil(clock, WAIT_MS, () => lease.leftMs > 0);
    const forMs = lease.leftMs;
    if (forMs <= 0) throw new RingloadError('no_leader', 'this peer has no lease to share');
    host.noteLease(guest, forMs * (1 + DRIFT_MAX_SHARE));
    return { revision: changes.log.revision, forMs };
  });
}
