/** A directory with snapshots changes in one step, and keeps its versions whatever the store does. */
import { rm } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { LEASE_MS } from '../../../src/write/changes/read-lease.ts';
import type { ScheduleStatus } from '../../../src/http/contract/setup-services.ts';
import { sha256 } from '../../support/faulty-origin.ts';
import { sharedByTests } from '../../support/shared.ts';
import { metricOf } from '../expect.ts';
import { followerOf } from '../members.ts';
import { numbered, SnapshotStage } from '../snapshot-stage.ts';
import { SEGMENT_BYTES } from '../stage.ts';

let world: SnapshotStage;

sharedByTests(
  async () => {
    world = await SnapshotStage.open({
      proxied: true,
      env: { RINGLOAD_LIVENESS_DOWN_AFTER_MS: 600_000 },
    });
  },
  () => world?.[Symbol.asyncDispose](),
);
test.serial.beforeEach(async () => {
  await world.stage.restore();
});

test.serial(
  'snapshots: who has got the new index gets the new shards from every peer',
  async (t) => {
    const { origin, cluster } = world.stage;
    const keys = [...numbered('mixed/shard-', 12), 'mixed/index.json'];
    const versions = new Map<string, number>();
    const put = (version: number): void => {
      for (const key of keys) {
        origin.objects.put(key, SEGMENT_BYTES + 100);
        versions.set(sha256(origin.expectedBytes(key)), version);
      }
    };
    let turn = 0;
    /** The versions of the index and then of the shards, each from the next peer. */
    const pass = async (): Promise<string> => {
      let seen = '';
      for (const key of keys.toReversed()) {
        const bytes = await cluster.readFile(`s3://origin/${key}`, world.peers[turn++ % 3]);
        seen += String(versions.get(sha256(bytes)));
      }
      return seen;
    };
    put(1);
    await world.publish('s3://origin/mixed');
    put(2);
    // The index is the first name, so the load has it while it waits for shards.
    const release = world.stage.holdReadsAfter(keys.length);
    const job = await world.submit('s3://origin/mixed');
    await cluster.waitFor(
      async () => ((await cluster.status(job))?.counters.ufsBytes ?? 0) > 0,
      'bytes of the reload',
    );
    t.is(await pass(), '1'.repeat(keys.length));
    release();
    const readers = [0, 1, 2].map(async () => {
      let seen = '';
      while (!seen.endsWith('2'.repeat(2 * keys.length))) seen += await pass();
      return seen;
    });
    for (const seen of await Promise.all(readers)) t.regex(seen, /^1*2+$/);
    t.is((await cluster.status(job))?.state, 'SUCCEEDED');
  },
);

test.serial(
  'snapshots: a peer that was paused during a step does not serve the state before it',
  async (t) => {
    const root = world.pathOf('paused');
    await world.put(['paused/a'], 'one');
    await world.publish(root, { replicas: 'all' });
    await world.put(['paused/a'], 'two');
    const two = await world.publish(root, { replicas: 'all' });
    const paused = await followerOf(world.stage);
    // The second read is served by a thread alone.
    t.deepEqual(
      [await world.read(paused, 'paused/a'), await world.read(paused, 'paused/a')],
      ['two', 'two'],
    );
    paused.pause();
    const leader = await world.stage.cluster.waitForLeader();
    t.is((await world.run(['snapshot', 'rollback', root], leader)).exitCode, 0);
    const read = world.read(paused, 'paused/a');
    paused.resume();
    t.is(await read, 'one');

    await world.put(['paused/a'], 'unpublished');
    paused.pause();
    const others = world.peers.filter((peer) => peer !== paused);
    await world.stage.cluster.waitFor(async () => {
      const links = await Promise.all(others.map((peer) => metricOf(peer, 'ringload_peer_links')));
      return links.every((count) => count < others.length);
    }, 'the others to close their links to the paused peer');
    t.is((await world.run(['snapshot', 'rollback', root, two.id], leader)).exitCode, 0);
    // It wakes up to reads and to closed links at once, and new links take a moment.
    for (const other of others) world.stage.cluster.spoil(other, paused, { latencyMs: 200 });
    const reads = Array.from({ length: 20 }, (_, at) =>
      delay(30 * at).then(() => world.read(paused, 'paused/a')),
    );
    world.stage.cluster.resetLinks();
    await delay(300);
    paused.resume();
    t.deepEqual(new Set(await Promise.all(reads)), new Set(['two']));
  },
);

test.serial('snapshots: a slow or dead leader shows nobody unpublished bytes', async (t) => {
  const { cluster } = world.stage;
  await world.put(['slow/a'], 'published');
  await world.publish(world.pathOf('slow'), { replicas: 'all' });
  await world.put(['slow/a'], 'unpublished');
  const leader = await cluster.waitForLeader();
  const follower = await followerOf(world.stage);
  leader.pause();
  // Until the follower has no lease.
  await delay(LEASE_MS);
  t.is(await world.read(follower, 'slow/a'), 'published');
  leader.resume();
});

test.serial(
  'snapshots: a peer that wakes does not run a load that another one has run',
  async (t) => {
    const { cluster } = world.stage;
    const root = world.pathOf('late');
    await world.put(['late/a'], 'published');
    const leader = await cluster.waitForLeader();
    const paused = await followerOf(world.stage);
    const submitCount = async (): Promise<number> => {
      const lines = (await paused.api.metrics()).matchAll(
        /^ringload_http_requests_total\{route="\/v1\/jobs",method="POST".* (\d+)$/gm,
      );
      return [...lines].reduce((sum, [, count]) => sum + Number(count), 0);
    };
    const earlierCount = await submitCount();
    paused.pause();
    const peers = [paused, leader].map(({ restUrl }) => new URL(restUrl).host).join();
    t.is((await world.run(['load', root, '--snapshot', '--peer', peers], leader)).exitCode, 0);
    const job = await leader.api.newestJobOf(root);
    await world.put(['late/a'], 'unpublished');
    paused.resume();
    await cluster.waitFor(async () => (await submitCount()) > earlierCount, 'the late submit');
    t.like(await leader.api.newestJobOf(root), { id: job?.id, state: 'SUCCEEDED' });
    t.deepEqual(await world.readAll(['late/a']), ['published']);
  },
);

test.serial('snapshots: own paths, listings, and what the store has under .snapshot', async (t) => {
  const [peer] = world.peers;
  const root = world.pathOf('names/ds');
  const first = ['.snapshot/daily/x', 'a', 'sub/b', 'sub/gone'].map((name) => `names/ds/${name}`);
  await world.put([...first, 'names/ds-more', 'names/z'], 'one');
  const one = await world.publish(root);
  await rm(world.fileOf('names/ds/sub/gone'));
  await world.put(['names/ds/a', 'names/ds/new'], 'two');
  const all = ['names/ds-more', ...first, 'names/z'];
  for (const size of [1, 2, 1000]) {
    t.deepEqual(await world.list(peer, `prefix=names/&max-keys=${size}`), all);
    t.deepEqual(await world.list(peer, `prefix=names/ds/&max-keys=${size}`), first);
    const level = await world.list(peer, `prefix=names/&delimiter=/&max-keys=${size}`);
    t.deepEqual(level, ['names/ds-more', 'names/ds/', 'names/z']);
  }
  t.deepEqual(await world.readAll(first), ['one']);
  t.deepEqual(await world.readAll(['names/ds/new']), [404]);

  const plain = await world.run(['load', world.pathOf('names'), '--json']);
  t.regex(plain.stdout, new RegExp(`stay on snapshot ${one.id}`));
  t.deepEqual(await world.readAll(first), ['one']);

  const two = await world.publish(root);
  const own = world.keyOf(one);
  t.deepEqual(await world.readAll(['names/ds/a', 'names/ds/new']), ['two']);
  t.deepEqual(await world.readAll([`${own}/a`, `${own}/sub/gone`, `${own}/a`]), ['one']);
  t.deepEqual(await world.readAll([`${own}/new`, 'names/ds/sub/gone']), [404]);
  t.deepEqual(await world.list(peer, `prefix=${own}/s&max-keys=1`), [
    `${own}/sub/b`,
    `${own}/sub/gone`,
  ]);
  const ids = [`${own}/`, `${world.keyOf(two)}/`, 'names/ds/.snapshot/daily/'].sort();
  t.deepEqual(await world.list(peer, 'prefix=names/ds/.snapshot/&delimiter=/'), ids);
  t.deepEqual(await world.list(peer, 'prefix=names/ds/.snapshot/'), [first[0]]);
  t.deepEqual(
    [await world.write(peer, `${own}/a`, 'x'), await world.write(peer, `${own}/a`)],
    [403, 403],
  );
  const listed = await world.run(['snapshot', 'list', root]);
  t.regex(listed.stdout, new RegExp(`${one.id} .* 4 .*\n${two.id} \\(current\\) .* ${two.path}\n`));

  t.regex((await world.run(['snapshot', 'remove', root, two.id])).stderr, /is the current one/);
  t.regex((await world.run(['load', `${root}/sub`, '--snapshot'])).stderr, /has snapshots/);
  t.is((await world.run(['snapshot', 'remove', root, one.id])).exitCode, 0);
  t.is(await world.read(peer, `${own}/a`), 500);
  t.is(await world.list(peer, `prefix=${own}/`), 500);
  await world.put(['names/ds/later'], 'three');
  t.is((await world.run(['snapshot', 'remove', root, '--all'])).exitCode, 0);
  // On a busy host the names of the plain load may answer for a slow store.
  const isPlain = async (): Promise<boolean> =>
    (await world.readAll(['names/ds/later'])).join() === 'three';
  await world.stage.cluster.waitFor(isPlain, 'a file that no snapshot had');
});

test.serial(
  'snapshots: writes through peers stay through a rollback and a restart of all',
  async (t) => {
    const [one, two] = world.peers;
    const root = world.pathOf('writes');
    const [kept, changed, deleted, added] = numbered('writes/', 4) as [
      string,
      string,
      string,
      string,
    ];
    await world.put([kept, changed, deleted], 'one');
    const first = await world.publish(root);
    t.is(await world.write(one, changed, 'written'), 200);
    t.is(await world.write(two, added, 'written'), 200);
    t.is(await world.write(two, deleted), 204);
    const expect = async (text: string): Promise<void> => {
      t.deepEqual(await world.readAll([kept]), [text]);
      t.deepEqual(await world.readAll([changed, added]), ['written']);
      t.deepEqual(await world.readAll([deleted]), [404]);
      for (const peer of world.peers) {
        t.deepEqual(await world.list(peer, 'prefix=writes/&max-keys=2'), [kept, changed, added]);
      }
      const own = [kept, changed, deleted].map((key) => key.replace('writes', world.keyOf(first)));
      t.deepEqual(await world.readAll(own), ['one']);
    };
    await expect('one');
    await world.put([kept], 'two');
    await world.publish(root);
    await expect('two');
    t.is((await world.run(['snapshot', 'rollback', root])).exitCode, 0);
    await expect('one');
    await Promise.all(world.peers.map((peer) => peer.kill()));
    await world.stage.restore();
    await expect('one');
  },
);

test.serial('snapshots: served without the store, and a failed load changes nothing', async (t) => {
  const { origin, cluster } = world.stage;
  const { path, prefix, keys } = world.stage.addFiles({ count: 3 });
  const before = keys.map((key) => sha256(origin.expectedBytes(key)));
  const snapshot = await world.publish(path, { replicas: 2 });
  for (const key of keys) origin.objects.put(key, 100);
  origin.script({ operation: 'get', key: keys[1] ?? '', action: { kind: 'status', status: 403 } });
  await cluster.waitForState(await world.submit(path, { replicas: 2 }), 'FAILED');
  origin.script({ action: { kind: 'status', status: 500 } });
  await cluster.waitForState(await world.submit(path, { replicas: 2 }), 'FAILED');
  t.deepEqual(await world.snapshots(path), [snapshot]);
  const [one, two, three] = world.peers;
  await three.kill();
  for (const peer of [one, two]) {
    const read = keys.map(async (key) =>
      sha256(await cluster.readFile(`s3://origin/${key}`, peer)),
    );
    t.deepEqual(await Promise.all(read), before);
    t.deepEqual(await world.list(peer, `prefix=${prefix}`, 'origin'), [...keys]);
    t.is(await world.read(peer, `${prefix}none`, 'origin'), 404);
  }
});

test.serial(
  'snapshots: the load waits for its marker, and lists until nothing has changed',
  async (t) => {
    const { origin, cluster } = world.stage;
    const path = 's3://origin/moving';
    const job = await world.submit(path, { when: '_SUCCESS' });
    await cluster.waitFor(
      async () => (await cluster.status(job))?.warning?.includes('waits for'),
      'the wait',
    );
    const release = world.stage.holdReadsAfter(0);
    for (const name of ['a', 'b', 'gone', '_SUCCESS']) origin.objects.put(`moving/${name}`, 10);
    await cluster.waitFor(() => origin.getsBelow('moving/').length > 0, 'the first fetch');
    origin.objects.put('moving/c', 30);
    origin.objects.delete('moving/gone');
    release();
    await cluster.waitForState(job, 'SUCCEEDED');
    t.like((await world.snapshots(path))[0], { fileCount: 4, bytes: 60 });
    const names = ['_SUCCESS', 'a', 'b', 'c'].map((name) => `moving/${name}`);
    t.deepEqual(await world.list(world.peers[0], 'prefix=moving/', 'origin'), names);

    const change = (): boolean => origin.objects.put('moving/a', 10).sizeBytes < 0;
    origin.script({ operation: 'list', when: change, action: { kind: 'delay', delayMs: 0 } });
    const failed = await cluster.waitForState(await world.submit(path), 'FAILED');
    t.regex(failed.failure?.message ?? '', /changed during each of 5 passes/);
    t.is((await world.snapshots(path)).length, 1);
  },
);

test.serial(
  'snapshots: a schedule publishes changes until a rollback, and a hold keeps one',
  async (t) => {
    const { cluster } = world.stage;
    const [peer] = world.peers;
    const root = world.pathOf('every');
    const shows = (text: string): Promise<unknown> =>
      cluster.waitFor(async () => (await world.read(peer, 'every/a')) === text, text);
    const hold = (id: string, lease: string): Promise<{ id: string }> =>
      peer.api.json('POST', '/v1/snapshots/hold', { path: root, id, holder: 'host:/mnt', lease });
    await world.put(['every/a'], 'one');
    t.is((await world.run(['load', root, '--snapshot', '--every', '1s'])).exitCode, 0);
    const { id } = await hold('current', '1h');
    for (const text of ['two', 'three']) {
      await world.put(['every/a'], text);
      await shows(text);
    }
    const ids = async (): Promise<string[]> => (await world.snapshots(root)).map((each) => each.id);
    const [held, ...others] = await ids();
    t.deepEqual([held, others.length], [id, 2]);
    t.regex((await world.run(['snapshot', 'remove', root, id])).stderr, /host:\/mnt holds it/);
    await hold(id, '1s');
    await cluster.waitFor(async () => !(await ids()).includes(id), 'the end of the lease');

    t.regex((await world.run(['snapshot', 'rollback', root])).stdout, /schedule is paused/);
    t.deepEqual(await world.readAll(['every/a']), ['two']);
    const schedules = async (): Promise<ScheduleStatus[]> =>
      (await peer.api.json<{ schedules: ScheduleStatus[] }>('GET', '/v1/schedules')).schedules;
    t.like((await schedules())[0], { paused: true, running: false });
    t.is((await world.run(['load', root, '--snapshot', '--every', '1s'])).exitCode, 0);
    t.deepEqual(await world.readAll(['every/a']), ['three']);
    await world.run(['cache', 'free', root]);
    t.is((await ids()).length, 2);
    t.is((await world.run(['cache', 'free', root, '--even-pinned'])).exitCode, 0);
    t.deepEqual([await ids(), await schedules()], [[], []]);
  },
);

test.serial(
  'snapshots: a peer that is cut off misses no write, and keeps the own path',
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
    t.is(await world.write(leader, 'cut/a', 'written'), 200);
    t.is(await world.write(leader, 'cut/b'), 204);
    const reads = ['cut/a', 'cut/b', `${own}/a`].map((key) => world.read(away, key));
    t.deepEqual(await Promise.all(reads), ['written', 404, 'one']);
    await world.stage.restore();
    await world.put(['cut/c'], 'two');
    t.deepEqual(await world.readAll(['cut/a', 'cut/b', 'cut/c']), [404, 'one', 'written']);
  },
);

test.serial(
  'snapshots: a load survives its leader, and has none of what was deleted meanwhile',
  async (t) => {
    const { origin, cluster } = world.stage;
    const { path, prefix, keys } = world.stage.addFiles({ count: 12, sizeBytes: 100 });
    const release = world.stage.holdReadsAfter(6);
    const job = await world.submit(path, { replicas: 2 });
    await cluster.waitFor(() => origin.getsBelow(prefix).length > 6, 'the first files');
    const fetched = origin.getsBelow(prefix)[0]?.key ?? '';
    origin.objects.delete(fetched);
    await (await cluster.waitForLeader()).kill();
    release();
    await world.stage.restore();
    await cluster.waitForState(job, 'SUCCEEDED');
    const rest = keys.filter((key) => key !== fetched);
    for (const peer of world.peers)
      t.deepEqual(await world.list(peer, `prefix=${prefix}`, 'origin'), rest);
    t.is((await world.run(['snapshot', 'list', path, '--check'])).exitCode, 0);
  },
);
