/**
 * Whether the client of a rename still waits for it. A client that has got an error may have made later writes.
 *
 * It asks again and again, and may give up between two requests. So only a request that is open, on a connection
 * that the client has not closed, shows that it waits.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { StopSignal } from '../../base/stop-signal.ts';

/** How long a client may take for its next request. */
const NEXT_REQUEST_MS = 5000;
const POLL_MS = 10;
const CLIENT_MAX_COUNT = 4096;

interface Client {
  readonly requests: Set<unknown>;
  /** Without a request it has left after this time. */
  untilMs: number;
}

/** Its keys name the renames. */
export class WaitingClients {
  readonly #clock: Clock;
  readonly #clients = new BoundedMap<string, Client>(CLIENT_MAX_COUNT);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs one request. @param gone aborts when its client has closed the connection */
  async during<T>(key: string, gone: StopSignal | undefined, work: () => Promise<T>): Promise<T> {
    const client = this.#clients.get(key) ?? { requests: new Set(), untilMs: -Infinity };
    this.#clients.set(key, client);
    const leave = (): void => {
      if (client.requests.delete(leave)) client.untilMs = -Infinity;
    };
    if (gone?.aborted !== true) client.requests.add(leave);
    gone?.addEventListener('abort', leave);
    try {
      return await work();
    } finally {
      if (client.requests.delete(leave)) client.untilMs = this.#clock.nowMs() + NEXT_REQUEST_MS;
    }
  }

  /** The client has closed its connection at a guest, which has passed its requests on. */
  leave(key: string): void {
    const client = this.#clients.get(key);
    client?.requests.clear();
    if (client) client.untilMs = -Infinity;
  }

  /** Between two requests, it waits for the next one. */
  async waits(key: string, signal: AbortSignal): Promise<boolean> {
    for (;;) {
      const client = this.#clients.get(key);
      if (client && client.requests.size > 0) return true;
      if (!client || this.#clock.nowMs() > client.untilMs) return false;
      await sleep(this.#clock, POLL_MS, signal);
    }
  }
}
