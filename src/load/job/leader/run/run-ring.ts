/**
 * The ring as one run of a job uses it: which silent peers it does without, and whether its current
 * pass still proves that all replicas exist. Pure.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { NO_EPOCH } from '../../../../cluster/state/records/job-record.ts';
import { type Placement, withoutPeers } from '../../placement.ts';

const NOBODY: ReadonlySet<PeerId> = new Set();

export class RunRing {
  /** The ring as it is. */
  #ring: Placement;
  #placement: Placement;
  #passEpoch: number;
  /** Owners were replaced during the pass: some copies are on peers that stood in for them. */
  #hasPassStandIns = false;

  constructor(ring: Placement, passEpoch: number) {
    this.#ring = this.#placement = ring;
    this.#passEpoch = passEpoch;
  }

  /** The ring without silent peers that alone hold the run up. */
  get placement(): Placement {
    return this.#placement;
  }

  /** Ring epoch at the start of the pass. */
  get passEpoch(): number {
    return this.#passEpoch;
  }

  /** Whether the pass proves that all replicas exist on the owners of today. */
  get isPassCurrent(): boolean {
    return this.#placement.epoch === this.#passEpoch && !this.#hasPassStandIns;
  }

  /** Without an epoch the next leader counts again, as after a change of the ring. */
  get checkpointEpoch(): number {
    return this.#hasPassStandIns || this.#placement.missed ? NO_EPOCH : this.#passEpoch;
  }

  isReachable(peer: PeerId): boolean {
    return this.#ring.isReachable(peer);
  }

  startPass(): void {
    this.#passEpoch = this.#placement.epoch;
    this.#hasPassStandIns = false;
  }

  /** Takes a new ring, or a change of which peers are reachable. */
  take(ring: Placement, isFirstPass: boolean): void {
    let missed = ring.epoch === this.#ring.epoch ? (this.#placement.missed ?? NOBODY) : NOBODY;
    // The first pass may be long, and another one follows it anyway: a peer that is back takes part.
    if (isFirstPass && !this.isPassCurrent) {
      missed = keepUnless(missed, (peer) => ring.isReachable(peer));
    }
    this.#ring = ring;
    this.#placement = withoutPeers(ring, missed);
  }

  /**
   * When the run waits for silent peers alone, the next peers on the ring stand in for them: a peer
   * keeps its place on the ring for much longer than a load should wait. Repair moves the copies to
   * their owners when the job has ended.
   * @returns false if nobody is awaited, or too few peers are left
   */
  standInFor(awaited: readonly PeerId[], replicaCount: number): boolean {
    const { reachableCount, missed = NOBODY } = this.#placement;
    if (awaited.length === 0 || reachableCount < replicaCount) return false;
    this.#hasPassStandIns = true;
    this.#placement = withoutPeers(this.#ring, new Set([...missed, ...awaited]));
    return true;
  }
}

/** Returns the same set when nothing is left out. */
function keepUnless(
  peers: ReadonlySet<PeerId>,
  isBack: (peer: PeerId) => boolean,
): ReadonlySet<PeerId> {
  const kept = new Set([...peers].filter((peer) => !isBack(peer)));
  return kept.size === peers.size ? peers : kept;
}
