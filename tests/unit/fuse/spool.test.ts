/** The spool and its threads, with a server in place of a peer. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { buffer } from 'node:stream/consumers';
import type { Worker } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { silentLogger } from '../../../src/base/logger.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { PART_BYTES } from '../../../src/fuse/writing/spool/spool-tasks.ts';
import { SpoolThreads } from '../../../src/fuse/writing/spool/spool-threads.ts';
import { Spool, type SpooledBody } from '../../../src/fuse/writing/spool/spool.ts';
import { waitFor } from '../../support/wait-for.ts';

async function open(t: ExecutionContext) {
  const server = createServer((request, response) => {
    if (request.url !== '/silent')
      void buffer(request).then((bytes) => response.end(`${nativeCrc32c(bytes)}`));
  }).listen(0, '127.0.0.1');
  const threads = new SpoolThreads({
    maxCount: 2,
    busyShare: 0,
    ca: undefined,
    logger: silentLogger,
  });
  await once(server, 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const file = await new Spool(tmpdir(), 2 * PART_BYTES, threads).create();
  t.teardown(async () => {
    await threads.close();
    await file.close();
    server.close().closeAllConnections();
  });
  return {
    file,
    write: (source: Buffer, offset: number) =>
      file.write({ source, length: source.length }, offset),
    send: (body: SpooledBody, target = '/') =>
      body.send(
        { origin, isLocal: false },
        { method: 'PUT', target },
        600_000,
        new AbortController().signal,
      ),
  };
}

test.serial('spool: a body has the checksum of its bytes, however they were written', async (t) => {
  const { file, write, send } = await open(t);
  const check = async (offset: number, expected: Buffer, head?: Buffer) => {
    const body = await file.bodyOf(offset, expected.length - (head?.length ?? 0), head);
    t.deepEqual([body.crc, await send(body)], Array(2).fill(nativeCrc32c(expected)));
  };
  const bytes = randomBytes(900_001);
  await check(0, Buffer.alloc(0));
  await write(bytes.subarray(0, 700_000), PART_BYTES - 5);
  await write(bytes.subarray(700_000), PART_BYTES - 5 + 700_000);
  await check(PART_BYTES, bytes.subarray(5));
  await check(PART_BYTES, bytes, bytes.subarray(0, 5));
  await file.resize(PART_BYTES + 10);
  await file.resize(PART_BYTES - 5 + bytes.length);
  await check(PART_BYTES, bytes.fill(0, 15).subarray(5));
});

test.serial(
  'spool: threads share a file, and the request of one that dies can be repeated',
  async (t) => {
    const loaded: Worker[] = [];
    process.on('worker', (worker) => worker.once('message', () => loaded.push(worker)));
    const { file, write, send } = await open(t);
    await write(randomBytes(1000), 0);
    const body = await file.bodyOf(0, 1000);
    const lost = t.throwsAsync(send(body, '/silent'), { code: 'overloaded' });
    await waitFor(async () => (await send(body)) === body.crc && loaded.length === 2, {
      what: 'a second thread',
    });
    const beside = send(body);
    await loaded[0]?.terminate();
    await lost;
    t.deepEqual([await beside, await send(body)], [body.crc, body.crc]);
  },
);
