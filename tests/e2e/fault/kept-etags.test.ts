/** A gateway that keeps an ETag when the bytes change, with the threads and the S3 client of real peers. */
import test from 'ava';
import type { Peer } from '../../support/peer-process.ts';
import { somePeer } from './commands.ts';
import { expectBytesFromCache, pathOf } from './expect.ts';
import { SEGMENT_BYTES, Stage, type FileSet } from './stage.ts';
import { readAll } from './versions.ts';

/** Each version of the sample store is a second later, and a store's times may be off by one. */
function rewrite({ origin }: Stage): void {
  for (const sizeBytes of [3 * SEGMENT_BYTES, 3 * SEGMENT_BYTES])
    origin.objects.put('kept/large', sizeBytes, 'kept');
  for (const sizeBytes of [100, 100]) origin.objects.put('kept/small', sizeBytes, 'kept');
}

const atStore = (endpoint: string, { keys }: FileSet) =>
  Promise.all(
    keys.map(async (key) =>
      Buffer.from(await (await fetch(`${endpoint}/origin/${key}`)).arrayBuffer()),
    ),
  );

test('other bytes under a kept ETag reach readers, and a load makes them a new version', async (t) => {
  await using stage = await Stage.open({ env: { RINGLOAD_UFS_CHECK_INTERVAL_MS: 1000 } });
  const files = { path: pathOf('kept'), prefix: 'kept/', keys: ['kept/large', 'kept/small'] };
  const etagAtPort = async () =>
    (await fetch(`${somePeer(stage).s3Url}/origin/kept/small`, { method: 'HEAD' })).headers.get(
      'etag',
    );

  rewrite(stage);
  await (await stage.load(files, { replicas: 2 })).succeeds();
  const etags = [];
  for (let round = 0; round < 2; round++) {
    rewrite(stage);
    const expected = await atStore(stage.origin.endpoint, files);
    for (const peer of stage.cluster.peers)
      await stage.cluster.waitFor(
        async () => (await readAll(files, peer)).every((bytes, at) => bytes.equals(expected[at]!)),
        'the new bytes',
      );
    etags.push(await etagAtPort());
    await (await stage.load(files, { replicas: 2 })).succeeds();
    await expectBytesFromCache(t, stage, files.keys);
    etags.push(await etagAtPort());
  }
  // So no client with If-Match joins two contents.
  t.false(etags.includes('"kept"'));
  t.not(etags[1], etags[3]);
});

test('bytes that were only read through are not taken for a later upload, also after a restart', async (t) => {
  await using stage = await Stage.open();
  const { origin, cluster } = stage;
  const files = { path: pathOf('kept'), prefix: 'kept/', keys: ['kept/large', 'kept/small'] };
  const readsAs = async (expected: Buffer[], peer: Peer): Promise<boolean> =>
    (await readAll(files, peer)).every((bytes, at) => bytes.equals(expected[at]!));
  rewrite(stage);
  await readAll(files, somePeer(stage));
  for (const peer of cluster.peers) await peer.restart('stop');
  for (const peer of cluster.peers) await peer.waitReady();
  await expectBytesFromCache(t, stage, files.keys);

  rewrite(stage);
  const expected = await atStore(origin.endpoint, files);
  for (const peer of cluster.peers)
    await cluster.waitFor(() => readsAs(expected, peer), 'the new bytes');

  rewrite(stage);
  await (await stage.load(files, { replicas: 2 })).succeeds();
  await expectBytesFromCache(t, stage, files.keys);
});
