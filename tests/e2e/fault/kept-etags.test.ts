/** A gateway that keeps an ETag when the bytes change, with the threads and the S3 client of real peers. */
import test from 'ava';
import { somePeer } from './commands.ts';
import { expectBytesFromCache, pathOf } from './expect.ts';
import { SEGMENT_BYTES, Stage } from './stage.ts';
import { readAll } from './versions.ts';

test('other bytes under a kept ETag reach readers, and a load makes them a new version', async (t) => {
  await using stage = await Stage.open({ env: { RINGLOAD_UFS_CHECK_INTERVAL_MS: 1000 } });
  const files = { path: pathOf('kept'), prefix: 'kept/', keys: ['kept/large', 'kept/small'] };
  // Each version of the sample store is a second later, and a store's times may be off by one.
  const rewrite = (): void => {
    for (const sizeBytes of [3 * SEGMENT_BYTES, 3 * SEGMENT_BYTES])
      stage.origin.objects.put('kept/large', sizeBytes, 'kept');
    for (const sizeBytes of [100, 100]) stage.origin.objects.put('kept/small', sizeBytes, 'kept');
  };
  const atStore = () =>
    Promise.all(
      files.keys.map(async (key) =>
        Buffer.from(await (await fetch(`${stage.origin.endpoint}/origin/${key}`)).arrayBuffer()),
      ),
    );
  const etagAtPort = async () =>
    (await fetch(`${somePeer(stage).s3Url}/origin/kept/small`, { method: 'HEAD' })).headers.get(
      'etag',
    );

  rewrite();
  await (await stage.load(files, { replicas: 2 })).succeeds();
  const etags = [];
  for (let round = 0; round < 2; round++) {
    rewrite();
    const expected = await atStore();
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
