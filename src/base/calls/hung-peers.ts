/**
 * The rule by which lookups, copies and mounts leave a peer that hangs, for another one that has the same.
 *
 * A late response proves nothing, because the peer may be waiting for its store or its disk. So a peer that
 * responds to nothing for a quarter of the patience, while somebody waits for it, gets a probe. If it stays
 * silent for the whole patience after that, it *hangs*. All who wait for it then turn to another source, and it
 * is asked last until it responds to anything. Whoever has no other source goes on waiting.
 *
 * Time is counted in ticks, so a process that stands still does not blame its sources.
 */
import type { Clock, Timer } from '../clock.ts';

const PATIENCE_TICKS = 4;

export const HANGS = Symbol('the peer hangs');

export interface HungPeersOptions<Peer> {
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly patienceMs: number;
  /** Asks for something that needs no work. It has to resolve for a peer that is of no interest any more. */
  readonly probe: (peer: Peer) => Promise<unknown>;
}

interface Watched {
  readonly waiters: Set<() => void>;
  timer: Timer | undefined;
  silentTicks: number;
}

export class HungPeers<Peer> {
  readonly #options: HungPeersOptions<Peer>;
  readonly #watched = new Map<Peer, Watched>();
  #isClosed = false;

  constructor(options: HungPeersOptions<Peer>) {
    this.#options = options;
  }

  isHung(peer: Peer): boolean {
    return (this.#watched.get(peer)?.silentTicks ?? 0) > PATIENCE_TICKS;
  }

  /** Somebody waits for the peer, until the timer is cancelled. `onHung` is called at each tick while it hangs. */
  watch(peer: Peer, onHung: () => void): Timer {
    const { waiters } = this.#watchedOf(peer);
    waiters.add(onHung);
    return {
      cancel: () => {
        if (waiters.delete(onHung)) this.#endIfIdle(peer);
      },
    };
  }

  /** The response, or {@link HANGS}. The request goes on, so that the caller can come back to it. */
  unlessHung<T>(peer: Peer, response: Promise<T>): Promise<T | typeof HANGS> {
    return new Promise((resolve, reject) => {
      if (this.isHung(peer)) resolve(HANGS);
      const watch = this.watch(peer, () => resolve(HANGS));
      void response.then(resolve, reject).then(() => watch.cancel());
    });
  }

  responded(peer: Peer): void {
    const watched = this.#watched.get(peer);
    // A part of the present tick is over.
    if (watched) watched.silentTicks = -1;
    this.#endIfIdle(peer);
  }

  /** A connection has failed, so the peer counts as hung at once. */
  failed(peer: Peer): void {
    if (!this.isHung(peer)) this.#watchedOf(peer).silentTicks = PATIENCE_TICKS + 1;
  }

  close(): void {
    this.#isClosed = true;
    for (const { timer } of this.#watched.values()) timer?.cancel();
  }

  #watchedOf(peer: Peer): Watched {
    let watched = this.#watched.get(peer);
    if (watched) return watched;
    this.#watched.set(peer, (watched = { waiters: new Set(), timer: undefined, silentTicks: 0 }));
    this.#awaitTick(peer, watched);
    return watched;
  }

  #awaitTick(peer: Peer, watched: Watched): void {
    const { clock, patienceMs, probe } = this.#options;
    if (this.#isClosed) return;
    watched.timer = clock.setTimer(patienceMs / PATIENCE_TICKS, () => {
      this.#awaitTick(peer, watched);
      if (++watched.silentTicks % PATIENCE_TICKS === 1)
        probe(peer).then(
          () => this.responded(peer),
          () => undefined,
        );
      if (this.isHung(peer)) for (const onHung of [...watched.waiters]) onHung();
    });
  }

  #endIfIdle(peer: Peer): void {
    const watched = this.#watched.get(peer);
    // A probe is judged even if its request has timed out, so that the next one does not wait anew.
    if (watched?.waiters.size !== 0 || watched.silentTicks > 0) return;
    watched.timer?.cancel();
    this.#watched.delete(peer);
  }
}
