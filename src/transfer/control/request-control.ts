/**
 * The controllers of all endpoints of a peer (`request-limit.ts`), and what follows from them for the
 * work that feeds them: an owner runs as many tasks as keep the requests going, and grants the leader a
 * window that keeps those tasks going.
 *
 * While it is in use, it measures the delay of the main thread's event loop for them.
 */
import type { Bottleneck } from '../../base/model/reports/bottleneck.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { bottleneckOf, type BusiestEndpoint, type EndpointKind } from './bottleneck.ts';
import { LATE_MS, RequestLimit, type LimitBounds } from './request-limit.ts';
import { RiskCap } from './risk-cap.ts';
import { SAMPLE_MS, type Sample } from './request-meter.ts';

export interface RequestControlOptions extends LimitBounds {
  readonly clock: Clock;
  /** The share of its time in which the main thread has worked since the last call. */
  readonly busyShare: () => number;
  /** Whether more fills wait for the cache than for their source. */
  readonly waitsForCache: () => boolean;
  /** Called when an owner may run more tasks. */
  readonly onMore: () => void;
}

/** How much work the endpoints take at the moment. */
export interface Demand {
  /** Requests that may be under way to stores, and to the peers whose limit has grown. */
  readonly requestCount: number;
  /** What arrives in a second, from stores and from peers. */
  readonly requestRate: number;
  readonly byteRate: number;
  /** The event loop is late. */
  readonly isLate: boolean;
  /** At the endpoint that has most requests under way. Undefined: it is not known. */
  readonly bottleneck: Bottleneck | undefined;
}

interface Controlled extends BusiestEndpoint {
  readonly limit: RequestLimit;
  /** Only stores have one: a copy that is lost costs them nothing. */
  readonly cap: RiskCap | undefined;
  usedMs: number;
  /** Requests under way in the last sample. */
  count: number;
}

/** A stream costs more memory and processor time than a lane. */
const MAX_COUNTS: Record<EndpointKind, number> = { store: Infinity, streams: 128, peer: 256 };
/**
 * Peers that copy from the same peer each gain by more requests, at the cost of the others and of its
 * descriptors. So they ask for no more than arrives in this time.
 */
export const PEER_WINDOW_MS = 1000;
/** An endpoint is active for so long after its last use, and its controller is kept for so long. */
const ACTIVE_MS = 1000;
const KEPT_MS = 10_000;
/** How long requests are kept short after a change of the members. */
const UNSTEADY_MS = 45_000;
/** The weight of one look in the mean share of work, and in that of waits, which come in bursts. */
const SMOOTHING = { work: 0.2, waits: 0.05 } as const;

export class RequestControl {
  readonly #options: RequestControlOptions;
  readonly #endpoints = new Map<string, Controlled>();
  #timer: Timer | undefined;
  #usedMs = -Infinity;
  #unsteadyUntilMs = -Infinity;
  #lateMs = 0;
  #mainShare = 0;
  #laneShare = 0;
  #cacheShare = 0;

  constructor(options: RequestControlOptions) {
    this.#options = options;
  }

  /** The controller of an endpoint that is about to get a request. */
  limitOf(name: string, kind: EndpointKind): RequestLimit {
    const { startCount, maxCount } = this.#options;
    const usedMs = this.#use();
    let endpoint = this.#endpoints.get(name);
    if (!endpoint || usedMs - endpoint.usedMs >= KEPT_MS) {
      const windowMs = kind === 'peer' ? PEER_WINDOW_MS : undefined;
      const bounds = { startCount, windowMs, maxCount: Math.min(maxCount, MAX_COUNTS[kind]) };
      const cap = kind === 'peer' ? undefined : new RiskCap(usedMs < this.#unsteadyUntilMs);
      endpoint = { name, limit: new RequestLimit(bounds), cap, kind, usedMs, count: 0 };
      if (cap) endpoint.limit.cap = cap.value;
      this.#endpoints.set(name, endpoint);
    }
    endpoint.usedMs = usedMs;
    return endpoint.limit;
  }

  /** A member has come or gone during a load: see `risk-cap.ts`. */
  membersChanged(): void {
    this.#unsteadyUntilMs = this.#options.clock.nowMs() + UNSTEADY_MS;
  }

  /** The endpoint has refused a request, and asks for fewer of them. */
  refused(name: string): void {
    this.#endpoints.get(name)?.limit.refused();
  }

  /**
   * @param source the thread that has taken the sample, with the share of its time in which it works
   * @returns the controller of the endpoint
   */
  take(
    name: string,
    sample: Sample,
    source: { readonly busyShare: number },
  ): RequestLimit | undefined {
    const endpoint = this.#endpoints.get(name);
    if (!endpoint) return undefined;
    const { limit, cap } = endpoint;
    const before = limit.value;
    endpoint.usedMs = this.#use();
    endpoint.count = sample.requestMs / Math.max(1, sample.elapsedMs);
    this.#laneShare = source.busyShare;
    limit.take(sample, source, this.#lateMs);
    cap?.take(sample, endpoint.usedMs, endpoint.usedMs < this.#unsteadyUntilMs);
    if (cap) limit.cap = cap.value;
    if (limit.value > before) this.#options.onMore();
    return limit;
  }

  demand(): Demand {
    const nowMs = this.#use();
    let [requestCount, requestRate, byteRate] = [0, 0, 0];
    let busiest: Controlled | undefined;
    for (const endpoint of this.#endpoints.values()) {
      const { limit, kind, usedMs, count } = endpoint;
      if (nowMs - usedMs >= ACTIVE_MS) continue;
      if (kind !== 'peer' || limit.value > this.#options.startCount) requestCount += limit.value;
      requestRate += limit.requestRate;
      byteRate += limit.byteRate;
      if (!busiest || count > busiest.count) busiest = endpoint;
    }
    const isLate = this.#lateMs >= LATE_MS;
    const threadShare = Math.max(this.#mainShare, this.#laneShare);
    const found = bottleneckOf({ threadShare, cacheShare: this.#cacheShare }, busiest);
    // No setting lifts the most of a kind.
    const isFixed =
      found === 'setting' && busiest && busiest.limit.value >= MAX_COUNTS[busiest.kind];
    const bottleneck = isFixed ? undefined : found;
    return { requestCount, requestRate, byteRate, isLate, bottleneck };
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** @returns the time */
  #use(): number {
    this.#usedMs = this.#options.clock.nowMs();
    this.#timer ??= this.#checkLater();
    return this.#usedMs;
  }

  #checkLater(): Timer {
    const { clock, busyShare } = this.#options;
    const dueMs = clock.nowMs() + SAMPLE_MS;
    return clock.setTimer(SAMPLE_MS, () => {
      const nowMs = clock.nowMs();
      const wasLate = this.#lateMs >= LATE_MS;
      // A delay is remembered for a moment: samples that it has held up are judged after it.
      this.#lateMs = Math.max(nowMs - dueMs, this.#lateMs / 2);
      this.#mainShare += SMOOTHING.work * (busyShare() - this.#mainShare);
      this.#cacheShare +=
        SMOOTHING.waits * (Number(this.#options.waitsForCache()) - this.#cacheShare);
      for (const [name, { usedMs }] of this.#endpoints) {
        if (nowMs - usedMs >= KEPT_MS) this.#endpoints.delete(name);
      }
      const isUsed = nowMs - this.#usedMs < ACTIVE_MS;
      this.#timer = isUsed ? this.#checkLater() : undefined;
      if (!isUsed) this.#lateMs = this.#mainShare = this.#laneShare = this.#cacheShare = 0;
      if (wasLate && this.#lateMs < LATE_MS) this.#options.onMore();
    });
  }
}
