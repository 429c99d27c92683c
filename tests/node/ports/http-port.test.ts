import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import type { GateBounds } from '../../../src/base/limits/descriptors.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { HttpPort } from '../../../src/node/ports/http-port.ts';
import { fixedGrace } from '../../support/fixed-grace.ts';

const LIMIT = 256;

async function open(t: ExecutionContext, bounds: Partial<GateBounds>): Promise<HttpPort> {
  const clientGate = { limit: LIMIT, refuseFrom: Infinity, dropFrom: Infinity, ...bounds };
  const sizes = { hosts: [], bodyMaxBytes: 1024, queryMaxBytes: 1024 };
  const port = new HttpPort({
    http: { ...sizes, headersTimeoutMs: 10_000, requestTimeoutMs: 30_000 },
    ...{ role: 'rest', bounds: clientGate, grace: fixedGrace(0), logger: silentLogger },
    onRefused: () => undefined,
  });
  await port.listen('127.0.0.1', 0);
  t.teardown(() => port.close());
  return port;
}

async function client(port: HttpPort): Promise<Socket> {
  const accepted = once(port.server, 'connection');
  const socket = connect(port.port, '127.0.0.1');
  await accepted;
  return socket;
}

const expectTold = async (t: ExecutionContext, socket: Socket): Promise<void> => {
  const response = await text(socket);
  t.regex(response, /^HTTP\/1\.1 503 .*\r\nRetry-After: \d+\r\n/s);
  t.true(response.includes(`limit of ${LIMIT} open files`), response);
};

test('http-port: who is refused and says nothing is told so at the end', async (t) => {
  const port = await open(t, { maxCount: 0 });
  await expectTold(t, await client(port));
});

test('http-port: a crowd of silent clients is told why it ends', async (t) => {
  const port = await open(t, { maxCount: 2 });
  const [first, second, third] = [await client(port), await client(port), await client(port)];
  await expectTold(t, first);
  t.deepEqual([second.destroyed, second.bytesRead], [false, 0], 'two are no crowd');
  second.destroy();
  third.destroy();
});
