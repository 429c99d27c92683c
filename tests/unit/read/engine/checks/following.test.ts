/** How loaded paths follow their store, among peers with real consensus on virtual time. */
import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../../../src/base/errors.ts';
import type { Command } from '../../../../../src/cluster/state/commands.ts';
import { parsedLevel } from '../../../../../src/read/engine/door.ts';
import { statAsThread } from '../../../../sim/cluster/thread-reads.ts';
import type { FleetPeer } from '../../../../sim/fleet/fleet-peer.ts';
import { watchExpiries } from '../../../../../src/services/earlier-mounts.ts';
import { MOUNT } from '../../../../sim/cluster/sim-ufs.ts';
import { PATHS, ROOT, Story } from '../../../versions/support/story.ts';

const MINUTE_MS = 61_000;
const [FIRST = ''] = PATHS;
const LARGE = `${MOUNT}/large`;

async function loaded(t: ExecutionContext): Promise<Story> {
  const story = await Story.open(t);
  await story.load();
  return story;
}

/**  @returns their paths */
async function loadLarge(story: Story, count = 2100): Promise<string[]> {
  const paths = Array.from({ length: count }, (_, at) => `${LARGE}/${100_000 + at}`);
  for (const path of paths) story.ufs.put(path, Buffer.from('a'));
  await story.load({ path: LARGE, metadataOnly: true });
  return paths;
}

function commit({ fleet, leader }: Story, command: Command): Promise<unknown> {
  return fleet.settle('a command', leader.services!.cluster.proposer.commit(command));
}

function list({ fleet, second }: Story, prefix = `${ROOT}/sub/`) {
  const page = second.services!.reader.browse({ prefix, delimiter: '/', limit: 1000 });
  return fleet.settle('a listing', page.then(parsedLevel));
}

const seenIn = ({ state }: Story): string[] =>
  state.changes.recent.flatMap(({ isSeen, path }) => (isSeen ? path : []));

/** Counts the requests to the store from now on. */
function counting(story: Story) {
  const counts = { list: 0, stat: 0, readRange: 0 };
  story.onRequest = (name) => {
    counts[name]++;
  };
  return counts;
}

/** Eight readers, each of which reads one file after the other. */
function readAll({ fleet }: Story, { services }: FleetPeer, paths: readonly string[]) {
  const left = [...paths];
  const read = async () => {
    for (let path; (path = left.pop());) await statAsThread(services!, path);
  };
  return fleet.settle('an epoch', Promise.all(Array.from({ length: 8 }, read)));
}

const shuffled = (paths: readonly string[]) =>
  paths.map((_, at) => paths[(at * 7919) % paths.length]!);

test('checks: files that were just loaded cost no request at any peer, and an idle cluster costs none', async (t) => {
  const story = await Story.open(t);
  const paths = await loadLarge(story, 1100);
  const indexNow = () => story.leader.services!.cluster.consensus.status().commitIndex;
  const counts = counting(story);
  for (const peer of story.fleet.running) await readAll(story, peer, shuffled(paths));
  await story.fleet.pass(10_000);
  const index = indexNow();
  await story.fleet.pass(3 * MINUTE_MS);
  t.like(counts, { list: 0, stat: 0 });
  t.is(indexNow(), index);
});

test('checks: epochs that outlast the bound cost the cluster a listing in half the bound, and no lookup', async (t) => {
  const story = await Story.open(t);
  const paths = shuffled(await loadLarge(story));
  const counts = counting(story);
  const { time } = story.fleet.world;
  const sinceMs = time.nowMs;
  for (let second = 0; second < 100; second++) {
    for (const peer of story.fleet.running)
      await readAll(story, peer, paths.slice(10 * second, 10 * second + 10));
    await story.fleet.pass(1000);
  }
  t.is(counts.stat, 0);
  // The simulated store takes two requests for a full page.
  t.true(
    counts.list > 0 && counts.list <= (5 * (time.nowMs - sinceMs)) / 30_000 + 5,
    `${counts.list} listings`,
  );
});

test('checks: a reader finds a change within the bound, and enters it for the others', async (t) => {
  const story = await loaded(t);
  await story.expect(t);
  story.ufs.put(PATHS[3]!, Buffer.from('new'));
  story.ufs.delete(FIRST);
  await story.fleet.pass(MINUTE_MS);
  t.deepEqual(await story.read(story.second), story.stored);
  t.deepEqual(seenIn(story).sort(), [FIRST, PATHS[3]]);
  await story.expect(t);
});

test('checks: the bound is 1 ms for each file of the innermost load', async (t) => {
  const story = await Story.open(t, { checkIntervalMs: 1000 });
  const paths = await loadLarge(story, 1200);
  await story.load({ path: paths[0]! });
  await story.load();
  const { bounds } = story.third.services!.records.states;
  await story.fleet.pass(1000);
  t.deepEqual(
    [paths[0]!, paths[1]!, FIRST].map((path) => bounds.borderOf(path).boundMs),
    [1000, 1200, 1000],
  );
});

test('checks: a later time of the same bytes reaches readers', async (t) => {
  const story = await loaded(t);
  const store = story.second.services!.stores.storeOf(ROOT);
  const stat = store.stat.bind(store);
  const { mtimeMs } = await story.fleet.settle(
    'a read',
    statAsThread(story.second.services!, FIRST),
  );
  store.stat = async (...asked) => ({ ...(await stat(...asked)), mtimeMs: mtimeMs + 5000 });
  await story.fleet.pass(MINUTE_MS);
  for (let count = 0; count < 2; count++)
    t.like(await story.fleet.settle('a read', statAsThread(story.second.services!, FIRST)), {
      mtimeMs: mtimeMs + 5000,
      version: story.stored[0],
    });
});

test('checks: a listing enters a dropped directory, which an outage then does not list', async (t) => {
  const story = await Story.open(t);
  story.ufs.put(`${ROOT}/stays`, Buffer.from('a'));
  await story.load();
  for (const path of PATHS) story.ufs.delete(path);
  await list(story, `${ROOT}/`);
  await story.expect(t);
  story.ufs.isDead = true;
  const { objects, groups, isCached } = await list(story, `${ROOT}/`);
  t.deepEqual([objects.length, groups, isCached], [1, [], true]);
});

for (const finder of ['listing', 'read'])
  test(`checks: an outage lists no replaced file whose deletion a ${finder} has shown`, async (t) => {
    const story = await loaded(t);
    story.ufs.put(FIRST, Buffer.from('new'));
    await list(story);
    story.ufs.delete(FIRST);
    await story.fleet.pass(2000);
    await (finder === 'read' ? story.read(story.second) : list(story));
    story.ufs.isDead = true;
    await t.throwsAsync(list(story), { code: 'ufs_unavailable' });
  });

const OUTAGES: Record<string, (story: Story) => void> = {
  'an outage': ({ ufs }) => void (ufs.isDead = true),
  'a refused key': (story) => {
    story.onRequest = () => {
      throw new RingloadError('ufs_forbidden', 'the key has expired');
    };
  },
};

for (const [name, begin] of Object.entries(OUTAGES)) {
  test(`checks: during ${name} the loaded versions are served and listed, and afterwards the new ones`, async (t) => {
    const story = await loaded(t);
    const versions = story.stored;
    begin(story);
    await story.fleet.pass(3 * MINUTE_MS);
    await story.expect(t, versions);
    t.like(await list(story), { isCached: true, objects: { length: PATHS.length } });
    // A mount looks up each directory as a file first.
    const stat = story.second.services!.reader.stat(`${ROOT}/sub`).catch((it: unknown) => it);
    t.like(await story.fleet.settle('a lookup', stat), { code: 'ufs_not_found' });
    t.deepEqual(seenIn(story), []);

    story.ufs.isDead = false;
    story.onRequest = () => undefined;
    story.change();
    await story.fleet.pass(5000);
    await story.expect(t);
  });
}

test('checks: a store that hangs delays the first reads by 2 s, and no later one', async (t) => {
  const story = await loaded(t);
  await story.fleet.pass(2 * MINUTE_MS);
  const store = story.second.services!.stores.storeOf(ROOT);
  store.stat = store.list = store.probe = () => new Promise<never>(() => undefined);
  story.aroundPage = () => new Promise<never>(() => undefined);
  const { time } = story.fleet.world;
  const seconds = [];
  for (let count = 0; count < 6; count++) {
    const sinceMs = time.nowMs;
    t.deepEqual(await story.read(story.second), story.stored);
    seconds.push(Math.round((time.nowMs - sinceMs) / 1000));
    await story.fleet.pass(3000);
  }
  t.deepEqual(seconds, [2, 0, 0, 0, 0, 0]);
});

test('checks: the files of an emptied store are gone for readers, and stay loaded', async (t) => {
  const story = await loaded(t);
  for (const path of PATHS) story.ufs.delete(path);
  await story.fleet.pass(MINUTE_MS);
  await story.expect(t);
  t.deepEqual(seenIn(story), [], 'a wrong endpoint looks the same, so nothing is unloaded');
  const page = story.second.services!.reader.listRecords({ root: ROOT, limit: 100 });
  t.is((await story.fleet.settle('the records', page)).files.length, PATHS.length);
});

test('checks: a load of an emptied store fails, and keeps the files until the store shows another one', async (t) => {
  const story = await loaded(t);
  const recordCount = async () => {
    const page = story.second.services!.reader.listRecords({ root: ROOT, limit: 100 });
    return (await story.fleet.settle('the records', page)).files.length;
  };
  for (const path of PATHS) story.ufs.delete(path);
  const id = await story.submit({ path: MOUNT });
  await story.fleet.until('its end', () => story.state.jobs.get(id)?.state === 'FAILED');
  t.regex(story.state.jobs.get(id)!.failure!.message, /shows no other file either/);
  t.is(await recordCount(), PATHS.length);
  story.ufs.put(`${MOUNT}/other/a`, Buffer.from('a'));
  await story.load({ path: MOUNT });
  t.is(await recordCount(), 0);
});

test('checks: a store that refuses listings is asked for each file, once in the bound', async (t) => {
  const story = await loaded(t);
  story.onRequest = (name) => {
    if (name === 'list') throw new RingloadError('ufs_forbidden', 'no listings');
  };
  story.ufs.put(PATHS[3]!, Buffer.from('new'));
  story.ufs.delete(FIRST);
  await story.fleet.pass(MINUTE_MS);
  await story.expect(t);
  const { statCount } = story.ufs;
  await story.fleet.pass(20_000);
  await readAll(story, story.second, PATHS.slice(4));
  t.is(story.ufs.statCount, statCount);
});

test('checks: a page that lacks files which the store has drops none of them', async (t) => {
  const story = await loaded(t);
  story.aroundPage = async (_, ask) => ({ ...(await ask()), objects: [], done: true });
  await list(story);
  await story.fleet.pass(MINUTE_MS);
  t.deepEqual(seenIn(story), []);
});

test('checks: a listing that lags unloads nothing, and readers keep the loaded versions', async (t) => {
  const story = await Story.open(t);
  const store = story.second.services!.stores.storeOf(ROOT);
  const late = await story.fleet.settle(
    'a page',
    store.list({ root: ROOT, limit: 1000 }, new AbortController().signal),
  );
  story.change();
  await story.load();
  story.aroundPage = async () => late;
  await list(story);
  t.deepEqual(seenIn(story), []);
  await story.expect(t);
  story.ufs.isDead = true;
  await story.expect(t);
});

test('checks: a store with its own order confirms files by its pages too', async (t) => {
  const story = await Story.open(t);
  story.arrange = (paths) => paths.toReversed();
  const paths = await loadLarge(story, 200);
  const counts = counting(story);
  await readAll(story, story.second, paths);
  t.like(counts, { list: 0, stat: 0 });
});

test('checks: a mount of 0.9.0 is told once in the bound that a loaded path has changed', async (t) => {
  const story = await loaded(t);
  const { bounds } = story.second.services!.records.states;
  const clock = { nowMs: () => story.fleet.world.time.nowMs };
  const watches = [MOUNT, `${ROOT}/sub`].map((root) => watchExpiries(root, bounds, clock));
  const due = () => watches.flatMap((watch) => watch(story.state));
  t.deepEqual(due(), []);
  await story.fleet.pass(MINUTE_MS);
  t.deepEqual([due(), due()], [[ROOT, `${ROOT}/sub`], []]);
});

test('checks: without an interval, as in a job, reads never ask the store', async (t) => {
  const story = await Story.open(t, { checkIntervalMs: 0 });
  await story.load();
  const versions = story.stored;
  story.change();
  await story.fleet.pass(3 * MINUTE_MS);
  await story.expect(t, versions);
  await list(story);
  await story.expect(t);
});

test('checks: immutable keeps the loaded versions, and costs no request', async (t) => {
  const story = await loaded(t);
  await commit(story, { kind: 'rule.set', path: ROOT, changes: { freshness: 'immutable' } });
  const versions = story.stored;
  story.change();
  const { requestCount } = story;
  await story.fleet.pass(2 * MINUTE_MS);
  t.is(story.requestCount, requestCount);
  t.deepEqual((await list(story)).objects.map((it) => it.version).sort(), versions.toSorted());
  await story.expect(t, versions);
});

test('checks: the end of a freshness rule brings no loaded version back', async (t) => {
  const story = await loaded(t);
  await story.expect(t);
  const freshness = { revalidateAfterMs: 0 };
  await commit(story, { kind: 'rule.set', path: ROOT, changes: { freshness } });
  story.change();
  story.ufs.delete(FIRST);
  await story.fleet.pass(1000);
  await story.expect(t);
  await commit(story, { kind: 'rule.set', path: ROOT, changes: { freshness: null } });
  await story.fleet.pass(1000);
  await story.expect(t);
});

test('checks: without a quorum reads follow the store, and a listing shows what they get', async (t) => {
  const story = await Story.open(t);
  story.inherits = true;
  await story.load({ replicaCount: 3 });
  await story.expect(t);
  story.change();
  for (const peer of [story.leader, story.third]) peer.powerOff();
  await story.fleet.pass(10_000);
  const shown = new Map((await list(story)).objects.map((it) => [it.path, it.version]));
  t.deepEqual(
    PATHS.map((path) => shown.get(path)),
    story.stored,
  );
  await story.expect(t);
  story.ufs.isDead = true;
  await story.fleet.pass(2 * MINUTE_MS);
  t.deepEqual(new Set(await story.read(story.second)), new Set(['ufs_unavailable']));
});

test('checks: the records of a member that returns take no reader back', async (t) => {
  const story = await loaded(t);
  await story.expect(t);
  story.third.powerOff();
  story.change();
  await story.fleet.pass(5000);
  const during = await story.read(story.second);
  const isNew = (versions: string[]) => versions.map((it, at) => it === story.stored[at]);
  t.true(isNew(during).includes(true));
  await story.bringBack();
  const after = isNew(await story.read(story.second));
  t.deepEqual(
    isNew(during).filter((was, at) => was && !after[at]),
    [],
  );
  t.deepEqual(
    await story.read(story.third),
    story.stored,
    'it takes no page from before its start',
  );
});

test('checks: a reload that a check overtakes leaves a path that is listed in an outage', async (t) => {
  const story = await loaded(t);
  story.change();
  story.ufs.delete(FIRST);
  const pageIsDue = Promise.withResolvers<undefined>();
  story.aroundPage = (root, ask) => (root === ROOT ? pageIsDue.promise.then(ask) : ask());
  const id = await story.submit();
  await story.fleet.until('its pass', () => story.state.jobs.get(id)?.numbers !== undefined);
  await list(story);
  t.is(seenIn(story).length, PATHS.length);
  const { statCount } = story.ufs;
  pageIsDue.resolve(undefined);
  await story.succeeded(id);
  await story.fleet.pass(5000);
  t.true(story.ufs.statCount <= statCount + 1, 'only the deleted file may be asked for again');
  story.ufs.isDead = true;
  t.is((await list(story)).objects.length, PATHS.length - 1);
  await story.expect(t);
});
