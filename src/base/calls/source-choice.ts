/**
 * The one rule by which members, guests and mounts choose a peer to fetch from, and leave it. Each thread
 * learns from its own requests.
 *
 * Of two peers drawn at random, the one with fewer open requests is asked. That is nearly as good as the least
 * busy of all, and readers do not all choose the same. Peers in other zones come after those in this zone.
 *
 * A missing response proves nothing, because the peer may be waiting for its store. So the peer gets a probe.
 * All times are parts of one *patience*, which grows with the usual time of a response:
 *
 * - A peer that responds to nothing is soon *late*. A reader turns to another copy, once for each peer.
 * - If it stays silent, it *hangs*. All turn to any other source. Whoever has none goes on waiting.
 * - A peer can answer probes and send no bytes. Its request is soon *overdue*, so whoever can receive two
 *   responses asks another copy beside it. In the end it is *stalled*, and is given up.
 *
 * A late or hung peer is asked last until it responds to anything. After a stall it is *quiet*: it is passed over
 * until it sends bytes, and after each pause one request is let through as a test.
 *
 * Time is counted in ticks, so a process that stands still does not blame its sources.
 */
import type { Clock, Timer } from '../clock.ts';
import { BoundedMap } from '../collections/bounded-map.ts';
import { toRingloadError, type ErrorCode } from '../errors.ts';
import type { PeerId } from '../ids.ts';
import { randomInt, type Random } from '../random.ts';
import { DEFAULT_TIMERS, type ShortTimers } from '../short-timers.ts';
import { RecentTimes } from './recent-times.ts';

/** `probe` is the pause after a probe that was answered. A peer that serves others gets twice `stalled`. */
const TICKS = { late: 3, probe: 5, patience: 20, hung: 25, stalled: 60 };
const RANK = { awake: 0, late: 1, hung: 2 };
/** More than a cluster has members. */
const PEER_MAX_COUNT = 10_000;
/** The pause for readers. */
const PAUSE_MS = 5000;
/** A peer that needs so many times longer than usual counts as silent, not as slow. */
const PATIENCE_FACTOR = 8;
/** Bytes that have to arrive within the patience for a body. */
const STEP_BYTES = 256 * 1024;
/** Weight of a new rate against the average of the earlier ones. */
const RATE_WEIGHT = 0.2;
/**
 * Errors that say nothing about the peer: it may not have responded. Any other error is a response.
 */
const NO_RESPONSE: ReadonlySet<ErrorCode> = new Set([
  'peer_unreachable',
  'deadline_exceeded',
  'cancelled',
]);

export const LATE = Symbol('the peer is late');

/** Asks for something that needs no work. */
type Probe<Peer> = (peer: Peer) => Promise<unknown>;

/** Of one request. */
type Delay = 'usual' | 'overdue' | 'stalled';

/** One request to a peer, from its sending to the end of its body. */
export interface PeerRequest {
  firstByte(): void;
  /** `bytes` of the body arrived after `ms` of waiting. */
  received(bytes: number, ms: number): void;
  ended(): void;
}

interface PeerFacts {
  requestCount: number;
  bytesPerMs?: number;
  respondedMs: number;
  /** Of a quiet peer: when the next test is let through. */
  testMs?: number | undefined;
}

interface Watched<Peer> {
  readonly waiters: Set<() => void>;
  readonly probe: Probe<Peer> | undefined;
  timer?: Timer;
  /** The probe is sent at 1. */
  silentTicks: number;
}

interface Leaving<Peer> {
  readonly others: () => Iterable<Peer>;
  /** The peers that this read has left, which it now waits for until they hang. Absent: no reader waits. */
  readonly left: Set<Peer> | undefined;
  /** The peer needs no store for it, so a reader also leaves a stalled request. */
  readonly isAtHand?: boolean;
}

export interface SourceChoiceOptions<Peer> {
  readonly clock: Pick<Clock, 'nowMs' | 'setTimer'>;
  /** Absent: peers keep their order. */
  readonly random?: Random;
  /** Whether the peer is in another zone. Default: none is. */
  readonly isFar?: (peer: Peer) => boolean;
  readonly pauseMs?: number | undefined;
  readonly timers?: ShortTimers | undefined;
  /**
   * Goes on while a peer is silent, so it has to resolve for one that is of no interest any more. Without it, a
   * hung peer for which nobody waits becomes quiet.
   */
  readonly probe?: Probe<Peer>;
}

export class SourceChoice<Peer extends string = PeerId> {
  timers: ShortTimers;
  readonly isFar: (peer: Peer) => boolean;
  readonly #options: SourceChoiceOptions<Peer>;
  readonly #clock: SourceChoiceOptions<Peer>['clock'];
  readonly #facts = new BoundedMap<Peer, PeerFacts>(PEER_MAX_COUNT);
  readonly #watched = new Map<Peer, Watched<Peer>>();
  readonly #firstByteMs = new RecentTimes();
  #isClosed = false;

  constructor(options: SourceChoiceOptions<Peer>) {
    this.#options = options;
    this.#clock = options.clock;
    this.timers = options.timers ?? DEFAULT_TIMERS;
    this.isFar = options.isFar ?? (() => false);
  }

  /** The owners to ask for a segment, the best one first. Those that are passed over are left out. */
  among(owners: readonly Peer[]): Peer[] {
    return this.order(owners.filter((peer) => !this.isPassedOver(peer)));
  }

  /** All peers, those of this zone first. */
  order(peers: readonly Peer[]): Peer[] {
    if (!peers.some(this.isFar)) return this.#bestFirst(peers);
    const near = peers.filter((peer) => !this.isFar(peer));
    return [...this.#bestFirst(near), ...this.#bestFirst(peers.filter(this.isFar))];
  }

  /** The first peer that is not late, or else the first that does not hang, or else the first. */
  firstOf(peers: Iterable<Peer>): Peer | undefined {
    let best: Peer | undefined;
    for (const peer of peers) {
      if (!this.isLate(peer)) return peer;
      if (best === undefined || this.#rankOf(peer) < this.#rankOf(best)) best = peer;
    }
    return best;
  }

  /** Also true of a peer that hangs. */
  isLate(peer: Peer): boolean {
    return this.#rankOf(peer) >= RANK.late;
  }

  isHung(peer: Peer): boolean {
    return this.#rankOf(peer) === RANK.hung;
  }

  /** Also true of a peer that hangs. */
  isQuiet(peer: Peer): boolean {
    return this.isHung(peer) || this.#facts.get(peer)?.testMs !== undefined;
  }

  /** False for a quiet peer, except for one caller after each pause. */
  mayAsk(peer: Peer): boolean {
    const testMs = this.#facts.get(peer)?.testMs;
    if (testMs === undefined) return true;
    if (this.#clock.nowMs() < testMs) return false;
    this.noteSilence(peer);
    return true;
  }

  /** Whether to ask the peer only after all other sources. */
  isPassedOver(peer: Peer): boolean {
    return this.isHung(peer) || !this.mayAsk(peer);
  }

  /**
   * A response is late.
   * @returns whether the peer sent nothing to any reader since then. A peer that serves others is
   * only busy: to read its segments from elsewhere would make more work for all.
   */
  isSilent(peer: Peer, sinceMs: number): boolean {
    this.#firstByteMs.add(this.#clock.nowMs() - sinceMs);
    return this.#of(peer).respondedMs <= sinceMs;
  }

  get patienceMs(): number {
    return this.#patience(this.#usualMs);
  }

  /** Between two calls of a listener of {@link watch}. */
  get tickMs(): number {
    return this.patienceMs / TICKS.patience;
  }

  /** For connections that time their bytes themselves. */
  msUntil(state: 'late' | 'stalled'): number {
    return (this.patienceMs * TICKS[state]) / TICKS.patience;
  }

  /** How long a body may stand still, judged by the peer's usual rate. */
  bodyPatienceMs(peer: Peer): number {
    const bytesPerMs = this.#facts.get(peer)?.bytesPerMs;
    return this.#patience(bytesPerMs === undefined ? 0 : STEP_BYTES / bytesPerMs);
  }

  /** Somebody waits for the peer, until the timer is cancelled. */
  watch(peer: Peer, onTick: (delay: Delay) => void, probe?: Probe<Peer>): Timer {
    const watched = this.#watchedOf(peer, probe);
    const sinceMs = this.#clock.nowMs();
    let ticks = 0;
    const waiter = (): void => onTick(this.#delayOf(peer, sinceMs, ++ticks));
    watched.waiters.add(waiter);
    watched.silentTicks = Math.max(watched.silentTicks, -1);
    return {
      cancel: () => {
        if (watched.waiters.delete(waiter)) this.#endIfIdle(peer);
      },
    };
  }

  /** For a request that has to end before another peer is asked. Calls `leave` at each tick at which it should. */
  whenToLeave(peer: Peer, { others, left, isAtHand }: Leaving<Peer>, leave: () => void): Timer {
    const minRank = left?.has(peer) === false ? RANK.late : RANK.hung;
    return this.watch(peer, (delay) => {
      const isStalled = isAtHand === true && delay === 'stalled';
      const rank = Math.max(this.#rankOf(peer), isStalled ? RANK.late : RANK.awake);
      const next = rank < minRank ? undefined : this.firstOf(others());
      if (next === undefined || this.#rankOf(next) >= rank) return;
      left?.add(peer);
      leave();
    });
  }

  /** The response, or {@link LATE}. The request goes on, so that the caller can come back to it. */
  unlessLate<T>(peer: Peer, response: Promise<T>, isForReader = true): Promise<T | typeof LATE> {
    return new Promise((resolve, reject) => {
      const judge = (): void => {
        if (isForReader ? this.isLate(peer) : this.isHung(peer)) resolve(LATE);
      };
      judge();
      const watch = this.watch(peer, judge);
      void response.then(resolve, reject).then(() => watch.cancel());
    });
  }

  /** A request is sent. */
  begin(peer: Peer): PeerRequest {
    const facts = this.#of(peer);
    facts.requestCount++;
    const sinceMs = this.#clock.nowMs();
    let isOver = false;
    return {
      firstByte: () => {
        this.#firstByteMs.add(this.#clock.nowMs() - sinceMs);
        this.noteAlive(peer);
      },
      received: (bytes, ms) => {
        this.noteAlive(peer);
        const rate = bytes / Math.max(1, ms);
        const before = facts.bytesPerMs ?? rate;
        facts.bytesPerMs = before + RATE_WEIGHT * (rate - before);
      },
      ended: () => {
        if (!isOver) facts.requestCount--;
        isOver = true;
      },
    };
  }

  /** The peer has sent bytes or an error, or its link is back. */
  noteAlive(peer: Peer): void {
    const facts = this.#of(peer);
    facts.respondedMs = this.#clock.nowMs();
    facts.testMs = undefined;
    this.#heard(peer, 1);
  }

  /** A request failed. An error that the peer sent, such as `not_found`, proves that it responds. */
  noteFailure(peer: Peer, thrown: unknown): void {
    if (!NO_RESPONSE.has(toRingloadError(thrown).code)) this.noteAlive(peer);
  }

  /** A request has stalled: the peer is quiet. */
  noteSilence(peer: Peer): void {
    this.#of(peer).testMs = this.#clock.nowMs() + (this.#options.pauseMs ?? PAUSE_MS);
  }

  /** A connection has failed, so the peer counts as hung at once. */
  noteUnreachable(peer: Peer): void {
    if (!this.isHung(peer)) this.#watchedOf(peer).silentTicks = TICKS.hung;
  }

  close(): void {
    this.#isClosed = true;
    for (const { timer } of this.#watched.values()) timer?.cancel();
  }

  /** Within this time, 19 of 20 requests get their response. */
  get #usualMs(): number {
    return this.#firstByteMs.quantile(0.95) ?? 0;
  }

  #patience(usualMs: number): number {
    const { sourceMinMs, sourceMaxMs } = this.timers;
    return Math.min(sourceMaxMs, Math.max(sourceMinMs, PATIENCE_FACTOR * usualMs));
  }

  #rankOf(peer: Peer): number {
    const ticks = this.#watched.get(peer)?.silentTicks ?? 0;
    if (ticks < TICKS.late) return RANK.awake;
    return ticks < TICKS.hung ? RANK.late : RANK.hung;
  }

  #delayOf(peer: Peer, sinceMs: number, ticks: number): Delay {
    const [nowMs, { patienceMs }] = [this.#clock.nowMs(), this];
    const isBusy = nowMs - this.#of(peer).respondedMs < patienceMs;
    if (ticks >= TICKS.stalled * (isBusy ? 2 : 1)) return 'stalled';
    // A timer may fire a millisecond early.
    const dueMs = Math.max(this.#usualMs, patienceMs / TICKS.patience - 1);
    return nowMs - sinceMs >= dueMs ? 'overdue' : 'usual';
  }

  /** First the better of two drawn at random, then the others in their order. */
  #bestFirst(peers: readonly Peer[]): Peer[] {
    const first = this.#betterOfTwo(peers.filter((peer) => !this.isLate(peer))) ?? peers[0];
    return first === undefined ? [] : [first, ...peers.filter((peer) => peer !== first)];
  }

  #betterOfTwo(peers: readonly Peer[]): Peer | undefined {
    const { random } = this.#options;
    if (!random || peers.length < 2) return peers[0];
    const one = randomInt(random, peers.length);
    const two = (one + 1 + randomInt(random, peers.length - 1)) % peers.length;
    const [first, second] = [peers[one], peers[two]];
    if (first === undefined || second === undefined) return first;
    return this.#busyOf(second) < this.#busyOf(first) ? second : first;
  }

  #busyOf(peer: Peer): number {
    return this.#facts.get(peer)?.requestCount ?? 0;
  }

  #of(peer: Peer): PeerFacts {
    return this.#facts.getOrInsertComputed(peer, () => ({
      requestCount: 0,
      respondedMs: -Infinity,
    }));
  }

  /** @param pauseTicks until its silence counts again */
  #heard(peer: Peer, pauseTicks: number): void {
    const watched = this.#watched.get(peer);
    if (!watched) return;
    watched.silentTicks = -pauseTicks;
    this.#endIfIdle(peer);
  }

  #watchedOf(peer: Peer, probe = this.#options.probe): Watched<Peer> {
    let watched = this.#watched.get(peer);
    if (watched) return watched;
    watched = { waiters: new Set(), probe, silentTicks: 0 };
    this.#watched.set(peer, watched);
    this.#awaitTick(peer, watched);
    return watched;
  }

  #awaitTick(peer: Peer, watched: Watched<Peer>): void {
    if (this.#isClosed) return;
    watched.timer = this.#clock.setTimer(this.tickMs, () => {
      this.#awaitTick(peer, watched);
      if (++watched.silentTicks % TICKS.patience === 1)
        watched.probe?.(peer).then(
          () => this.#heard(peer, TICKS.probe),
          () => undefined,
        );
      for (const waiter of [...watched.waiters]) if (watched.waiters.has(waiter)) waiter();
    });
  }

  #endIfIdle(peer: Peer): void {
    const watched = this.#watched.get(peer);
    // A probe is judged even if its request has ended, so that the next one does not wait anew.
    if (watched?.waiters.size !== 0 || (watched.silentTicks > 0 && this.#options.probe)) return;
    if (this.isHung(peer)) this.noteSilence(peer);
    watched.timer?.cancel();
    this.#watched.delete(peer);
  }
}

/** What lookups need of it. */
export type HungMembers = Pick<SourceChoice, 'isHung' | 'unlessLate'>;
