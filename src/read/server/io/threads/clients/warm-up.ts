/**
 * Runs the code of a read until V8 has optimized it. The first thousands of reads of a new thread cost
 * nearly twice as much as later ones, and only running them helps: caches of V8 keep byte code alone.
 *
 * The thread is its own client, over loopback, so that the code meets the kinds of objects that real
 * reads have. Its port takes no other connection, and is closed as soon as these are open.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { RequestHead } from '../../../../read-plan.ts';
import { PlainConnection } from '../http/plain-connection.ts';
import type { PlainResponse } from '../http/plain-response.ts';

const LOOPBACK = '127.0.0.1';
const CONNECTION_COUNT = 4;
const REQUEST_COUNT = 6000;
const MAX_MS = 10_000;
/** Most of each file that is read. */
const RANGE = 'Range: bytes=0-65535\r\n';

export interface WarmUp {
  readonly targets: readonly string[];
  /** Ends the response, or destroys it. */
  readonly respond: (head: RequestHead, response: PlainResponse) => void;
  readonly signal: AbortSignal;
}

/** Resolves with the number of responses, when its connections are closed. Never rejects. */
export async function warmUp({ targets, respond, signal }: WarmUp): Promise<number> {
  const clients: Socket[] = [];
  const sockets: Socket[] = [];
  let responseCount = 0;
  const requestOver = (client: Socket): void => {
    const target = targets[responseCount % targets.length] ?? '';
    const range = responseCount % 4 === 0 ? RANGE : '';
    client.write(`GET ${target} HTTP/1.1\r\nHost: ${LOOPBACK}\r\n${range}\r\n`, 'latin1');
  };
  const ended = new AbortController();
  const end = (): void => {
    ended.abort();
  };
  const server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) => {
    const isOwn = ({ localPort }: Socket): boolean => localPort === socket.remotePort;
    const client = socket.remoteAddress === LOOPBACK && clients.find(isOwn);
    if (!client) return void socket.destroy();
    if (sockets.push(socket) === CONNECTION_COUNT) server.close();
    new PlainConnection(socket, {
      headersTimeoutMs: MAX_MS,
      nowMs: () => performance.now(),
      keepsAlive: () => true,
      onRequest: (head, response) => {
        response.once('close', () => {
          if (++responseCount < REQUEST_COUNT) requestOver(client);
          else end();
        });
        respond(head, response);
      },
      onOther: end,
      onClose: end,
    });
    requestOver(client);
  });
  const timer = setTimeout(end, MAX_MS);
  signal.addEventListener('abort', end);
  server.on('error', end).listen(0, LOOPBACK, () => {
    const { port } = server.address() as AddressInfo;
    const onread = { buffer: Buffer.allocUnsafe(256 * 1024), callback: () => true };
    while (clients.length < CONNECTION_COUNT && !ended.signal.aborted) {
      clients.push(connect({ host: LOOPBACK, port, noDelay: true, onread }).on('error', end));
    }
  });
  await once(ended.signal, 'abort');
  clearTimeout(timer);
  server.close();
  for (const socket of [...sockets, ...clients]) socket.destroy();
  return responseCount;
}
