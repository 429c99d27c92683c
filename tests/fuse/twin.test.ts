/**
 * A program leaves the same bucket through a live store as it does directly. A seed draws programs at S3 ports and in
 * mounts, between direct changes, loads, snapshots, rollbacks and a lost host. Each program also runs directly on a twin
 * of the bucket. It has to print the same there, and leave the same files.
 */
import type { AddressInfo } from 'node:net';
import type { SnapshotList } from '../../src/contract/values.ts';
import { Chance } from '../sim/raft/chance.ts';
import { Cluster } from '../support/cluster.ts';
import { IS_CAMPAIGN } from '../support/depth.ts';
import type { Peer } from '../support/peer-process.ts';
import { requires } from '../support/requires.ts';
import { seaweedFsMissing, startSeaweedFs } from '../support/seaweedfs.ts';
import { seeds } from '../support/seed.ts';
import { Folder, NO_FUSE } from './folder.ts';
import { startProxy } from './proxies.ts';
import { Bucket, FUNCTIONS, type Operands, PROGRAMS } from './twin-programs.ts';

const test = requires(NO_FUSE ?? seaweedFsMissing());
const STEP_COUNT = IS_CAMPAIGN ? 300 : 80;
const [LOST_AT, REMOVED_AT] = [0.6 * STEP_COUNT, 0.8 * STEP_COUNT];
const KEY = 'runs/t';
const ROOT = `s3://demo/${KEY}`;
const DIRECTORIES = ['a', 'b', 'c'].map((name) => `${KEY}/${name}`);

function drawOperands(chance: Chance, step: number): Operands {
  const [D = '', E = ''] = chance.shuffled(DIRECTORIES);
  return {
    D,
    E,
    F: `${D}/${chance.whole(0, 2)}`,
    G: `${E}/${chance.whole(0, 2)}`,
    TEXT: `s${step}`,
  };
}

/** Changes what the cluster has of the directory. @returns what it has done */
async function changeCaches(cluster: Cluster, chance: Chance): Promise<string> {
  const { api } = cluster.peers[0]!;
  const { snapshots } = await api.json<SnapshotList>('GET', '/v1/snapshots');
  const other = snapshots.find(({ current }) => !current);
  if (other && chance.hit(0.4)) {
    await api.json('POST', '/v1/snapshots/rollback', { path: ROOT, id: other.id });
    return 'rollback';
  }
  const request = { path: ROOT, snapshot: chance.hit(0.6), replicas: chance.whole(1, 2) };
  await cluster.waitForState(await cluster.submit(request), 'SUCCEEDED');
  return JSON.stringify(request);
}

for (const seed of seeds(IS_CAMPAIGN ? 3 : 1)) {
  test(`twin: programs leave the same bucket through a live store, with seed ${seed}`, async (t) => {
    t.timeout(900_000);
    const chance = new Chance(seed, 1);
    await using weed = await startSeaweedFs();
    using direct = new Bucket(weed, 'demo');
    using twin = new Bucket(weed, 'twin');
    await twin.createBucket();
    const fetched: string[] = [];
    await using proxy = await startProxy(weed.endpoint, ({ method, url = '' }) => {
      if (method === 'GET' && url.startsWith(`/demo/${KEY}/`)) fetched.push(url);
      return undefined;
    });
    const { port } = proxy.address() as AddressInfo;
    const settings = `endpoint=http://127.0.0.1:${port},credentials=env:ID:SECRET`;
    await using cluster = await Cluster.start({
      mounts: [`s3://demo,${settings}`, `s3://demo/runs,${settings},writes=live`],
      env: { ID: weed.accessKeyId, SECRET: weed.secretAccessKey },
    });
    const [first, second, lost] = cluster.peers as [Peer, Peer, Peer];
    const { id: lostId } = await lost.api.self();
    const guest = await cluster.addGuest();
    using atMember = new Bucket({ ...weed, endpoint: second.s3Url }, 'demo');
    using atGuest = new Bucket({ ...weed, endpoint: guest.s3Url }, 'demo');
    for (const bucket of [direct, twin])
      for (const key of [`${KEY}/stays`, ...DIRECTORIES.map((it) => `${it}/0`)])
        await bucket.write(key, 'first');
    await cluster.waitForState(await cluster.submit({ path: ROOT, snapshot: true }), 'SUCCEEDED');
    fetched.length = 0;
    t.deepEqual(await atGuest.contents(KEY), await twin.contents(KEY));
    t.deepEqual(fetched, [], 'an ordinary read takes the bytes of the snapshot');
    await using ofMember = await Folder.mount(first.restUrl, 's3://demo/runs', ['--write']);
    await using ofGuest = await Folder.mount(guest.restUrl, 's3://demo/runs', ['--write']);
    const buckets = { direct, atMember, atGuest };
    const folders = { ofMember, ofGuest };
    const story: string[] = [];

    for (let step = 0; step < STEP_COUNT; step++) {
      if (step === LOST_AT) await lost.kill();
      if (step === REMOVED_AT) await first.api.removeMember(lostId, true);
      // A load would wait until the lost host counts as down.
      const mayLoad = step < LOST_AT || step >= REMOVED_AT;
      if (mayLoad && chance.hit(0.15)) story.push(await changeCaches(cluster, chance));
      const [name, { atS3, script = '' }] = chance.pick(Object.entries(PROGRAMS))!;
      const operands = drawOperands(chance, step);
      const places = ['direct', 'direct', 'atMember', 'atGuest'] as const;
      const place = chance.pick(script ? ([...places, 'ofMember', 'ofGuest'] as const) : places)!;
      story.push(`${step}: ${name} ${place} ${Object.values(operands).join(' ')}`);
      const printed =
        place === 'ofMember' || place === 'ofGuest'
          ? folders[place].sh(FUNCTIONS + script, { env: operands })
          : atS3(buckets[place], operands);
      const got = await printed.catch((thrown: unknown) => `failed: ${String(thrown)}`);
      const wanted = await atS3(twin, operands);
      t.is(String(got ?? ''), String(wanted ?? ''), story.join('\n'));
      t.deepEqual(await direct.contents(KEY), await twin.contents(KEY), story.join('\n'));
    }
  });
}
