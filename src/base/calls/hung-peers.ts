/**
 * The one rule by which readers, lookups, copies and mounts leave a peer for another one that has the same.
 *
 * A late response proves nothing, because the peer may be waiting for its store or its disk. So a peer that
 * responds to nothing for a quarter of the patience, while somebody waits for it, gets a probe. If it stays
 * silent for the whole patience after that, it *hangs*. All who wait for it then turn to another source, and it
 * is asked last until it responds to anything. Whoever has no other source goes on waiting.
 *
 * A peer can answer probes and send no bytes. When a transfer has timed out, the peer is therefore passed over
 * until it sends some, and after each pause one request is let through as a test.
 *
 * Time is counted in ticks, so a process that stands still does not blame its sources.
 */
import type { Clock, Timer } from '../clock.ts';
import { BoundedMap } from '../collections/bounded-map.ts';
import { DEFAULT_PATIENCE_MS } from '../short-timers.ts';

const PATIENCE_TICKS = 4;
/** More than a cluster has members. */
const PEER_MAX_COUNT = 10_000;
/** The pause for readers. */
const PAUSE_MS = 5000;

export const HANGS = Symbol('the peer hangs');

/** Asks for something that needs no work. */
type Probe<Peer> = (peer: Peer) => Promise<unknown>;

export interface HungPeersOptions<Peer> {
  readonly clock: Pick<Clock, 'nowMs' | 'setTimer'>;
  readonly patienceMs?: () => number;
  readonly pauseMs?: number | undefined;
  /** See {@link HungPeers.probe}. */
  readonly probe?: Probe<Peer>;
}

interface Watched<Peer> {
  readonly waiters: Set<() => void>;
  readonly probe: Probe<Peer> | undefined;
  timer: Timer | undefined;
  silentTicks: number;
}

interface Transfers {
  respondedMs: number;
  /** When the next test is let through. Undefined: none has timed out since. */
  testMs: number | undefined;
}

export class HungPeers<Peer = string> {
  /**
   * Goes on while a peer hangs, so it has to resolve for one that is of no interest any more. Without it, a
   * hung peer for which nobody waits counts as timed out.
   */
  probe: Probe<Peer> | undefined;
  readonly #options: HungPeersOptions<Peer>;
  readonly #watched = new Map<Peer, Watched<Peer>>();
  readonly #transfers = new BoundedMap<Peer, Transfers>(PEER_MAX_COUNT);
  #isClosed = false;

  constructor(options: HungPeersOptions<Peer>) {
    this.#options = options;
    this.probe = options.probe;
  }

  isHung(peer: Peer): boolean {
    return (this.#watched.get(peer)?.silentTicks ?? 0) > PATIENCE_TICKS;
  }

  /** Whether it hangs, or a transfer has timed out since its last response. */
  isSilent(peer: Peer): boolean {
    return this.isHung(peer) || this.#transfers.get(peer)?.testMs !== undefined;
  }

  /** False after a timeout, except for one caller after each pause. */
  mayAsk(peer: Peer): boolean {
    const testMs = this.#transfers.get(peer)?.testMs;
    if (testMs === undefined) return true;
    if (this.#options.clock.nowMs() < testMs) return false;
    this.timedOut(peer);
    return true;
  }

  /** Whether the peer has sent anything but the answer to a probe after that time. It is then only busy. */
  hasResponded(peer: Peer, sinceMs: number): boolean {
    return (this.#transfers.get(peer)?.respondedMs ?? -Infinity) > sinceMs;
  }

  /** Somebody waits for the peer, until the timer is cancelled. `onHung` is called at each tick while it hangs. */
  watch(peer: Peer, onHung: () => void, probe?: Probe<Peer>): Timer {
    const { waiters } = this.#watchedOf(peer, probe);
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

  /** The peer has sent bytes or an error, or its link is back. */
  responded(peer: Peer): void {
    const transfers = this.#transfersOf(peer);
    transfers.respondedMs = this.#options.clock.nowMs();
    transfers.testMs = undefined;
    this.#heard(peer);
  }

  timedOut(peer: Peer): void {
    const { clock, pauseMs = PAUSE_MS } = this.#options;
    this.#transfersOf(peer).testMs = clock.nowMs() + pauseMs;
  }

  /** A connection has failed, so the peer counts as hung at once. */
  failed(peer: Peer): void {
    if (!this.isHung(peer)) this.#watchedOf(peer).silentTicks = PATIENCE_TICKS + 1;
  }

  close(): void {
    this.#isClosed = true;
    for (const { timer } of this.#watched.values()) timer?.cancel();
  }

  #transfersOf(peer: Peer): Transfers {
    let known = this.#transfers.get(peer);
    if (!known) this.#transfers.set(peer, (known = { respondedMs: -Infinity, testMs: undefined }));
    return known;
  }

  #heard(peer: Peer): void {
    const watched = this.#watched.get(peer);
    if (!watched) return;
    // A part of the present tick is over.
    watched.silentTicks = -1;
    this.#endIfIdle(peer);
  }

  #watchedOf(peer: Peer, probe = this.probe): Watched<Peer> {
    let watched = this.#watched.get(peer);
    if (watched) return watched;
    watched = { waiters: new Set(), probe, timer: undefined, silentTicks: 0 };
    this.#watched.set(peer, watched);
    this.#awaitTick(peer, watched);
    return watched;
  }

  #awaitTick(peer: Peer, watched: Watched<Peer>): void {
    const { clock, patienceMs } = this.#options;
    if (this.#isClosed) return;
    watched.timer = clock.setTimer((patienceMs?.() ?? DEFAULT_PATIENCE_MS) / PATIENCE_TICKS, () => {
      this.#awaitTick(peer, watched);
      if (++watched.silentTicks % PATIENCE_TICKS === 1)
        watched.probe?.(peer).then(
          () => this.#heard(peer),
          () => undefined,
        );
      if (this.isHung(peer)) for (const onHung of [...watched.waiters]) onHung();
    });
  }

  #endIfIdle(peer: Peer): void {
    const watched = this.#watched.get(peer);
    // A probe is judged even if its request has timed out, so that the next one does not wait anew.
    if (watched?.waiters.size !== 0 || (watched.silentTicks > 0 && this.probe)) return;
    if (this.isHung(peer)) this.timedOut(peer);
    watched.timer?.cancel();
    this.#watched.delete(peer);
  }
}

/** What lookups need of it. */
export type HungMembers<Peer> = Pick<HungPeers<Peer>, 'isHung' | 'unlessHung'>;
