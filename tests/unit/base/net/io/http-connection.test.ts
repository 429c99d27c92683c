/** The client receives into the reader's memory, also when the reader pauses. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer as createPlain, type RequestListener, type Server } from 'node:http';
import { createServer as createSecure, type ServerOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { peerEndpoint, type Endpoint } from '../../../../../src/base/net/endpoint.ts';
import {
  ConnectionPool,
  type PoolOptions,
} from '../../../../../src/base/net/io/connection-pool.ts';
import { HttpConnection } from '../../../../../src/base/net/io/http-connection.ts';
import { CertificateFiles } from '../../../../support/certificate-files.ts';
import { testFolder } from '../../../../support/temp-folder.ts';
import { waitFor } from '../../../../support/wait-for.ts';

const ROOM_BYTES = 10_000;

async function served({ certFile, keyFile }: CertificateFiles): Promise<ServerOptions> {
  return { cert: await readFile(certFile), key: await readFile(keyFile) };
}

async function listen(t: ExecutionContext, server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => {
    server.closeAllConnections();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

function poolOf(given: Partial<PoolOptions> = {}): ConnectionPool {
  const sizes = { firstBytes: 16_384, collectedMaxBytes: 16_384 };
  const limits = { maxCount: 2, idleMaxCount: 2, idleMaxMs: 1000 };
  return new ConnectionPool({ ...sizes, ...limits, nowMs: () => 0, ...given });
}

for (const [scheme, kind, after] of [
  ['http', 'peer', 'keep-alive'],
  ['http', 'store', 'close'],
  ['https', 'peer', 'keep-alive'],
  ['https', 'store', 'close'],
] as const) {
  test(`http connection: ${scheme} to a ${kind}, ${after}: nothing is received over what the reader has not used`, async (t) => {
    const folder = await testFolder(t, 'http-connection');
    const files = await CertificateFiles.write(folder.path);
    const body = randomBytes(500_001);
    const respond: RequestListener = (_request, response) => response.end(body);
    const server =
      scheme === 'http' ? createPlain(respond) : createSecure(await served(files), respond);
    const endpoint = peerEndpoint(`${scheme}://127.0.0.1:${await listen(t, server)}`, files);
    const tls = { serverName: 'localhost', authorityFiles: [files.caFile] };
    const isStore = kind === 'store' && scheme === 'https';
    const connection = poolOf().open(kind, isStore ? { ...endpoint, tls } : endpoint);
    t.teardown(() => {
      connection.close('the test has ended');
    });
    const { rest } = await connection.request(
      `GET / HTTP/1.1\r\nhost: x\r\nconnection: ${after}\r\n\r\n`,
    );
    const received = [Buffer.from(rest)];
    const room = Buffer.alloc(ROOM_BYTES);
    await new Promise<void>((resolve, reject) => {
      let missing = body.length - rest.length;
      connection.flow({
        room: () => room,
        took: (bytes) => {
          missing -= bytes.length;
          // The bytes are used a moment later, as by a slow client.
          setImmediate(() => {
            received.push(Buffer.from(bytes));
            if (missing === 0) resolve();
            else connection.resume();
          });
          return false;
        },
        broke: (reason) => {
          if (missing > 0) reject(new Error(reason));
        },
      });
    });
    t.true(Buffer.concat(received).equals(body));
  });
}

/** Its responses have no body. */
async function emptyServer(t: ExecutionContext): Promise<{ server: Server; endpoint: Endpoint }> {
  const server = createPlain((_request, response) => response.writeHead(204).end());
  return { server, endpoint: { address: '127.0.0.1', port: await listen(t, server) } };
}

async function used(connection: HttpConnection): Promise<HttpConnection> {
  await connection.request('GET / HTTP/1.1\r\nhost: x\r\n\r\n');
  return connection;
}

test('connection pool: when all are open, an idle connection to any endpoint makes way', async (t) => {
  const { endpoint } = await emptyServer(t);
  const pool = poolOf();
  const idle = await used(pool.open('a', endpoint));
  const busy = await used(pool.open('b', endpoint));
  pool.giveBack(idle);
  t.true(pool.hasRoom());
  await used(pool.open('b', endpoint));
  t.deepEqual([idle.isClosed, busy.isClosed, pool.takeIdle('a')], [true, false, undefined]);
  t.false(pool.hasRoom(), 'all are busy');
});

test('connection pool: who found no room is called when a connection is free or closed', async (t) => {
  const { endpoint } = await emptyServer(t);
  let callCount = 0;
  const pool = poolOf({ maxCount: 1, onRoom: () => callCount++ });
  const connection = await used(pool.open('a', endpoint));
  t.false(pool.hasRoom());
  pool.giveBack(connection);
  t.is(pool.takeIdle('a'), connection);
  await used(connection);
  t.is(callCount, 1);
  t.false(pool.hasRoom());
  connection.close('it is not needed');
  await Promise.resolve();
  t.is(callCount, 2);
  t.true(pool.hasRoom());
});

test('connection pool: idle connections are bounded in number and time, and end with the server', async (t) => {
  const { server, endpoint } = await emptyServer(t);
  let nowMs = 0;
  const pool = poolOf({ maxCount: 3, nowMs: () => nowMs });
  const all = await Promise.all([1, 2, 3].map(() => used(pool.open('a', endpoint))));
  for (const connection of all) {
    pool.giveBack(connection);
    nowMs += 400;
  }
  pool.closeIdle();
  t.deepEqual(
    all.map(({ isClosed }) => isClosed),
    [true, false, true],
  );
  server.closeAllConnections();
  await waitFor(() => pool.idleCount() === 0, { what: 'the end of the idle connection' });
  t.is(pool.takeIdle('a'), undefined);
});

test('http connection: responses that arrive in turns in a shared buffer do not mix', (t) => {
  const sizes = { firstBytes: 80_000, collectedMaxBytes: 16_384, isShared: true };
  const bodies: string[] = [];
  const [first, second] = [0, 1].map(() => {
    let receive: (text: string) => void = () => undefined;
    const nothing = (): void => undefined;
    const connection = new HttpConnection(
      'staged',
      (reader) => {
        // As a socket does, it asks for its next buffer right after a read.
        let target = reader.target();
        receive = (text) => {
          reader.read(target.subarray(0, target.write(text)));
          target = reader.target();
        };
        return { write: nothing, resume: nothing, ref: nothing, unref: nothing, destroy: nothing };
      },
      sizes,
      nothing,
    );
    const ask = (): void => {
      connection.begin('', {
        isWhole: true,
        resolve: ({ head, rest }) => bodies.push(`${head.status} ${rest.toString()}`),
        reject: ({ message }) => t.fail(message),
      });
    };
    return { ask, receive };
  });
  const one = 'HTTP/1.1 503 Slow\r\ncontent-length: 5\r\n\r\nfirst';
  const other = 'HTTP/1.1 404 Not Found\r\ncontent-length: 6\r\n\r\nsecond';
  for (let cut = 1; cut < one.length; cut++) {
    first?.ask();
    second?.ask();
    first?.receive(one.slice(0, cut));
    second?.receive(other.slice(0, cut));
    first?.receive(one.slice(cut));
    second?.receive(other.slice(cut));
    t.deepEqual(bodies.splice(0), ['503 first', '404 second'], `cut after ${cut} bytes`);
  }
});
