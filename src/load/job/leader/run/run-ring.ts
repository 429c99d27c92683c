/**
 * The ring as one run of a job uses it: which silent peers it does without. A peer keeps its place on the
 * ring for much longer than a load should wait, so the next peers stand in for it (`base/model/stand-ins.ts`).
 * Repair moves the copies to their owners when the job has ended. Pure.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { withoutPeers } from '../../placement.ts';
import type { Placement } from '../../../../base/model/placement.ts';

const NOBODY: ReadonlySet<PeerId> = new Set();

export class RunRing {
  readonly #replicaCount: number;
  /** The ring as it is. */
  #ring: Placement;
  #placement: Placement;
  /** Peers on the ring that are silent, and since when this run knows it. */
  #silentSinceMs = new Map<PeerId, number | undefined>();

  /** @param missed by the last leader */
  constructor(ring: Placement, replicaCount: number, missed: readonly PeerId[] = []) {
    this.#replicaCount = replicaCount;
    this.#ring = this.#placement = ring;
    this.take(ring, true);
    this.standInFor(missed.filter((peer) => this.#silentSinceMs.has(peer)));
  }

  /** The ring without the silent peers for which others stand in. */
  get placement(): Placement {
    return this.#placement;
  }

  isReachable(peer: PeerId): boolean {
    return this.#ring.isReachable(peer);
  }

  /**
   * Takes a new ring, or a change of which peers are reachable.
   * @param takesBack false: a missed peer that is back stays out, so that it cannot hold the end up again
   */
  take(ring: Placement, takesBack: boolean): void {
    const missed = this.#placement.missed ?? NOBODY;
    const back = [...missed].filter((peer) => ring.isOnRing(peer) && ring.isReachable(peer));
    const isNeeded = ring.reachableCount - back.length < this.#replicaCount;
    const taken = takesBack || isNeeded || ring.epoch !== this.#ring.epoch ? back : [];
    const kept = [...missed].filter((peer) => ring.isOnRing(peer) && !taken.includes(peer));
    this.#ring = ring;
    this.#placement = withoutPeers(ring, kept.length === missed.size ? missed : new Set(kept));
    const silent = ring.peers.filter((peer) => ring.isOnRing(peer) && !ring.isReachable(peer));
    this.#silentSinceMs = new Map(silent.map((peer) => [peer, this.#silentSinceMs.get(peer)]));
  }

  /** The peers that take part and have been silent for so long. It has to be called regularly. */
  silentFor(ms: number, nowMs: number): PeerId[] {
    const found: PeerId[] = [];
    for (const [peer, sinceMs = nowMs] of this.#silentSinceMs) {
      this.#silentSinceMs.set(peer, sinceMs);
      if (nowMs - sinceMs >= ms && this.#placement.isOnRing(peer)) found.push(peer);
    }
    return found;
  }

  /** The peers that take part and count as silent because they are slow. */
  get slowPeers(): PeerId[] {
    const { slow, isOnRing, isReachable } = this.#placement;
    return [...(slow?.keys() ?? [])].filter((peer) => isOnRing(peer) && !isReachable(peer));
  }

  /** @returns false if none of these peers takes part, or too few peers are left */
  standInFor(silent: readonly PeerId[]): boolean {
    const { reachableCount, missed = NOBODY } = this.#placement;
    const added = silent.filter((peer) => this.#placement.isOnRing(peer));
    if (added.length === 0 || reachableCount < this.#replicaCount) return false;
    this.#placement = withoutPeers(this.#ring, new Set([...missed, ...added]));
    return true;
  }
}
