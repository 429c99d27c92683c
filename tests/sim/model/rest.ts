/** A request to the REST port of a simulated peer. It passes production's routes and rights, and no socket. */
import { IncomingMessage, ServerResponse, type RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

export interface Exchange {
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  /** JSON, the text of a lock file, or the bytes of an object. */
  readonly body?: unknown;
}

export interface Reply {
  readonly status: number;
  readonly isCutOff: boolean;
  /** The last of the `lines` of the body. */
  readonly value: unknown;
  readonly lines: readonly unknown[];
  readonly text: string;
}

export function exchange(
  respond: RequestListener,
  { method, target, headers, body }: Exchange,
): Promise<Reply> {
  const sent: Buffer[] = [];
  const socket = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => done(void sent.push(chunk)),
  });
  Object.assign(socket, {
    remoteAddress: '127.0.0.1',
    localAddress: '127.0.0.1',
    isOwnUser: true,
    setTimeout: () => socket,
  });
  const isObject = body instanceof Uint8Array;
  const sentText = typeof body === 'object' && !isObject ? JSON.stringify(body) : body;
  const bytes = isObject ? body : Buffer.from((sentText as string | undefined) ?? '');
  // In HTTP/1.0, a body has no chunks.
  const request = Object.assign(new IncomingMessage(socket as Socket), {
    method,
    url: target,
    httpVersionMajor: 1,
    httpVersionMinor: 0,
    complete: true,
    headers: {
      host: 'localhost',
      'content-type': 'application/json',
      'content-length': String(bytes.length),
      ...headers,
    },
  });
  if (!isObject) request.push(bytes);
  request.push(null);
  // A serving thread hands the bytes of an object to its route.
  const response = Object.assign(new ServerResponse(request), isObject && { thread: { body } });
  response.assignSocket(socket as Socket);
  return new Promise((resolve) => {
    response.once('finish', () => {
      const [head = '', text = ''] = Buffer.concat(sent).toString().split('\r\n\r\n');
      const isCutOff = /^x-ringload-cut-off: true/im.test(head);
      const lines = text
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as unknown);
      resolve({
        status: response.statusCode,
        isCutOff,
        value: lines.at(-1),
        lines,
        text,
      });
      socket.destroy();
    });
    respond(request, response);
  });
}
