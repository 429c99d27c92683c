/** A directory with snapshots changes in one step, and keeps its versions whatever the store does. */
import { rm } from 'node:fs/promises';
import test from 'ava';
import { inCampaign } from '../../../support/campaign.ts';
import { sha256 } from '../../../support/faulty-origin.ts';
import { BUCKET, numbered, OUTPUT } from '../../fault/snapshot-stage.ts';
import { SEGMENT_BYTES } from '../../fault/stage.ts';
import { world } from './cluster.ts';
import type { ScheduleStatus } from '../../../../src/contract/values.ts';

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
  'snapshots: the load waits for its marker, and lists until nothing has changed',
  async (t) => {
    const { origin, cluster } = world.stage;
    const path = 's3://origin/moving';
    const job = await world.submit(path, { when: '_SUCCESS' });
    await cluster.waitFor(
      async () => (await cluster.status(job))?.warning?.includes('waits for'),
      'the wait',
    );
    t.like(await cluster.status(job), { awaitedMarker: '_SUCCESS', bottleneck: undefined });
    const listed = await world.run(['job', 'list', '--path', path]);
    t.regex(listed.stdout, /RUNNING \(waiting for _SUCCESS\)/);
    const release = world.stage.holdReadsAfter(0);
    for (const name of ['a', 'b', 'gone', '_SUCCESS']) origin.objects.put(`moving/${name}`, 10);
    await cluster.waitFor(() => origin.getsBelow('moving/').length > 0, 'the first fetch');
    t.is((await cluster.status(job))?.awaitedMarker, undefined);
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
    const repeated = await world.run(['load', root, '--snapshot']);
    t.deepEqual([repeated.exitCode, await world.readAll(['every/a'])], [1, ['two']]);
    const [, remedy = ''] = /again with: ringload (.*)/.exec(repeated.stdout) ?? [];
    t.is((await world.run(remedy.split(' '))).exitCode, 0, repeated.stdout);
    t.is((await world.run(['load', root, '--snapshot', '--every', '1s'])).exitCode, 0);
    t.deepEqual(await world.readAll(['every/a']), ['three']);
    await world.run(['cache', 'free', root]);
    t.is((await ids()).length, 2);
    t.is((await world.run(['cache', 'free', root, '--even-pinned'])).exitCode, 0);
    t.deepEqual([await ids(), await schedules()], [[], []]);
  },
);

inCampaign(
  'snapshots: checks and a second rollback follow the snapshot that readers were on',
  async (t) => {
    const [peer] = world.peers;
    const [above, root] = [world.pathOf('back'), world.pathOf('back/set')];
    const publish = async (names: string[], text: string): Promise<void> => {
      await world.put(
        names.map((name) => `back/set/${name}`),
        text,
      );
      const { cluster } = world.stage;
      await cluster.waitForState(
        await cluster.submit({ path: root, snapshot: true, keepSnapshots: 3 }),
        'SUCCEEDED',
      );
    };
    const rollBack = () => world.run(['snapshot', 'rollback', root]);
    await world.put(['back/set.txt', 'back/z'], 'plain');
    await publish(['a'], 'good');
    await publish(['a', 'b'], 'bad');
    await rollBack();
    t.regex((await world.run(['cache', 'check', root])).stdout, /1 of 1 fully cached/);
    t.regex((await world.run(['job', 'verify', root])).stderr, /readers get snapshot \d+-/);
    const { stdout } = await world.run(['cache', 'check', above, '--files', '--json']);
    t.like(JSON.parse(stdout), {
      files: [
        { path: `${root}.txt` },
        { path: `${root}/a`, replicaBytes: [4] },
        { path: `${above}/z` },
      ],
      report: { files: 3 },
    });
    await publish(['a'], 'worse');
    for (const repeat of ['once', 'twice']) await publish([], repeat);
    await rollBack();
    t.deepEqual(await world.readAll(['back/set/a']), ['good']);
    await peer.api.json('POST', '/v1/snapshots/remove', { path: root, all: true });
  },
);

test.serial('snapshots: a copy has the bytes that a read gets', async (t) => {
  const [peer] = world.peers;
  await world.put(
    ['same', 'changed', 'gone'].map((name) => `copied/${name}`),
    'one',
  );
  await world.publish(world.pathOf('copied'));
  await world.put(['copied/changed', 'copied/new'], 'unpublished');
  await rm(world.fileOf('copied/gone'));
  const expected = { same: 'one', changed: 'one', gone: 'one', new: 404 };
  for (const [name, text] of Object.entries(expected)) {
    const headers = { 'x-amz-copy-source': `/${BUCKET}/copied/${name}` };
    await (
      await fetch(`${peer.s3Url}/${BUCKET}/${OUTPUT}/backup/${name}`, { method: 'PUT', headers })
    ).text();
    t.deepEqual(await world.readAll([`copied/${name}`, `${OUTPUT}/backup/${name}`]), [text], name);
  }
});
