import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { fillCache } from '../../../support/fill-cache.ts';
import { freePort } from '../../../support/free-port.ts';
import { Peer } from '../../../support/peer-process.ts';
import { testFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import { metricOf } from '../expect.ts';

const REGION_BYTES = 1024 * 1024;

test('warm-up: a peer with many small files reads some by itself, and counts none of it', async (t) => {
  const folder = await testFolder(t, 'warm-up');
  const [store, dataDir] = [join(folder.path, 'store'), join(folder.path, 'data')];
  for (const path of [store, dataDir]) await mkdir(path);
  const cache = { path: join(folder.path, 'cache'), capacityBytes: 32 * REGION_BYTES };
  const root = `file://${store}`;
  await fillCache({
    dataDir,
    cache,
    root,
    count: 2000,
    sizeBytes: 1024,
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
      RINGLOAD_LOG_LEVEL: 'debug',
    },
  });
  t.teardown(() => peer.stop());
  await peer.start();
  await waitFor(() => /readCount":\d{3}.*warmed up/.test(peer.logs()), {
    what: 'a warm-up of hundreds of reads',
    deadlineMs: 60_000,
    context: () => peer.logs(),
  });
  for (const name of ['read_bytes_total{result="hit"}', 'cache_memory_bytes']) {
    t.falsy(await metricOf(peer, `ringload_${name}`), name);
  }
});
