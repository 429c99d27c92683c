import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import type { GateBounds } from '../../../src/base/descriptors.ts';
import { descriptorShares } from '../../../src/node/ports/descriptor-shares.ts';
import { createServerCloser, listen, portOf } from '../../../src/node/ports/listen.ts';
import { RestPort } from '../../../src/node/ports/rest-port.ts';
import { fixedGrace } from '../../support/fixed-grace.ts';

const LIMIT = 256;

async function open(t: ExecutionContext, bounds: Partial<GateBounds>): Promise<RestPort> {
  const clientGate = { limit: LIMIT, refuseFrom: Infinity, dropFrom: Infinity, ...bounds };
  const sizes = { hosts: [], bodyMaxBytes: 1024, queryMaxBytes: 1024 };
  const port = new RestPort({
    http: { ...sizes, headersTimeoutMs: 10_000, requestTimeoutMs: 30_000 },
    descriptors: { ...descriptorShares(LIMIT), clientGate },
    onRefused: () => undefined,
  });
  await listen(port.server, '127.0.0.1', 0);
  t.teardown(createServerCloser(port.server, fixedGrace(0)));
  return port;
}

async function client(port: RestPort): Promise<Socket> {
  const accepted = once(port.server, 'connection');
  const socket = connect(portOf(port.server), '127.0.0.1');
  await accepted;
  return socket;
}

const expectTold = async (t: ExecutionContext, socket: Socket): Promise<void> => {
  const answer = await text(socket);
  t.regex(answer, /^HTTP\/1\.1 503 .*\r\nRetry-After: \d+\r\n/s);
  t.true(answer.includes(`limit of ${LIMIT} open files`), answer);
};

test('rest-port: who is refused and says nothing is told so at the end', async (t) => {
  const port = await open(t, { maxCount: 0 });
  await expectTold(t, await client(port));
});

test('rest-port: a crowd of silent clients is told why it ends', async (t) => {
  const port = await open(t, { maxCount: 2 });
  const [first, second, third] = [await client(port), await client(port), await client(port)];
  await expectTold(t, first);
  t.deepEqual([second.destroyed, second.bytesRead], [false, 0], 'two are no crowd');
  second.destroy();
  third.destroy();
});
