/**
 * Keeps the requests to a store short while hosts come and go, because what a peer has half fetched is lost
 * with it. Pure.
 *
 * Peers that share a slow line each gain by more requests, at the cost of the others, until one segment takes
 * longer than a host lives. So for some time after a change of the members, a peer has only as many requests
 * under way as it completes in a few seconds.
 *
 * That must not slow down a store that limits each connection. There a request is as fast among many as
 * among few, and the cap has a floor that grows as long as this holds. Requests that hang
 * do not count: nothing is lost with them.
 */
import { STALLED_MS } from './request-limit.ts';
import type { Sample } from './request-meter.ts';

/** A request should take no longer. */
const SHORT_MS = 4000;
/** Of a peer that has not measured yet. */
const START_COUNT = 2;
/** A round ends early when it shows that requests are short. */
const ROUND_MS = { quick: 100, usual: 2000 } as const;
/** Rates of a request that differ by less count as equal. */
const TOLERANCE = 1.25;
/** So many times fewer requests show whether they have shared a line. */
const TELLING_FACTOR = 2;
/** A round raises the cap to at most so many times its requests: a few quick reads say nothing of a load. */
const GROWTH = 3;

/** What a peer has found out since the cap came into force. */
interface Findings {
  floorCount: number;
  floorSinceMs: number;
  /** Bytes of one request in a millisecond, at best. */
  bestRate: number;
  /** The round with the most requests. */
  peak: { readonly count: number; readonly rate: number };
}

interface Round extends Pick<Sample, 'bytes' | 'requestMs' | 'waitedMs'> {
  readonly sinceMs: number;
}

export class RiskCap {
  /** Infinite while the cap is not in force. */
  value: number;
  /** The size of the requests that bring most bytes. */
  #askedBytes = 0;
  #round: Round | undefined;
  /** Requests that have stalled, and still bring nothing. */
  #hangingCount = 0;
  #found: Findings | undefined;

  constructor(isInForce: boolean) {
    this.value = isInForce ? START_COUNT : Infinity;
  }

  take(sample: Sample, nowMs: number, isInForce: boolean): void {
    this.#noteSizes(sample);
    if (!isInForce) {
      this.value = Infinity;
      this.#round = this.#found = undefined;
      this.#hangingCount = 0;
      return;
    }
    const sinceMs = nowMs - sample.elapsedMs;
    const round = (this.#round ??= { sinceMs, bytes: 0, requestMs: 0, waitedMs: 0 });
    round.bytes += sample.bytes;
    round.requestMs += sample.requestMs;
    round.waitedMs += sample.waitedMs;
    const elapsedMs = nowMs - round.sinceMs;
    if (round.bytes === 0 || round.requestMs === 0) {
      if (round.requestMs === 0) this.#round = undefined;
      else if (elapsedMs >= STALLED_MS) {
        [this.value, this.#round] = [2 * this.value, undefined];
        this.#hangingCount = Math.round(round.requestMs / elapsedMs);
      }
      return;
    }
    const silentCount = Math.max(0, Math.round((round.requestMs - round.waitedMs) / elapsedMs));
    const hangingCount = Math.min(this.#hangingCount, silentCount);
    const requestMs =
      hangingCount > 0
        ? Math.max(1, round.waitedMs, round.requestMs - hangingCount * elapsedMs)
        : round.requestMs;
    const [count, rate] = [requestMs / elapsedMs, round.bytes / requestMs];
    const tookMs = this.#askedBytes / rate;
    if (elapsedMs < (4 * tookMs < SHORT_MS ? ROUND_MS.quick : ROUND_MS.usual)) return;
    [this.#round, this.#hangingCount] = [undefined, hangingCount];
    const floorCount = this.#floorAfter({ count, rate }, tookMs, nowMs);
    const shortCount = Math.round((Math.max(1, count) * SHORT_MS) / tookMs);
    const mostCount = Math.max(START_COUNT, Math.ceil(GROWTH * count));
    this.value = hangingCount + Math.max(floorCount, Math.min(mostCount, shortCount));
  }

  #noteSizes({ askedBytes, headCount }: Sample): void {
    if (headCount === 0 || askedBytes === 0) return;
    const weight = Math.min(1, askedBytes / (2 * this.#askedBytes));
    this.#askedBytes += weight * (askedBytes / headCount - this.#askedBytes);
  }

  #floorAfter(round: Findings['peak'], tookMs: number, nowMs: number): number {
    const { count, rate } = round;
    const found = (this.#found ??= {
      floorCount: 1,
      floorSinceMs: nowMs,
      bestRate: 0,
      peak: round,
    });
    if (count >= found.peak.count) found.peak = round;
    if (count * TOLERANCE >= 1) found.bestRate = Math.max(found.bestRate, rate);
    const { floorCount, peak } = found;
    let next = floorCount;
    if (rate * TOLERANCE < found.bestRate || tookMs < SHORT_MS) {
      next = Math.max(1, Math.floor(floorCount / 2));
    } else if (count * TELLING_FACTOR <= peak.count && rate < peak.rate * TOLERANCE) {
      next = Math.round(peak.count);
    } else if (
      count * TOLERANCE >= floorCount &&
      count <= floorCount * TOLERANCE &&
      nowMs - found.floorSinceMs >= tookMs
    ) {
      next = 2 * floorCount;
    }
    if (next !== floorCount) [found.floorCount, found.floorSinceMs] = [next, nowMs];
    return next;
  }
}
