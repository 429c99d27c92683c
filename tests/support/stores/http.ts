/** A web server in memory as a {@link StoreServer}, with the ways in which such servers differ. */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { gzipSync } from 'node:zlib';
import { ODD_KEYS } from '../odd-keys.ts';
import { FakePort, namesBelow } from './fake-port.ts';
import type { StoreServer } from './store-server.ts';

export interface WebHabits {
  /** Default: html. */
  readonly index?: 'html' | 'json' | 'none';
  /** Default: as nginx makes it. */
  readonly etag?: 'other' | 'weak' | 'none';
  readonly ignoresRanges?: boolean;
  readonly omitsLength?: boolean;
  readonly refusesHead?: boolean;
  /** True: it has sent the response. */
  readonly intercept?: (
    request: IncomingMessage,
    response: ServerResponse,
  ) => boolean | Promise<boolean>;
}

export interface FakeWebServer extends StoreServer {
  readonly host: string;
  /** `GET /target`. */
  readonly requests: string[];
  readonly sentBytes: number;
}

/** The key of the file with this name. */
export function webKeyOf(name: string): string {
  return name.replace(/%(?=[\da-f]{2})/gi, '%25').replaceAll('?', '%3F');
}

export function nameOfWebKey(key: string): string {
  return key.replace(/%25(?=[\da-fA-F]{2})|%3F/g, decodeURIComponent);
}

export const WEB_ODD_KEYS = ODD_KEYS.map(webKeyOf);

export async function startWebServer(habits: WebHabits = {}): Promise<FakeWebServer> {
  const files = new Map<string, { readonly bytes: Uint8Array; readonly seconds: number }>();
  const requests: string[] = [];
  let seconds = 1_700_000_000;
  let sentBytes = 0;
  let throttledCount = 0;
  let throttledUntilMs = 0;

  const indexOf = (path: string, names: readonly string[]): string => {
    if (habits.index !== 'json') {
      const links = names.map(
        (name) => `<a href="${encodeURIComponent(name).replace(/%2F$/, '/')}">…</a>`,
      );
      return `<title>Index of /</title><a href="../">../</a>${links.join('\n')}`;
    }
    return JSON.stringify(
      names.map((name) => {
        const file = files.get(path + name);
        if (!file) return { name: name.slice(0, -1), type: 'directory' };
        return {
          name,
          type: 'file',
          size: file.bytes.length,
          mtime: new Date(file.seconds * 1000).toUTCString(),
        };
      }),
    );
  };

  const respond = (request: IncomingMessage): [number, OutgoingHttpHeaders?, Uint8Array?] => {
    const waitMs = throttledUntilMs - performance.now();
    if (waitMs > 0) {
      throttledCount++;
      return [429, { 'retry-after': String(Math.ceil(waitMs / 1000)) }];
    }
    if (request.method === 'HEAD' && habits.refusesHead) return [405];
    const path = decodeURIComponent(request.url!);
    const file = files.get(path);
    if (!file) {
      const names = namesBelow(path.replace(/\/?$/, '/'), ['/pub/root/', ...files.keys()]);
      if (names.length === 0 && !/^\/pub\/root\/?$/.test(path)) return [404];
      // As behind a proxy: the address has the wrong port.
      if (!path.endsWith('/')) return [301, { location: `http://127.0.0.1:1${request.url}/` }];
      if (habits.index === 'none') return [403];
      const page = Buffer.from(indexOf(path, names));
      const type = { 'content-type': habits.index === 'json' ? 'application/json' : 'text/html' };
      return request.headers['accept-encoding'] === 'gzip'
        ? [200, { ...type, 'content-encoding': 'gzip' }, gzipSync(page)]
        : [200, type, page];
    }
    const { length } = file.bytes;
    const etags = {
      nginx: `"${file.seconds.toString(16)}-${length.toString(16)}"`,
      other: `"v${file.seconds}"`,
      weak: `W/"${file.seconds}"`,
      none: undefined,
    };
    const etag = etags[habits.etag ?? 'nginx'];
    const headers = {
      'last-modified': new Date(file.seconds * 1000).toUTCString(),
      ...(etag && { etag }),
      ...(!habits.ignoresRanges && { 'accept-ranges': 'bytes' }),
    };
    const range = habits.ignoresRanges
      ? null
      : /^bytes=(\d+)-(\d+)$/.exec(request.headers.range ?? '');
    const [start, end] = range
      ? [Number(range[1]), Math.min(Number(range[2]) + 1, length)]
      : [0, length];
    if (range && start >= length) return [416];
    if (request.method === 'GET') sentBytes += end - start;
    const extent = range && { 'content-range': `bytes ${start}-${end - 1}/${length}` };
    return [range ? 206 : 200, { ...headers, ...extent }, file.bytes.subarray(start, end)];
  };

  const port = await FakePort.open((request, response) => {
    requests.push(`${request.method} ${request.url}`);
    void Promise.resolve(habits.intercept?.(request, response)).then((isSent) => {
      if (isSent === true) return;
      const [status, headers, body = new Uint8Array()] = respond(request);
      response.writeHead(status, {
        ...headers,
        ...(!habits.omitsLength && { 'content-length': body.length }),
      });
      response.end(body);
    });
  });
  return {
    host: port.host,
    requests,
    mount: `http://${port.host}/pub`,
    env: {},
    root: `http://${port.host}/pub/root`,
    put: async (key, bytes) =>
      void files.set(`/pub/root/${nameOfWebKey(key)}`, { bytes, seconds: ++seconds }),
    delete: async (key) => void files.delete(`/pub/root/${nameOfWebKey(key)}`),
    stop: () => port.stop(),
    start: () => port.start(),
    get sentBytes() {
      return sentBytes;
    },
    throttle: (waitS) => {
      throttledUntilMs = performance.now() + waitS * 1000;
    },
    get throttledCount() {
      return throttledCount;
    },
    [Symbol.asyncDispose]: () => port.stop(),
  };
}
