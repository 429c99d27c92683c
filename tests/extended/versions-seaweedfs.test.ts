/** A snapshot of a bucket with versioning, after the only cache has lost its disk. */
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import { Cluster } from '../support/cluster.ts';
import { requires } from '../support/requires.ts';
import { seaweedFsMissing, startSeaweedFs } from '../support/seaweedfs.ts';
import { Uploader } from './support/real-store.ts';

const test = requires(seaweedFsMissing());

test('seaweedfs: a snapshot reads replaced and deleted objects by their version ids', async (t) => {
  await using weed = await startSeaweedFs();
  const { bucket: Bucket, endpoint } = weed;
  using uploader = new Uploader(weed, Bucket);
  const bytes = randomBytes(600_000);
  await uploader.put('d/from before versioning', bytes);
  await uploader.client.send(
    new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }),
  );
  const keys = ['d/often', 'd/often é+%20&', 'd/deleted'];
  for (const key of keys) await uploader.put(key, bytes);
  keys.push('d/from before versioning');
  await using cluster = await Cluster.start({
    peers: 1,
    mounts: [`s3://${Bucket},endpoint=${endpoint},credentials=env:ID:SECRET`],
    env: {
      ID: weed.accessKeyId,
      SECRET: weed.secretAccessKey,
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: '256KiB',
    },
  });
  await cluster.waitForState(
    await cluster.submit({ path: `s3://${Bucket}/d`, snapshot: true }),
    'SUCCEEDED',
  );
  for (const key of [...keys, ...Array<string>(105).fill('d/often')])
    await uploader.put(key, randomBytes(3));
  await uploader.delete('d/deleted');
  const peer = cluster.peers[0]!;
  await peer.stop();
  await rm(join(peer.dataDir, 'cache'), { recursive: true });
  await peer.start();
  await peer.waitReady();
  for (const key of keys)
    t.true((await cluster.readFile(`s3://${Bucket}/${key}`)).equals(bytes), key);
});
