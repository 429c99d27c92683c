/**
 * The lanes of one thread to one endpoint: assigns orders to connections within the limit of the
 * endpoint's controller, keeps the orders that wait for one, and replaces connections that are slow. A lane
 * is a connection that carries an order.
 */
import { isOutOfDescriptors } from '../../../base/limits/descriptors.ts';
import { COMMON_SHARE, FairQueue } from '../../../base/collections/fair-queue.ts';
import { SLOW_CONNECTION, type DirectEndpoint } from '../../../stores/range-reads.ts';
import type { ConnectionPool } from '../../../base/net/io/connection-pool.ts';
import type { HttpConnection } from '../../../base/net/io/http-connection.ts';
import { emptySample, RequestMeter } from '../../control/request-meter.ts';
import { Stragglers, type Progress } from '../../control/stragglers.ts';
import { Exchange, type ExchangeParts } from './exchange.ts';
import type { LaneOrder, LaneReport, LaneSample } from './lane-orders.ts';
import { LARGE_BUFFER_BYTES, SHARED_MAX_BYTES } from './page-buffers.ts';
import type { ShortTimers } from '../../../base/short-timers.ts';

/** While the system refuses new sockets, an order is tried again for so long. */
const PATIENCE_MS = 30_000;
/**
 * Beyond so many received bytes that wait for the disk, an order keeps its place until it is written. So
 * requests begin at the pace of the disk, and the controller sizes its queue together with the requests.
 */
export const UNWRITTEN_FREE_BYTES = 8 * LARGE_BUFFER_BYTES;
const KEPT_MS = 10_000;
/** Time between two checks beyond this is a stall of the thread, and counts for no timeout. */
const CHECK_GAP_MAX_MS = 400;
/** Lanes beyond the limit for an order that would wait for those of a lower priority to end. */
const URGENT_EXTRA_COUNT = 4;
/** Connections beyond those of the thread for copies of what a peer has: a slow store may hold all others. */
const COPY_EXTRA_COUNT = 2;
/** So few requests are not worth their new connections. */
const INTERRUPT_MIN_COUNT = 8;

interface Waiting {
  readonly order: LaneOrder;
  readonly report: (report: LaneReport) => void;
  readonly sinceMs: number;
  /** Its request was sent again, because no response came. */
  isRepeated: boolean;
}

export interface LaneSetParts extends ExchangeParts {
  /** The connections of the thread. */
  readonly pool: ConnectionPool;
  /** Most lanes to one endpoint, whatever its limit is. */
  readonly laneMaxCount: number;
  readonly timers?: ShortTimers | undefined;
}

class Lane implements Progress {
  readonly exchange: Exchange;
  readonly waiting: Waiting;
  readonly beganMs: number;
  hasRested = false;
  /** What the meter knows of it. */
  meteredBytes = 0;
  meteredMs: number;
  isHeadMetered = false;

  constructor(exchange: Exchange, waiting: Waiting, nowMs: number) {
    this.exchange = exchange;
    this.waiting = waiting;
    this.beganMs = this.meteredMs = nowMs;
  }

  get receivedBytes(): number {
    return this.exchange.receivedBytes;
  }

  get missingBytes(): number {
    return this.exchange.missingBytes;
  }

  get hasBody(): boolean {
    return this.exchange.hasBody;
  }

  get isAwaited(): boolean {
    return !this.exchange.isPrefetch;
  }

  get mayBeReplaced(): boolean {
    return this.exchange.mayBeReplaced && (this.hasBody || !this.waiting.isRepeated);
  }
}

export class LaneSet {
  readonly #name: string;
  readonly #endpoint: DirectEndpoint;
  readonly #parts: LaneSetParts;
  readonly #meter: RequestMeter;
  readonly #stragglers: Stragglers<Lane>;
  readonly #waiting = new FairQueue<Waiting>();
  /** By id of the order. */
  readonly #busy = new Map<number, Lane>();
  /** The lowest weight that had a lane since the last sample. */
  #leastWeight = Infinity;
  #usedMs = 0;
  #checkedMs: number;
  /** Of orders that have given their lane back and have no report yet. */
  #unwrittenBytes = 0;
  #unwrittenCount = 0;

  /** @param name of the endpoint in the pool */
  constructor(name: string, endpoint: DirectEndpoint, limit: number, parts: LaneSetParts) {
    this.#name = name;
    this.#endpoint = endpoint;
    this.#meter = new RequestMeter(limit, parts.nowMs());
    this.#stragglers = new Stragglers(parts.timers);
    this.#checkedMs = parts.nowMs();
    this.#parts = parts;
  }

  /** Whether an order waits for a lane. */
  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** It had no order for long: what it knows of its endpoint is outdated. */
  get isUnused(): boolean {
    const isIdle = this.#busy.size + this.#waiting.length + this.#unwrittenBytes === 0;
    return isIdle && this.#parts.nowMs() - this.#usedMs > KEPT_MS;
  }

  /**
   * This thread's part of the endpoint's limit.
   * @param isCap it keeps requests short (`control/risk-cap.ts`), so it also holds for those that run
   */
  setLimit(limit: number, isCap = false): void {
    this.#meter.limit = limit;
    if (isCap && this.#busy.size > Math.max(INTERRUPT_MIN_COUNT, 2 * limit)) this.#interrupt(limit);
    this.startWaiting();
  }

  run(order: LaneOrder, report: (report: LaneReport) => void): void {
    const waiting = { order, report, sinceMs: this.#parts.nowMs(), isRepeated: false };
    // The rest of a range has had its turn.
    if (order.start > 0) this.#waiting.unshift(waiting);
    else this.#waiting.push(waiting, lengthOf(order), order.share);
    this.startWaiting();
  }

  /** Those that wait end first: they would take the lanes of those that run. */
  cancel(ids: readonly number[]): void {
    for (const id of ids) this.#take(id)?.report({ kind: 'cancelled', id, receivedBytes: 0 });
    for (const id of ids) this.exchangeOf(id)?.cancel();
  }

  /** Removes an order that waits for a lane. @returns whether there was one */
  recall(id: number): boolean {
    return this.#take(id) !== undefined;
  }

  /** Undefined when the order has no lane in this set. */
  exchangeOf(id: number): Exchange | undefined {
    return this.#busy.get(id)?.exchange;
  }

  /**
   * Ends exchanges that are late or slow. To be called at the interval of samples.
   * @returns undefined when the set had no work
   */
  check(nowMs: number): LaneSample | undefined {
    const meter = this.#meter;
    const lanes = [...this.#busy.values()];
    const next = this.#waiting.peek();
    let diskCount = next && this.#isAheadOfDisk(next) ? meter.freeCount : 0;
    let payingCount = 0;
    this.#leastWeight = Infinity;
    for (const lane of lanes) {
      const pause = lane.exchange.takePause();
      lane.hasRested = pause !== undefined;
      if (pause === 'bandwidth') payingCount++;
      if (lane.exchange.waitsForDisk) diskCount++;
      this.#leastWeight = Math.min(this.#leastWeight, weightOf(lane.waiting));
      this.#measure(lane, nowMs);
    }
    const sample = meter.takeSample(nowMs);
    sample.diskMs += diskCount * sample.elapsedMs;
    meter.payingCount = payingCount;
    const slow = this.#stragglers.find(lanes, meter.limit, sample, nowMs);
    for (const { exchange } of slow) exchange.replace();
    const stalledMs = Math.max(0, nowMs - this.#checkedMs - CHECK_GAP_MAX_MS);
    this.#checkedMs = nowMs;
    for (const { exchange } of lanes) exchange.check(nowMs, stalledMs);
    this.startWaiting();
    const orderCount = this.#busy.size + this.#waiting.length;
    if (orderCount === 0 && sample.requestMs === 0) return undefined;
    // Loads that give way to readers show nothing about their endpoint.
    const isShown = !(this.#parts.pause.isOn && lanes.some(({ exchange }) => exchange.isPrefetch));
    const shown = isShown ? sample : emptySample();
    return { name: this.#name, sample: shown, orderCount, replacedCount: slow.length };
  }

  startWaiting(): void {
    const { pool, nowMs, laneMaxCount } = this.#parts;
    const { isPeer, isSlow } = this.#endpoint;
    const spareCount = isPeer === true && !isSlow ? COPY_EXTRA_COUNT : 0;
    for (let next = this.#waiting.peek(); next; next = this.#waiting.peek()) {
      const extraCount = weightOf(next) > this.#leastWeight ? URGENT_EXTRA_COUNT : 0;
      if (this.#busy.size >= laneMaxCount || !this.#meter.hasRoom(nowMs(), extraCount)) return;
      if (this.#isAheadOfDisk(next) || !pool.hasRoom(spareCount)) return;
      this.#waiting.shift();
      this.#start(next, pool.takeIdle(this.#name));
    }
  }

  /** While the disk is behind, no more is requested than the large buffers hold. Small ones cost more CPU. */
  #isAheadOfDisk({ order }: Waiting): boolean {
    const bytes = this.#unwrittenBytes;
    const comingBytes = this.#busy.size * bufferedBytesOf(order);
    return bytes > UNWRITTEN_FREE_BYTES && bytes + comingBytes >= SHARED_MAX_BYTES;
  }

  /** The requests that are nearest to their end go on. The others keep their blocks, and wait for a lane. */
  #interrupt(limit: number): void {
    const lanes = [...this.#busy.values()].filter((lane) => lane.hasBody && lane.mayBeReplaced);
    lanes.sort((a, b) => a.missingBytes - b.missingBytes);
    for (const { exchange } of lanes.slice(Math.ceil(limit))) exchange.replace();
  }

  #take(id: number): Waiting | undefined {
    return this.#waiting.remove(({ order }) => order.id === id);
  }

  /** Time counts when it has brought bytes, so a wait for the head counts with the body. */
  #measure(lane: Lane, nowMs: number): void {
    const { receivedBytes, respondedMs, order, wasHeldBack } = lane.exchange;
    if (respondedMs !== undefined && !lane.isHeadMetered) {
      lane.isHeadMetered = true;
      this.#meter.responded(lengthOf(order), respondedMs - lane.beganMs);
    }
    if (receivedBytes === lane.meteredBytes || wasHeldBack) return;
    this.#meter.received(receivedBytes - lane.meteredBytes, nowMs - lane.meteredMs);
    lane.meteredBytes = receivedBytes;
    lane.meteredMs = nowMs;
  }

  #start(waiting: Waiting, idle?: HttpConnection): void {
    const { order } = waiting;
    const { pool, nowMs } = this.#parts;
    const connection = idle ?? pool.open(this.#name, this.#endpoint);
    const bufferedBytes = bufferedBytesOf(order);
    const exchange = new Exchange(order, connection, this.#parts, () => {
      this.#countUnwritten(bufferedBytes);
      this.#free(lane);
      pool.giveBack(connection);
      this.startWaiting();
    });
    const lane = new Lane(exchange, waiting, nowMs());
    this.#busy.set(order.id, lane);
    this.#meter.began(lane.beganMs);
    void exchange.report.then((outcome) => {
      this.#countUnwritten(-bufferedBytes);
      this.#conclude(waiting, outcome, connection);
    });
  }

  /** @param bytes of one order; negative when they are written */
  #countUnwritten(bytes: number): void {
    this.#unwrittenBytes += bytes;
    this.#unwrittenCount += Math.sign(bytes);
    const heldShare = Math.max(0, 1 - UNWRITTEN_FREE_BYTES / this.#unwrittenBytes);
    this.#meter.hold(Math.round(heldShare * this.#unwrittenCount), this.#parts.nowMs());
  }

  #free(lane: Lane): void {
    const { exchange, beganMs } = lane;
    const { respondedMs, receivedBytes } = exchange;
    const nowMs = this.#parts.nowMs();
    this.#busy.delete(exchange.order.id);
    this.#measure(lane, nowMs);
    this.#usedMs = nowMs;
    this.#meter.ended(nowMs);
    if (exchange.hasFailed) this.#meter.failed(nowMs - beganMs);
    this.#stragglers.forget(lane);
    if (respondedMs === undefined || exchange.missingBytes > 0 || exchange.wasHeldBack) return;
    const times = { bytes: receivedBytes, headMs: respondedMs - beganMs, tookMs: nowMs - beganMs };
    this.#stragglers.succeeded(times, nowMs);
  }

  #announcesWait(outcome: LaneReport): boolean {
    if (outcome.kind !== 'response' || this.#endpoint.isPeer === true) return false;
    const { status, headers } = outcome.head;
    const wait = headers['retry-after'] ?? headers['ratelimit'] ?? '0';
    return (status === 429 || status === 503) && wait !== '0';
  }

  /** Their stores decide when they are sent: a wait holds for a mount, and not for the endpoint. */
  #returnWaiting(): void {
    const unsent = { kind: 'broken', systemCode: SLOW_CONNECTION, receivedBytes: 0 } as const;
    for (let next = this.#waiting.shift(); next; next = this.#waiting.shift()) {
      const { id, start, carried } = next.order;
      const kept = {
        keptBytes: start,
        blocks: { first: 0, crc32c: [] },
        ...(carried && { carried }),
      };
      next.report({ id, ...unsent, ...kept });
    }
  }

  /** Reports the order, or sends its request again if that has had no response. */
  #conclude(waiting: Waiting, outcome: LaneReport, connection: HttpConnection): void {
    if (outcome.kind === 'broken') {
      const isSilent = outcome.systemCode === SLOW_CONNECTION && !outcome.head;
      if (isSilent || connection.mayBeStale) {
        waiting.isRepeated ||= isSilent;
        const { pool, laneMaxCount } = this.#parts;
        // Not on an idle connection: it may be as old as this one.
        if (pool.hasRoom() && this.#busy.size < laneMaxCount) this.#start(waiting);
        else this.#waiting.unshift(waiting);
        return;
      }
      const waitedMs = this.#parts.nowMs() - waiting.sinceMs;
      if (isOutOfDescriptors(outcome.systemCode) && waitedMs < PATIENCE_MS) {
        // The next `check` starts the order again. An immediate retry would fail in the same way.
        this.#meter.refused();
        this.#waiting.unshift(waiting);
        return;
      }
    }
    waiting.report(outcome);
    if (this.#announcesWait(outcome)) this.#returnWaiting();
    this.startWaiting();
  }
}

function weightOf({ order }: Waiting): number {
  return (order.share ?? COMMON_SHARE).weight;
}

function lengthOf({ target, start }: LaneOrder): number {
  if ('path' in target) return target.length - start;
  return target.reduce((sum, { length }) => sum + length, 0);
}

/** The last buffer of a range. A batch waits for its writes itself. */
function bufferedBytesOf({ target }: LaneOrder): number {
  return 'path' in target ? Math.min(target.length, LARGE_BUFFER_BYTES) : 0;
}
