/**
 * HEAD requests by Ringload's own client, at a third of the processor time of Node's. A web server
 * needs one for each file of a list of URLs or of an index in HTML.
 */
import type { Clock } from '../../../base/clock.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import { nameOf } from '../../../base/net/endpoint.ts';
import { HEAD_MAX_BYTES, type ResponseHead } from '../../../base/net/http-head.ts';
import { ConnectionPool } from '../../../base/net/io/connection-pool.ts';
import type { LaneWay } from './lanes.ts';

/** Servers close idle connections after 5 s or more. */
const IDLE_MAX_MS = 4_000;

export class HeadRequests {
  readonly #pool: ConnectionPool;
  #isUnfit = false;

  constructor(maxCount: number, clock: Clock) {
    this.#pool = new ConnectionPool({
      firstBytes: HEAD_MAX_BYTES,
      collectedMaxBytes: 0,
      maxCount,
      idleMaxCount: maxCount,
      idleMaxMs: IDLE_MAX_MS,
      nowMs: () => clock.nowMs(),
    });
  }

  /** Undefined after any failure: Node's client reads more kinds of responses, and tells causes. */
  send({ endpoint }: LaneWay, head: string, signal: StopSignal): Promise<ResponseHead | undefined> {
    const pool = this.#pool;
    if (this.#isUnfit || signal.aborted || !pool.hasRoom()) return Promise.resolve(undefined);
    const name = nameOf(endpoint);
    pool.closeIdle();
    const connection = pool.takeIdle(name) ?? pool.open(name, endpoint);
    const cancel = (): void => {
      connection.close('the request was cancelled');
    };
    signal.addEventListener('abort', cancel, { once: true });
    return new Promise<ResponseHead | undefined>((resolve) => {
      connection.begin(head, {
        isWhole: true,
        isOfHead: true,
        resolve: (response) => {
          resolve(response.head);
        },
        reject: ({ isUnfit }) => {
          this.#isUnfit ||= isUnfit;
          resolve(undefined);
        },
      });
    }).finally(() => {
      signal.removeEventListener('abort', cancel);
      pool.giveBack(connection);
    });
  }

  close(): void {
    this.#pool.closeIdle(0);
  }
}
