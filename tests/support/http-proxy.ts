/**
 * An HTTP proxy on loopback, with tunnels and forwarding. Every name that ends in `.test` is this
 * machine; the proxy reaches nothing else.
 */
import { once } from 'node:events';
import { createServer, request as httpRequest } from 'node:http';
import { type AddressInfo, connect, type LookupFunction, type Socket } from 'node:net';

export interface HttpProxyServer extends AsyncDisposable {
  /** With the credentials that it wants. */
  readonly url: string;
  /** `CONNECT store.test:443`, `GET http://store.test/b/k`: what was asked of it, in order. */
  readonly asked: readonly string[];
  /** It refuses every request with this status. */
  refusal: number | undefined;
}

export const PROXY_SECRET = 'proxysecretproxysecret';

export async function startHttpProxy(): Promise<HttpProxyServer> {
  const asked: string[] = [];
  const login = `Basic ${Buffer.from(`user:${PROXY_SECRET}`).toString('base64')}`;
  const refusalOf = (authorization: string | undefined): number | undefined =>
    proxy.refusal ?? (authorization === login ? undefined : 407);
  const server = createServer((incoming, outgoing) => {
    const { method, url = '', headers } = incoming;
    asked.push(`${method} ${url}`);
    const { 'proxy-authorization': authorization, ...others } = headers;
    const status = refusalOf(authorization);
    const { hostname, port, pathname, search } = new URL(url, 'http://relative.invalid');
    if (status !== undefined || !hostname.endsWith('.test')) {
      outgoing.writeHead(status ?? 400).end();
      return;
    }
    const options = { host: '127.0.0.1', port, method, path: pathname + search, headers: others };
    const forwarded = httpRequest(options, (response) => {
      outgoing.writeHead(response.statusCode ?? 502, response.headers);
      response.pipe(outgoing);
    });
    forwarded.on('error', () => outgoing.destroy());
    incoming.pipe(forwarded);
  });
  server.on('connect', (incoming, client, head) => {
    asked.push(`CONNECT ${incoming.url}`);
    const status = refusalOf(incoming.headers['proxy-authorization']);
    const [, port] = /^[a-z.]+\.test:(\d+)$/.exec(incoming.url ?? '') ?? [];
    if (status !== undefined || port === undefined) {
      client.end(`HTTP/1.1 ${status ?? 400} Refused\r\n\r\n`);
      return;
    }
    const upstream = connect(Number(port), '127.0.0.1', () => {
      client.write('HTTP/1.1 200 Connected\r\n\r\n');
      upstream.write(head);
      client.pipe(upstream).pipe(client);
    });
    upstream.on('error', () => client.destroy());
    client.on('error', () => upstream.destroy());
  });
  const clients = new Set<Socket>();
  server.on('connection', (client) => {
    clients.add(client.once('close', () => clients.delete(client)));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const proxy: HttpProxyServer = {
    url: `http://user:${PROXY_SECRET}@127.0.0.1:${port}`,
    asked,
    refusal: undefined,
    [Symbol.asyncDispose]: async () => {
      server.close();
      for (const client of clients) client.destroy();
      await once(server, 'close');
    },
  };
  return proxy;
}

/** Resolves names that end in `.test` to this machine, and no others. */
export const testLookup: LookupFunction = (hostname, _options, callback) => {
  if (hostname.endsWith('.test')) callback(null, [{ address: '127.0.0.1', family: 4 }]);
  else callback(Object.assign(new Error('no name of a test'), { code: 'ENOTFOUND' }), []);
};
