/**
 * Bounds how many peers join at a time. Each new member costs the leader a link, a change of the Raft
 * configuration and a snapshot. The next one is admitted when an earlier one has announced itself, so
 * joins go as fast as the cluster takes them, and slow down when it is busy.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { ClusterState } from '../../state/cluster-state.ts';

export const JOINING_MAX_COUNT = 16;
/** A peer that has not announced itself after this time may be dead, and gives up its turn. */
const TURN_MS = 15_000;

export class JoinPace {
  /** When each turn began. It includes peers whose admission is not committed yet. */
  readonly #turns = new Map<PeerId, number>();

  /** @throws overloaded while too many other peers are joining */
  takeTurn(id: PeerId, { members }: ClusterState, nowMs: number): void {
    for (const [peer, sinceMs] of this.#turns) {
      const state = members.get(peer)?.state ?? 'joining';
      if (state !== 'joining' || nowMs - sinceMs >= TURN_MS) this.#turns.delete(peer);
    }
    if (members.has(id) || this.#turns.has(id)) return;
    if (this.#turns.size >= JOINING_MAX_COUNT) {
      const message = `${JOINING_MAX_COUNT} other peers are joining; this one waits for its turn`;
      throw new RingloadError('overloaded', message);
    }
    this.#turns.set(id, nowMs);
  }
}
