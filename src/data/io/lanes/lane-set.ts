/**
 * The lanes to one endpoint: assigns orders to connections, and keeps the orders that wait for one.
 */
import { isOutOfDescriptors } from '../../../base/descriptors.ts';
import type { DirectEndpoint } from '../../../ufs/under-store.ts';
import { Exchange, type ExchangeParts } from './exchange.ts';
import { Lane } from './lane.ts';
import type { LaneLimit } from './lane-limit.ts';
import type { LaneOrder, LaneReport } from './lane-orders.ts';
import type { LaneHolder, LaneRoom } from './lane-room.ts';
import { LARGE_BUFFER_BYTES } from './page-buffers.ts';

/** Object stores close idle connections after 10 to 60 s. */
const IDLE_MAX_MS = 8000;
/** While the system refuses new sockets, an order is tried again for so long. */
const PATIENCE_MS = 30_000;
/**
 * No order starts while so many received bytes wait for the disk. That keeps the disk busy. More would
 * only take memory, whose first use costs as much processor time as receiving the bytes.
 */
export const UNWRITTEN_MAX_BYTES = 8 * LARGE_BUFFER_BYTES;

interface Waiting {
  readonly order: LaneOrder;
  readonly report: (report: LaneReport) => void;
  readonly sinceMs: number;
}

interface IdleLane {
  readonly lane: Lane;
  readonly sinceMs: number;
}

export class LaneSet implements LaneHolder {
  readonly #endpoint: DirectEndpoint;
  readonly #limit: LaneLimit;
  readonly #parts: ExchangeParts & { readonly room: LaneRoom };
  readonly #waiting: Waiting[] = [];
  /** With the bytes that the order of each may leave in buffers when it gives the lane back. */
  readonly #busy = new Map<Lane, number>();
  /** Of orders that have given their lane back and have no report yet. */
  #unwrittenBytes = 0;
  /** The most recently used lane last. */
  #idle: IdleLane[] = [];

  constructor(
    endpoint: DirectEndpoint,
    limit: LaneLimit,
    parts: ExchangeParts & { readonly room: LaneRoom },
  ) {
    this.#endpoint = endpoint;
    this.#limit = limit;
    this.#parts = parts;
  }

  get isUnused(): boolean {
    return this.#busy.size === 0 && this.#idle.length === 0 && this.#waiting.length === 0;
  }

  run(order: LaneOrder, report: (report: LaneReport) => void): void {
    this.#waiting.push({ order, report, sinceMs: this.#parts.nowMs() });
    this.startWaiting();
  }

  /** @returns whether the order was in this set */
  cancel(id: number): boolean {
    const waiting = this.#take(id);
    if (!waiting) return [...this.#busy.keys()].some((lane) => lane.cancel(id));
    waiting.report({ kind: 'cancelled', id, receivedBytes: 0 });
    return true;
  }

  /** Removes an order that waits for a lane. @returns whether there was one */
  recall(id: number): boolean {
    return this.#take(id) !== undefined;
  }

  /**
   * A reader waits for that order, which has a lane already. @returns whether it was in this set
   */
  hurry(id: number): boolean {
    return [...this.#busy.keys()].some((lane) => lane.hurry(id));
  }

  /** Other peers follow that order from now on. @returns whether it has a lane in this set */
  follow(id: number, trail: SharedArrayBuffer): boolean {
    return [...this.#busy.keys()].some((lane) => lane.follow(id, trail));
  }

  /** To be called a few times a second. */
  check(nowMs: number): void {
    for (const lane of [...this.#busy.keys()]) lane.check(nowMs);
    const old = this.#idle.filter(({ sinceMs }) => nowMs - sinceMs >= IDLE_MAX_MS);
    this.#idle = this.#idle.filter(({ sinceMs }) => nowMs - sinceMs < IDLE_MAX_MS);
    for (const { lane } of old) lane.close('ECONNRESET');
    this.#limit.round(nowMs, this.#waiting.length > 0);
    this.startWaiting();
  }

  startWaiting(): void {
    while (this.#waiting.length > 0 && this.#busy.size < this.#limit.value) {
      if (this.#unwrittenBytes >= UNWRITTEN_MAX_BYTES) return;
      const lane = this.#idle.pop()?.lane ?? this.#open();
      const next = lane && this.#waiting.shift();
      if (!next) return;
      this.#start(next, lane);
    }
  }

  closeIdle(): boolean {
    const idle = this.#idle.shift();
    idle?.lane.close('ECONNRESET');
    return idle !== undefined;
  }

  #take(id: number): Waiting | undefined {
    const at = this.#waiting.findIndex(({ order }) => order.id === id);
    return at < 0 ? undefined : this.#waiting.splice(at, 1)[0];
  }

  /** Undefined when the thread has as many lanes as it may. */
  #open(): Lane | undefined {
    if (!this.#parts.room.take()) return undefined;
    return new Lane(this.#endpoint, {
      onFree: (lane) => {
        this.#freed(lane);
      },
    });
  }

  #start(waiting: Waiting, lane: Lane): void {
    const { order, report } = waiting;
    const exchange = new Exchange(order, lane.scratch, this.#parts);
    const isReused = lane.carriedCount > 0;
    const bufferedBytes = bufferedBytesOf(order);
    this.#busy.set(lane, bufferedBytes);
    lane.carry(exchange, this.#parts.nowMs());
    void exchange.report.then((outcome) => {
      this.#unwrittenBytes -= bufferedBytes;
      // The server may close an idle connection at the moment when it is used again.
      if (outcome.kind === 'broken' && isReused && exchange.isUntouched) {
        this.#retry(waiting);
        return;
      }
      const nowMs = this.#parts.nowMs();
      if (isWithoutSocket(outcome) && nowMs - waiting.sinceMs < PATIENCE_MS) {
        // The next `check` starts the order again. An immediate retry would fail in the same way.
        this.#limit.throttled(nowMs);
        this.#waiting.unshift(waiting);
        return;
      }
      this.#limit.received(outcome.receivedBytes);
      if (isThrottled(outcome)) this.#limit.throttled(nowMs);
      report(outcome);
      this.startWaiting();
    });
  }

  #retry(waiting: Waiting): void {
    const lane = this.#open();
    if (lane) this.#start(waiting, lane);
    else this.#waiting.unshift(waiting);
  }

  #freed(lane: Lane): void {
    this.#unwrittenBytes += this.#busy.get(lane) ?? 0;
    this.#busy.delete(lane);
    if (lane.isClosed) {
      this.#idle = this.#idle.filter((idle) => idle.lane !== lane);
      this.#parts.room.giveBack();
    } else this.#idle.push({ lane, sinceMs: this.#parts.nowMs() });
    this.startWaiting();
  }
}

/** The last buffer of a range. A batch waits for its writes itself. */
function bufferedBytesOf({ target }: LaneOrder): number {
  return 'path' in target ? Math.min(target.length, LARGE_BUFFER_BYTES) : 0;
}

function isWithoutSocket(report: LaneReport): boolean {
  return report.kind === 'broken' && isOutOfDescriptors(report.systemCode);
}

function isThrottled(report: LaneReport): boolean {
  return report.kind === 'answered' && (report.head.status === 503 || report.head.status === 429);
}
