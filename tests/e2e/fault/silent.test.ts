/** A peer is paused or cut off while others write, and serves nothing old without saying so. */
import { setTimeout as delay } from 'node:timers/promises';
import { PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import test from 'ava';
import type { Peer } from '../../support/peer-process.ts';
import { waitFor } from '../../support/wait-for.ts';
import { sharedByTests } from '../../support/shared.ts';
import { type TempFolder, tempFolder } from '../../support/temp-folder.ts';
import { SnapshotStage } from './snapshot-stage.ts';
import type { Stage } from './stage.ts';
import { writableMount, oldFiles, textsAt, write } from './written-files.ts';
import { metricOf } from './expect.ts';
import { load, roles } from './writers.ts';
import { followerOf } from './members.ts';
import { LEASE_MS } from '../../../src/versions/leases/read-lease.ts';

let folder: TempFolder;
let stage: Stage;
let world: SnapshotStage;

sharedByTests(
  async () => {
    folder = await tempFolder('silent');
    world = await SnapshotStage.open({
      proxied: true,
      mountsAt: () => [writableMount(folder.path)],
      env: { RINGLOAD_LIVENESS_DOWN_AFTER_MS: 600_000 },
    });
    ({ stage } = world);
  },
  async () => {
    await world[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);

/** Status and header of files, listings and a probe, from serving threads and the main thread: each once. */
async function cutOffFieldsAt({ s3Url, restUrl }: Peer): Promise<string[]> {
  const path = encodeURIComponent(world.pathOf('cut/c'));
  const fields = new Set<string>();
  for (const url of [
    `${s3Url}/dir/cut/c`,
    `${s3Url}/dir?list-type=2&prefix=cut/`,
    `${restUrl}/readyz?check=reads`,
    `${restUrl}/v1/files/content?path=${path}`,
    `${restUrl}/v1/files?path=${path}`,
  ]) {
    const response = await fetch(url);
    await response.arrayBuffer();
    fields.add(`${response.status} ${response.headers.get('x-ringload-cut-off')}`);
  }
  return [...fields];
}

test.serial.beforeEach(async () => {
  await stage.restore();
});

test.serial(
  'changes: the serving threads of a paused peer serve nothing old when it goes on',
  async (t) => {
    const { writer, other } = await roles(stage);
    const keys = await oldFiles(folder.path, 'paused', 20);
    await load(stage, folder, 'paused', 3);
    t.deepEqual(await textsAt(other, keys), ['old']);
    other.pause();
    await Promise.all(keys.map((key) => write(writer, key, 'new')));
    // The requests wait in open connections, ahead of what the leader has sent.
    const reading = textsAt(other, keys);
    await write(writer, 'paused/more', 'new');
    other.resume();
    t.deepEqual(await reading, ['new']);
  },
);

test.serial(
  'changes: a peer that wakes refuses what has waited, and the AWS SDK sends it again',
  async (t) => {
    const { writer, other } = await roles(stage);
    const keys = await oldFiles(folder.path, 'late', 4);
    const [path, s3, rest] = [
      `file://${folder.path}/late`,
      `${other.s3Url}/data/late`,
      other.restUrl,
    ];
    const credentials = { accessKeyId: 'any', secretAccessKey: 'any' };
    const sdk = new S3Client({
      endpoint: other.s3Url,
      region: 'us-east-1',
      forcePathStyle: true,
      credentials,
    });
    t.teardown(() => sdk.destroy());
    other.pause();
    const late = [
      fetch(`${s3}/0`, { method: 'PUT', body: 'late' }),
      fetch(`${s3}/1`, { method: 'DELETE' }),
      fetch(`${s3}/2`, { method: 'PUT', headers: { 'x-amz-copy-source': '/data/late/0' } }),
      fetch(`${rest}/v1/writes?path=${path}/3`, { method: 'PUT', body: 'late' }),
      fetch(`${rest}/v1/load?opType=submit&path=${path}`),
    ];
    const living = sdk.send(new PutObjectCommand({ Bucket: 'data', Key: 'late/sdk', Body: 'new' }));
    await Promise.all([delay(LEASE_MS + 500), ...keys.map((key) => write(writer, key, 'new'))]);
    other.resume();
    for (const response of await Promise.all(late))
      t.regex(await response.text(), /has stood still/, response.url);
    t.true(((await living).$metadata.attempts ?? 0) > 1);
    t.deepEqual(await textsAt(writer, [...keys, 'late/sdk']), ['new']);
    t.deepEqual(await writer.api.jobsOf(path), []);
  },
);

test.serial(
  'snapshots: a peer that is cut off keeps its snapshot, and says so in every response',
  async (t) => {
    const { cluster } = world.stage;
    const root = world.pathOf('cut');
    await world.put(['cut/a', 'cut/b', 'cut/c'], 'one');
    const own = world.keyOf(await world.publish(root, { replicas: 'all' }));
    const [away, leader] = [await followerOf(world.stage), await cluster.waitForLeader()];
    t.deepEqual(await world.readAll(['cut/a', 'cut/b']), ['one']);
    cluster.partition(
      [away],
      world.peers.filter((peer) => peer !== away),
    );
    await world.put(['cut/c'], 'two');
    const isCutOff = async () => (await metricOf(away, 'ringload_cut_off')) === 1;
    await waitFor(isCutOff, { what: 'the end of its lease' });
    const reads = ['cut/a', 'cut/b', 'cut/c', `${own}/a`].map((key) => world.read(away, key));
    t.deepEqual(await Promise.all(reads), ['one', 'one', 'one', 'one']);
    t.deepEqual(await cutOffFieldsAt(away), ['200 true']);
    t.deepEqual(await cutOffFieldsAt(leader), ['200 null']);
    t.regex(await (await fetch(`${away.restUrl}/readyz?check=reads`)).text(), /is cut off/);
    await world.stage.restore();
    await waitFor(async () => (await metricOf(away, 'ringload_cut_off')) === 0, {
      what: 'a majority',
    });
    t.deepEqual(await cutOffFieldsAt(away), ['200 null']);
    t.deepEqual(await world.readAll(['cut/a', 'cut/b', 'cut/c']), ['one']);
  },
);
