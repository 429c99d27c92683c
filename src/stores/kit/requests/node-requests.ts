/** Sends a request to a store by Node's client, which reads every kind of response and tells causes. */
import { request as requestPlain, type ClientRequest, type IncomingMessage } from 'node:http';
import { request as requestSecure } from 'node:https';
import { pipeline } from 'node:stream/promises';
import { TLSSocket } from 'node:tls';
import { proxyHeaders } from '../../../base/net/endpoint.ts';
import type { ResponseHead } from '../../../base/net/http-head.ts';
import { noConnection } from './head-requests.ts';
import type { Headers, StoreRequest } from '../protocol.ts';
import type { StoreSockets } from './sockets.ts';

/** So long a body waits for `100 Continue`, which not every server sends. */
const CONTINUE_TIMEOUT_MS = 1_000;
const DISPOSITION = 'content-disposition';

interface Way {
  /** Of the request's origin. */
  readonly url: URL;
  readonly sockets: StoreSockets;
  readonly connectTimeoutMs: number;
}

export function sendByNode(
  { method = 'GET', origin, target, headers, body }: StoreRequest,
  { url, sockets, connectTimeoutMs }: Way,
  signal: AbortSignal,
  beforeBody?: () => Promise<void>,
): Promise<IncomingMessage> {
  const isPlain = url.protocol === 'http:';
  const proxy = sockets.network.proxies.of(url);
  const forwarder = isPlain ? proxy : undefined;
  return new Promise((resolve, reject) => {
    const outgoing = (isPlain ? requestPlain : requestSecure)(url, {
      method,
      agent: isPlain ? sockets.http : sockets.https,
      headers: { ...withDispositionFirst(headers), ...(forwarder && proxyHeaders(forwarder)) },
      // For a forwarding proxy the target has the absolute form (RFC 9112, section 3.2.2).
      path: forwarder ? `${origin}${target}` : target,
      signal,
    });
    outgoing.on('response', resolve).on('error', (error) => {
      reject(proxy ? Object.assign(error, { proxy: proxy.name }) : error);
    });
    limitConnecting(outgoing, connectTimeoutMs);
    const sendBody = (): void => {
      // `end` would tell Node the length before it writes the head: see `withDispositionFirst`.
      if (body instanceof Uint8Array && outgoing.hasHeader(DISPOSITION)) {
        outgoing.write(body);
        outgoing.end();
      } else if (body === undefined || body instanceof Uint8Array) outgoing.end(body);
      else pipeline(orReject(body, reject), outgoing).catch(reject);
    };
    whenExpected(outgoing, () => {
      const withhold = (thrown: unknown) => outgoing.destroy(thrown as Error);
      if (beforeBody) whenConnected(outgoing, () => void beforeBody().then(sendBody, withhold));
      else sendBody();
    });
  });
}

/** Once Node knows the length of the body, it recodes the bytes beyond ASCII in Content-Disposition. */
function withDispositionFirst(headers: Headers = {}): Headers {
  const value = headers[DISPOSITION];
  return value === undefined ? headers : { [DISPOSITION]: value, ...headers };
}

function whenConnected(outgoing: ClientRequest, go: () => void): void {
  const { socket } = outgoing;
  if (!socket) outgoing.once('socket', () => whenConnected(outgoing, go));
  else if (socket instanceof TLSSocket && !socket.getFinished()) socket.once('secureConnect', go);
  else if (socket.connecting) socket.once('connect', go);
  else go();
}

function limitConnecting(outgoing: ClientRequest, timeoutMs: number): void {
  outgoing.once('socket', (socket) => {
    if (!socket.connecting) return;
    const timer = setTimeout(() => {
      outgoing.destroy(noConnection());
    }, timeoutMs);
    for (const event of ['connect', 'close']) {
      socket.once(event, () => {
        clearTimeout(timer);
      });
    }
  });
}

/** A request with `Expect` sends no body if the server refuses its head. */
function whenExpected(outgoing: ClientRequest, sendBody: () => void): void {
  if (!outgoing.hasHeader('expect')) {
    sendBody();
    return;
  }
  const stop = (): void => {
    clearTimeout(timer);
    outgoing.off('continue', go);
  };
  const go = (): void => {
    stop();
    sendBody();
  };
  const timer = setTimeout(go, CONTINUE_TIMEOUT_MS);
  outgoing.on('continue', go).once('response', stop).once('close', stop);
}

export function headOf({ statusCode = 0, headers }: IncomingMessage): ResponseHead {
  const fields = Object.entries(headers).map(([name, value]) => [name, String(value)] as const);
  return { status: statusCode, headers: Object.fromEntries(fields) };
}

/** The error of the body is the cause, and comes before that of the connection which it ends. */
async function* orReject(
  body: AsyncIterable<Uint8Array>,
  reject: (thrown: unknown) => void,
): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch (thrown) {
    reject(thrown);
    throw thrown;
  }
}
