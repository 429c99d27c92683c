/** What holds although each store thread has its own instance of a store, and its own buffers. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, rename, symlink, writeFile } from 'node:fs/promises';
import { createServer, get, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setImmediate as turn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { crc32c } from '@node-rs/crc32';
import { MIB } from '../../../../../src/base/units.ts';
import type { Extent } from '../../../../../src/cache/segment-cache.ts';
import { inAnyThread } from '../../../../../src/transfer/io/store-thread/thread-ranges.ts';
import { StreamDataPlane } from '../../../../../src/transfer/io/stream-data-plane.ts';
import { openUnderStore } from '../../../../../src/stores/kit/open-stores.ts';
import { createSockets } from '../../../../../src/stores/kit/requests/sockets.ts';
import { UFS_DEFAULT_LIMITS } from '../../../../../src/stores/mounts.ts';
import type { RangeRequest } from '../../../../../src/stores/range-reads.ts';
import type { UnderStore } from '../../../../../src/stores/under-store.ts';
import { storeInstances } from '../../../../support/store-instances.ts';
import { tempFolder } from '../../../../support/temp-folder.ts';
import { ufsDependencies } from '../../../../support/ufs-dependencies.ts';

const { signal } = new AbortController();

async function serve(t: ExecutionContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('store instances: all keep to one limit of connections, however their requests end', async (t) => {
  let [count, mostCount] = [0, 0];
  const url = await serve(t, (request, response) => {
    mostCount = Math.max(mostCount, ++count);
    setTimeout(() => {
      count--;
      if (request.url === '/1') response.destroy();
      else response.end('text');
    }, 5);
  });
  const { thread } = storeInstances(2);
  const ask = (_: unknown, at: number) =>
    new Promise((end) => {
      const agent = createSockets(UFS_DEFAULT_LIMITS, { env: {}, ...thread }).http;
      const request = get(`${url}/${at % 3}`, { agent }, (response) =>
        end(response.resume().statusCode),
      );
      request.on('error', end);
      if (at % 3 === 2) request.destroy();
    });
  const ends = await Promise.all(Array.from({ length: 18 }, ask));
  t.is(ends.filter((end) => end === 200).length, 6);
  t.true(mostCount <= 2);
});

test('store instances: only the first one spools a file whose server ignores Range', async (t) => {
  const bytes = randomBytes(1000);
  const path = await serve(t, (_, response) => {
    response.writeHead(200, { etag: '"e"', 'content-length': 1000 }).end(bytes);
  });
  const first = await openUnderStore({ path }, ufsDependencies());
  const further = await openUnderStore(
    { path },
    { ...ufsDependencies(), ...storeInstances().thread },
  );
  for (const store of [first, further]) t.teardown(() => store.close());
  const range = { ...(await first.stat(`${path}/f`, signal)), offset: 10, length: 20 };
  const read = await inAnyThread(range, async (asked, spread) => [
    spread,
    await buffer((spread ? further : first).readRange(asked, signal)),
  ]);
  t.deepEqual(read, [undefined, bytes.subarray(10, 30)]);
});

function fillOf(store: Pick<UnderStore, 'readRange'>, range: RangeRequest) {
  const taken = new Set<Buffer>();
  const seen = { takeCount: 0, taken, written: Buffer.alloc(range.length) };
  const take = (bytes: number): Buffer => {
    const memory = Buffer.alloc(bytes);
    seen.takeCount++;
    taken.add(memory);
    return memory;
  };
  const plane = new StreamDataPlane({
    stores: { mounts: [], storeOf: () => store as UnderStore },
    peers: undefined as never,
    writer: { write: (_, at, bytes) => turn().then(() => seen.written.set(bytes, at)) },
    buffers: { take, giveBack: (memory) => taken.delete(memory.fill(0)) },
    lentMaxCount: 2,
  });
  const extent = { lengthBytes: range.length } as Extent;
  return { seen, result: plane.fill({ source: { kind: 'ufs', range }, extent }, signal) };
}

test('fills: a file is read straight into the buffers that are written', async (t) => {
  await using folder = await tempFolder('lent');
  const bytes = randomBytes(3 * MIB + 70_001);
  await writeFile(`${folder.path}/f`, bytes);
  const store = await openUnderStore({ path: `file://${folder.path}` }, ufsDependencies());
  const file = await store.stat(`file://${folder.path}/f`, signal);
  const { seen, result } = fillOf(store, { ...file, offset: 5, length: bytes.length - 5 });
  t.is((await result).crc32c, crc32c(bytes.subarray(5)));
  t.true(seen.written.equals(bytes.subarray(5)));
  t.deepEqual([seen.takeCount, seen.taken.size], [4, 0]);
});

test('fills: the buffers of a read that was given up are used again only after its end', async (t) => {
  let endRead = (): void => undefined;
  const readRange = ({ lend }: RangeRequest): never => {
    void lend?.(10, () => new Promise((end) => (endRead = end)));
    throw new Error('given up');
  };
  const { seen, result } = fillOf(
    { readRange },
    { path: '', version: '', sizeBytes: 10, offset: 0, length: 10 },
  );
  await t.throwsAsync(result);
  t.is(seen.taken.size, 1);
  endRead();
  await turn();
  t.is(seen.taken.size, 0);
});

test('store instances: one that knows its directory notices that it has become a link', async (t) => {
  await using folder = await tempFolder('moved');
  const [root, other] = [`${folder.path}/a`, `${folder.path}/b`];
  await mkdir(root);
  await writeFile(`${root}/f`, 'text');
  const store = await openUnderStore({ path: `file://${root}` }, ufsDependencies());
  const known = await store.stat(`file://${root}/f`, signal);
  await rename(root, other);
  await t.throwsAsync(store.stat(`file://${root}/f`, signal), { code: 'ufs_unavailable' });
  await rename(other, root);
  await store.stat(`file://${root}/f`, signal);
  await rename(root, other);
  await symlink(other, root);
  t.deepEqual(await store.stat(`file://${root}/f`, signal), known);
});
