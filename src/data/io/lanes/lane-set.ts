/**
 * The lanes to one endpoint: assigns orders to connections, and keeps the orders that wait for one. A
 * lane is a connection that carries an order.
 */
import { isOutOfDescriptors } from '../../../base/descriptors.ts';
import type { DirectEndpoint } from '../../../ufs/under-store.ts';
import type { ConnectionPool } from '../../../wire/io/connection-pool.ts';
import type { HttpConnection } from '../../../wire/io/http-connection.ts';
import { Exchange, type ExchangeParts } from './exchange.ts';
import type { LaneLimit } from './lane-limit.ts';
import type { LaneOrder, LaneReport } from './lane-orders.ts';
import { LARGE_BUFFER_BYTES } from './page-buffers.ts';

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

export interface LaneSetParts extends ExchangeParts {
  /** The connections of the thread. */
  readonly pool: ConnectionPool;
}

export class LaneSet {
  readonly #name: string;
  readonly #endpoint: DirectEndpoint;
  readonly #limit: LaneLimit;
  readonly #parts: LaneSetParts;
  readonly #waiting: Waiting[] = [];
  /** By id of the order. */
  readonly #busy = new Map<number, Exchange>();
  /** Of orders that have given their lane back and have no report yet. */
  #unwrittenBytes = 0;

  /** @param name of the endpoint in the pool */
  constructor(name: string, endpoint: DirectEndpoint, limit: LaneLimit, parts: LaneSetParts) {
    this.#name = name;
    this.#endpoint = endpoint;
    this.#limit = limit;
    this.#parts = parts;
  }

  get isUnused(): boolean {
    return this.#busy.size + this.#waiting.length + this.#parts.pool.idleCount(this.#name) === 0;
  }

  run(order: LaneOrder, report: (report: LaneReport) => void): void {
    this.#waiting.push({ order, report, sinceMs: this.#parts.nowMs() });
    this.startWaiting();
  }

  cancel(id: number): void {
    this.#take(id)?.report({ kind: 'cancelled', id, receivedBytes: 0 });
    this.#busy.get(id)?.cancel();
  }

  /** Removes an order that waits for a lane. @returns whether there was one */
  recall(id: number): boolean {
    return this.#take(id) !== undefined;
  }

  /** Undefined when the order has no lane in this set. */
  exchangeOf(id: number): Exchange | undefined {
    return this.#busy.get(id);
  }

  /** To be called a few times a second. */
  check(nowMs: number): void {
    for (const exchange of [...this.#busy.values()]) exchange.check(nowMs);
    let runningBytes = 0;
    for (const exchange of this.#busy.values()) runningBytes += exchange.receivedBytes;
    this.#limit.round(nowMs, this.#waiting.length > 0, runningBytes);
    this.startWaiting();
  }

  startWaiting(): void {
    const { pool } = this.#parts;
    while (this.#waiting.length > 0 && this.#busy.size < this.#limit.value) {
      if (this.#unwrittenBytes >= UNWRITTEN_MAX_BYTES || !pool.hasRoom()) return;
      const next = this.#waiting.shift();
      if (next) this.#start(next, pool.takeIdle(this.#name));
    }
  }

  #take(id: number): Waiting | undefined {
    const at = this.#waiting.findIndex(({ order }) => order.id === id);
    return at < 0 ? undefined : this.#waiting.splice(at, 1)[0];
  }

  #start(waiting: Waiting, idle?: HttpConnection): void {
    const { order, report } = waiting;
    const { pool } = this.#parts;
    const connection = idle ?? pool.open(this.#name, this.#endpoint);
    const bufferedBytes = bufferedBytesOf(order);
    const exchange = new Exchange(order, connection, this.#parts, () => {
      this.#unwrittenBytes += bufferedBytes;
      this.#busy.delete(order.id);
      pool.giveBack(connection);
      this.startWaiting();
    });
    this.#busy.set(order.id, exchange);
    void exchange.report.then((outcome) => {
      this.#unwrittenBytes -= bufferedBytes;
      if (outcome.kind === 'broken' && connection.mayBeStale) {
        if (pool.hasRoom()) this.#start(waiting);
        else this.#waiting.unshift(waiting);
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
