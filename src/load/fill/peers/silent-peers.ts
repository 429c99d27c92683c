/**
 * Judges which other peers are silent, so that a silent peer costs one timeout and not one for each
 * request. Readers and fills of every thread use it, each with the pause that suits its timeouts.
 *
 * A peer is silent from a timeout until it responds to anything. After each pause one request is let
 * through as a test, while the others go on skipping the peer. A peer that responds to other requests
 * while one is late is only busy: callers ask {@link SilentPeers.hasResponded} before they blame it.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';

/** More than a cluster has members. */
const PEER_MAX_COUNT = 10_000;
/** The pause for readers. */
const PAUSE_MS = 5000;

interface PeerState {
  respondedMs: number;
  /** When the next test is let through. Undefined: the peer is not silent. */
  testMs: number | undefined;
}

export class SilentPeers {
  readonly #nowMs: () => number;
  readonly #pauseMs: number;
  /** By id or data endpoint. */
  readonly #peers = new BoundedMap<string, PeerState>(PEER_MAX_COUNT);

  constructor(clock: { nowMs(): number }, pauseMs = PAUSE_MS) {
    this.#nowMs = () => clock.nowMs();
    this.#pauseMs = pauseMs;
  }

  isSilent(peer: string): boolean {
    return this.#peers.get(peer)?.testMs !== undefined;
  }

  /** False for a silent peer, except for one caller after each pause. */
  mayAsk(peer: string): boolean {
    const testMs = this.#peers.get(peer)?.testMs;
    if (testMs === undefined) return true;
    if (this.#nowMs() < testMs) return false;
    this.timedOut(peer);
    return true;
  }

  /** Whether the peer has sent anything, to any caller, after that time. */
  hasResponded(peer: string, sinceMs: number): boolean {
    return (this.#peers.get(peer)?.respondedMs ?? -Infinity) > sinceMs;
  }

  /** The peer has sent bytes or an error, or its link is back. */
  responded(peer: string): void {
    const state = this.#stateOf(peer);
    state.respondedMs = this.#nowMs();
    state.testMs = undefined;
  }

  timedOut(peer: string): void {
    this.#stateOf(peer).testMs = this.#nowMs() + this.#pauseMs;
  }

  #stateOf(peer: string): PeerState {
    let state = this.#peers.get(peer);
    if (!state) this.#peers.set(peer, (state = { respondedMs: -Infinity, testMs: undefined }));
    return state;
  }
}
