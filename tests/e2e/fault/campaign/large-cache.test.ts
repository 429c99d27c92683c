/**
 * A peer with many cached objects is used, and killed, while it still reads its index. Its store is
 * empty: an object that the peer would fetch again, or call missing, cannot be read.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { randomInt, SeededRandom } from '../../../../src/base/random.ts';
import { PeerAnswerError } from '../../../support/peer-api.ts';
import { cachedPath, fillCache } from '../../../support/fill-cache.ts';
import { freePort } from '../../../support/free-port.ts';
import { Peer } from '../../../support/peer-process.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { seedOf } from '../../../support/seed.ts';

const COUNT = 40_000;
const SIZE_BYTES = 1024;
const REGION_BYTES = 1024 * 1024;
const KILL_COUNT = 4;
const READ_COUNT = 40;
/** Objects with these numbers are freed. */
const FREED = { from: 700, count: 10 };

test('a large cache is right while its index is read, and after each kill', async (t) => {
  const random = new SeededRandom(seedOf(t));
  const folder = await testFolder(t, 'large-cache');
  const [store, dataDir] = [join(folder.path, 'store'), join(folder.path, 'data')];
  for (const path of [store, dataDir]) await mkdir(path);
  const cache = { path: join(folder.path, 'cache'), capacityBytes: 80 * REGION_BYTES };
  const root = `file://${store}`;
  await fillCache({
    ...{ dataDir, cache, root, count: COUNT, sizeBytes: SIZE_BYTES },
    regionSizeBytes: REGION_BYTES,
  });
  const peer = new Peer({
    index: 0,
    program: join(process.cwd(), 'build/program/cli/main.js'),
    dataDir,
    restPort: await freePort(),
    dataPort: await freePort(),
    join: [],
    mounts: [root],
    args: ['--cache-dir', `${cache.path}=${cache.capacityBytes}`],
    env: {
      RINGLOAD_CACHE_REGION_SIZE_BYTES: String(REGION_BYTES),
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: String(REGION_BYTES),
    },
  });
  t.teardown(() => peer.stop());
  const expected = Buffer.alloc(SIZE_BYTES);
  const readSome = async (): Promise<void> => {
    const firstKept = FREED.from + FREED.count;
    const numbers = Array.from(
      { length: READ_COUNT },
      () => firstKept + randomInt(random, COUNT - firstKept),
    );
    await Promise.all(
      numbers.map(async (number) => {
        const path = cachedPath(root, number);
        const bytes = await peer.api.readFile(path);
        if (!bytes.equals(expected)) throw new Error(`${path} has wrong bytes`);
      }),
    );
  };
  const readable = (): Promise<unknown> =>
    waitFor(async () => (await fetch(`${peer.restUrl}/readyz?check=reads`)).ok, {
      what: 'the peer to take reads',
      deadlineMs: 60_000,
      context: () => peer.logs(),
    });

  for (let round = 0; round < KILL_COUNT; round++) {
    await peer.start();
    await readable();
    await readSome();
    await delay(randomInt(random, 200));
    await peer.kill();
  }
  await peer.start();
  await peer.waitReady();
  const freed = Array.from({ length: FREED.count }, (_, at) => cachedPath(root, FREED.from + at));
  for (const path of freed) {
    const response = await fetch(`${peer.restUrl}/v1/cache/free`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ path }),
    });
    t.true(response.ok, await response.text());
  }
  await peer.restart();
  await readable();
  await readSome();
  for (const path of freed) {
    await t.throwsAsync(peer.api.readFile(path), { instanceOf: PeerAnswerError }, path);
  }
});
