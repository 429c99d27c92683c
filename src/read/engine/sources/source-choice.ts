/**
 * Chooses the peer to read a segment from, decides when to ask a second peer as well, and gives
 * `hung-peers.ts` its patience. It learns from the reads of one thread.
 *
 * Of two owners drawn at random, the one with fewer open requests is asked. This is nearly as good
 * as asking the least busy of all, and readers that choose at the same moment do not all choose the
 * same peer. Owners in other zones come after those in this zone. A peer that was silent for too
 * long is *quiet*: it is asked last until it responds again. Every 5 s one reader tests whether it does.
 */
import type { Clock } from '../../../base/clock.ts';
import { toRingloadError, type ErrorCode } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import { randomInt, type Random } from '../../../base/random.ts';
import type { Piece } from '../../../load/fill/pieces.ts';
import type { ReadNetwork } from './read-network.ts';
import { keyOf, type SegmentSlice } from './segment-slice.ts';
import { DEFAULT_TIMERS, type ShortTimers } from '../../../base/short-timers.ts';
import { HungPeers } from '../../../base/calls/hung-peers.ts';

/** Second requests may be 5% of all requests, with a burst of 10. */
const HEDGE_SHARE = 0.05;
const HEDGE_BURST_COUNT = 10;
/** An earlier second request costs more than it saves. */
const HEDGE_MIN_MS = 10;
/** Used until enough responses were measured. */
const HEDGE_START_MS = 100;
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

const TIMES_MAX_COUNT = 256;
/** Quantiles of fewer times mean nothing. */
const TIMES_MIN_COUNT = 20;
/** Sorting for each quantile would cost more than it brings. */
const SORT_EVERY_COUNT = 16;

/** One request to a peer, from its sending to the end of its body. */
export interface PeerRequest {
  firstByte(): void;
  /** `bytes` of the body arrived after `ms` of waiting. */
  received(bytes: number, ms: number): void;
  ended(): void;
}

interface PeerFacts {
  requestCount: number;
  bytesPerMs: number | undefined;
}

export interface SourceChoiceOptions<Peer> {
  readonly clock: Clock;
  readonly random: Random;
  /** Whether the peer is in another zone. Default: none is. */
  readonly isFar?: (peer: Peer) => boolean;
  /** The pause of {@link HungPeers}. */
  readonly pauseMs?: number | undefined;
  readonly timers?: ShortTimers | undefined;
}

export class SourceChoice<Peer extends string = PeerId> {
  readonly isFar: (peer: Peer) => boolean;
  readonly timers: ShortTimers;
  readonly hung: HungPeers<Peer>;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #facts = new Map<Peer, PeerFacts>();
  readonly #firstByteMs = new RecentTimes();
  #hedgeCredit = HEDGE_BURST_COUNT;

  constructor({ clock, random, isFar = () => false, pauseMs, timers }: SourceChoiceOptions<Peer>) {
    this.timers = timers ?? DEFAULT_TIMERS;
    this.#clock = clock;
    this.#random = random;
    this.isFar = isFar;
    this.hung = new HungPeers({ clock, pauseMs, patienceMs: () => this.headPatienceMs });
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

  /** First the better of two drawn at random, then the others in their order. */
  #bestFirst(peers: readonly Peer[]): Peer[] {
    const first = this.#betterOfTwo(peers);
    return first === undefined ? [] : [first, ...peers.filter((peer) => peer !== first)];
  }

  /**
   * Whether to ask the peer only after all others. Every 5 s one caller gets false for a quiet
   * peer, as a test.
   */
  isPassedOver(peer: Peer): boolean {
    return this.hung.isHung(peer) || !this.hung.mayAsk(peer);
  }

  /** Whether the peer was silent for too long and has not responded since. */
  isQuiet(peer: Peer): boolean {
    return this.hung.isSilent(peer);
  }

  /** The peer responded, or its link is back. */
  noteAlive(peer: Peer): void {
    this.hung.responded(peer);
  }

  /** A request failed. An error that the peer sent, such as `not_found`, proves that it responds. */
  noteFailure(peer: Peer, thrown: unknown): void {
    if (!NO_RESPONSE.has(toRingloadError(thrown).code)) this.noteAlive(peer);
  }

  /**
   * A response is late.
   * @returns whether the peer sent nothing to any reader since then. A peer that serves others is
   * only busy: to read its segments from elsewhere would make more work for all.
   */
  isSilent(peer: Peer, sinceMs: number): boolean {
    this.#firstByteMs.add(this.#clock.nowMs() - sinceMs);
    return !this.hung.hasResponded(peer, sinceMs);
  }

  /** The peer was silent for too long: it is quiet from now on. */
  noteSilence(peer: Peer): void {
    this.hung.timedOut(peer);
  }

  /**
   * After so long without a first byte a second peer is asked as well: the time within which 19 of
   * 20 requests get their response.
   */
  get hedgeAfterMs(): number {
    return Math.max(HEDGE_MIN_MS, this.#firstByteMs.quantile(0.95) ?? HEDGE_START_MS);
  }

  /** Takes one second request from the budget. False: the budget is used up. */
  takeHedge(): boolean {
    if (this.#hedgeCredit < 1) return false;
    this.#hedgeCredit -= 1;
    return true;
  }

  /** How long a peer may take until the first byte of a segment that it holds. */
  get headPatienceMs(): number {
    return this.#patience(this.#firstByteMs.quantile(0.95) ?? 0);
  }

  /** How long a body may stand still, judged by the peer's usual rate. */
  bodyPatienceMs(peer: Peer): number {
    const bytesPerMs = this.#facts.get(peer)?.bytesPerMs;
    return this.#patience(bytesPerMs === undefined ? 0 : STEP_BYTES / bytesPerMs);
  }

  /** A request is sent. */
  begin(peer: Peer): PeerRequest {
    const facts = this.#of(peer);
    facts.requestCount++;
    this.#hedgeCredit = Math.min(HEDGE_BURST_COUNT, this.#hedgeCredit + HEDGE_SHARE);
    const sinceMs = this.#clock.nowMs();
    let isOver = false;
    return {
      firstByte: () => {
        this.#firstByteMs.add(this.#clock.nowMs() - sinceMs);
        this.noteAlive(peer);
      },
      received: (bytes, ms) => {
        this.hung.responded(peer);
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

  #patience(usualMs: number): number {
    const { sourceMinMs, sourceMaxMs } = this.timers;
    return Math.min(sourceMaxMs, Math.max(sourceMinMs, PATIENCE_FACTOR * usualMs));
  }

  #betterOfTwo(peers: readonly Peer[]): Peer | undefined {
    if (peers.length < 2) return peers[0];
    const one = randomInt(this.#random, peers.length);
    const two = (one + 1 + randomInt(this.#random, peers.length - 1)) % peers.length;
    const [first, second] = [peers[one], peers[two]];
    if (first === undefined || second === undefined) return first;
    return this.#busyOf(second) < this.#busyOf(first) ? second : first;
  }

  #busyOf(peer: Peer): number {
    return this.#facts.get(peer)?.requestCount ?? 0;
  }

  #of(peer: Peer): PeerFacts {
    let facts = this.#facts.get(peer);
    if (!facts) {
      facts = { requestCount: 0, bytesPerMs: undefined };
      this.#facts.set(peer, facts);
    }
    return facts;
  }
}

/** The latest durations of an operation, and their quantiles. */
class RecentTimes {
  readonly #times: number[] = [];
  #next = 0;
  #sorted: number[] = [];
  #addedSinceSort = 0;

  add(ms: number): void {
    this.#times[this.#next] = ms;
    this.#next = (this.#next + 1) % TIMES_MAX_COUNT;
    this.#addedSinceSort++;
  }

  /** Undefined until enough durations are known. */
  quantile(share: number): number | undefined {
    if (this.#times.length < TIMES_MIN_COUNT) return undefined;
    if (this.#sorted.length === 0 || this.#addedSinceSort >= SORT_EVERY_COUNT) {
      this.#sorted = this.#times.toSorted((a, b) => a - b);
      this.#addedSinceSort = 0;
    }
    return this.#sorted[Math.min(this.#sorted.length - 1, Math.floor(share * this.#sorted.length))];
  }
}

export interface PeerRead {
  readonly slice: SegmentSlice;
  /** Relative to the segment. */
  readonly offset: number;
  readonly length: number;
  readonly signal: AbortSignal;
  readonly onAsked: () => void;
  /** Waits longer for the body: no other source is left. */
  readonly isPatient?: boolean;
}

/** Reads from other peers, and reports each request to {@link SourceChoice}. */
export class PeerReads {
  readonly #network: Pick<ReadNetwork, 'openSegment'>;
  readonly #choice: SourceChoice;
  readonly #clock: Clock;

  constructor(options: {
    readonly network: Pick<ReadNetwork, 'openSegment'>;
    readonly choice: SourceChoice;
    readonly clock: Clock;
  }) {
    this.#network = options.network;
    this.#choice = options.choice;
    this.#clock = options.clock;
  }

  /** @throws not_found, peer_unreachable, deadline_exceeded, … */
  async open(peer: PeerId, read: PeerRead): Promise<Piece> {
    const { slice, offset, length, signal, isPatient, onAsked } = read;
    let sent: PeerRequest | undefined;
    const watch = {
      ...(!isPatient && { bodyPatienceMs: this.#choice.bodyPatienceMs(peer) }),
      onAsked: () => {
        sent ??= this.#choice.begin(peer);
        onAsked();
      },
    };
    try {
      const request = { key: keyOf(slice), offset, length };
      const piece = await this.#network.openSegment(peer, request, signal, watch);
      sent?.firstByte();
      return this.#counted(piece, sent);
    } catch (thrown) {
      this.#choice.noteFailure(peer, thrown);
      sent?.ended();
      throw thrown;
    }
  }

  #counted(piece: Piece, sent: PeerRequest | undefined): Piece {
    if (!sent) return piece;
    return {
      ...piece,
      chunks: () => this.#timed(piece.chunks(), sent),
      close: () => {
        sent.ended();
        piece.close();
      },
    };
  }

  /** Measures only the time spent waiting for the peer, not the time that the reader takes. */
  async *#timed(chunks: AsyncIterable<Uint8Array>, sent: PeerRequest): AsyncGenerator<Uint8Array> {
    let sinceMs = this.#clock.nowMs();
    for await (const chunk of chunks) {
      sent.received(chunk.length, this.#clock.nowMs() - sinceMs);
      yield chunk;
      sinceMs = this.#clock.nowMs();
    }
  }
}
