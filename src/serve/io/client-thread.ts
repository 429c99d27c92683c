/** One thread that serves clients, as the main thread sees it: its start, and its guests. */
import { STATUS_CODES } from 'node:http';
import { WRITE_STALL_MAX_MS } from '../../base/http/closing.ts';
import { hotMemory } from '../hot-memory.ts';
import type { PortRules } from '../read-plan.ts';
import { countGuest, forgetThread, type ThreadPlace } from '../thread-loads.ts';
import {
  HEAD_MAX_BYTES,
  type ClientServerOptions,
  type GuestPort,
  type ShortResponse,
} from './client-options.ts';
import { ServingThread } from './serving-thread.ts';
import type { ClientThreadOptions, HandedConnection } from './threads/thread-messages.ts';
import { TIMED_OUT } from './threads/http/plain-connection.ts';

/** What a thread shares with the others that listen on its port. */
export interface ThreadTies {
  readonly place: ThreadPlace;
  /** The last news, for a thread that starts later. */
  readonly news: () => unknown;
  /** Of another thread that listens on the port; undefined: there is none. */
  readonly listenerFd: () => number | undefined;
  readonly guestPorts: ReadonlyMap<string, GuestPort>;
  readonly onBusy: () => void;
}

export class ClientThread extends ServingThread {
  readonly #place: ThreadPlace;

  constructor(options: ClientServerOptions, ties: ThreadTies) {
    const { host, bounds, openFileMaxCount, headersTimeoutMs, requestTimeoutMs } = options;
    const { writeStallMs = WRITE_STALL_MAX_MS, hot = hotMemory(0), logger, what } = options;
    const { token, ...peers } = options.peers;
    const share = options.thread?.share();
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    super({
      what,
      file:
        options.thread?.file ??
        new URL(`./threads/clients/client-worker.${extension}`, import.meta.url),
      workerData: (port): ClientThreadOptions => ({
        ...share?.data,
        place: ties.place,
        listenerFd: ties.listenerFd(),
        host,
        port: options.port === undefined ? undefined : port,
        bounds,
        tooMany: rawText(options.tooMany),
        openFileMaxCount,
        headersTimeoutMs,
        requestTimeoutMs,
        writeStallMs,
        hot,
        rules: rulesOf(options),
        peers,
        tls: options.tls,
        news: ties.news(),
      }),
      token,
      onRequest: (exchange, guest) => {
        if (guest) ties.guestPorts.get(guest.port)?.respond(exchange, guest);
        else void exchange.respondWith(options);
      },
      onRefused: options.onRefused,
      hear: (message) => {
        if (message.kind === 'busy') ties.onBusy();
        else if (message.kind === 'report') options.onReport?.(message.report);
      },
      onLost: () => {
        forgetThread(ties.place);
        share?.onLost?.();
      },
      grace: options.grace,
      logger,
    });
    this.#place = ties.place;
  }

  adopt(connection: HandedConnection): void {
    countGuest(this.#place, 1);
    this.post({ kind: 'connection', connection });
  }
}

function rulesOf(options: ClientServerOptions): PortRules {
  const notHttp = rawText(options.notHttp);
  return {
    headMaxBytes: HEAD_MAX_BYTES,
    headTooLarge: rawText(options.headTooLarge),
    timedOut: TIMED_OUT,
    badTarget: notHttp,
    notHttp,
  };
}

/** The response as HTTP/1.1 text. */
function rawText({ status, headers, body }: ShortResponse): string {
  const lines = headers.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  const text = body ? Buffer.from(body).toString() : '';
  return `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${lines}connection: close\r\n\r\n${text}`;
}
