/** Messages with which the loads of all peers give way: to readers, and to an overloaded store. */
import type { Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/cluster-state.ts';
import type { DemandCount } from '../../data/demand-count.ts';
import type { SlowDown } from '../../data/slow-down.ts';
import type { PeerCalls } from '../peer-calls.ts';

/** How long a message counts, and the least time between two: about what a miss takes. */
const TOLD_MS = 100;

interface Parts {
  readonly self: PeerId;
  readonly calls: PeerCalls;
  readonly state: { readonly current: ClusterState };
}

/**
 * Peers on one host share its disk, line and processors. So they tell each other when a reader waits
 * for a fill, and their loads give way as for a reader of their own. Older peers ignore the message.
 */
export function shareDemands(
  demands: DemandCount,
  clock: Clock,
  { self, calls, state }: Parts,
): void {
  calls.readerWaits.handle(() => {
    clock.setTimer(TOLD_MS, demands.beginElsewhere());
  });
  let toldMs = -Infinity;
  demands.onBegin = () => {
    if (clock.nowMs() - toldMs < TOLD_MS) return;
    toldMs = clock.nowMs();
    const { members } = state.current;
    const host = hostOf(members.get(self)?.address ?? '');
    for (const { id, address, state: memberState } of members.values()) {
      const isNear = id !== self && memberState === 'up' && hostOf(address) === host;
      if (isNear) calls.readerWaits.send(id, null);
    }
  };
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'));
}

/**
 * Slows this peer down together with the other members.
 * @returns a function to call when an under store asks this peer to slow down
 */
export function shareSlowDown(slowDown: SlowDown, calls: PeerCalls): () => void {
  calls.slowDown.handle(() => slowDown.complain());
  return () => {
    if (slowDown.complain()) calls.slowDown.broadcast(null);
  };
}
