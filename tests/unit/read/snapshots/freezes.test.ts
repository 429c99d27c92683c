/** Faults around the freeze of a snapshot, among peers with real consensus and repair, on virtual time. */
import test, { type ExecutionContext } from 'ava';
import type { JobId } from '../../../../src/base/ids.ts';
import { nameOf } from '../../../../src/cache/file-catalog.ts';
import { currentOf } from '../../../../src/cluster/state/snapshots/snapshot-record.ts';
import { PATHS, ROOT, Story } from '../../versions/support/story.ts';

const SNAPSHOT = { replicaCount: 2, snapshot: true, keepSnapshots: 3 } as const;

/** No peer has another version in the current snapshot, and each file has its records. */
async function expectStored(t: ExecutionContext, story: Story): Promise<void> {
  const { space, replicaCount } = currentOf(story.state.snapshots.at(ROOT)!);
  const catalogs = story.fleet.running.map(({ services }) => services!.order.catalog);
  for (const [at, path] of PATHS.entries()) {
    const records = await Promise.all(catalogs.map((it) => it.get(nameOf({ path, space }))));
    const versions = records.flatMap((record) => record?.version ?? []);
    t.deepEqual([...new Set(versions)], [story.stored[at]], path);
    t.true(versions.length >= replicaCount, path);
  }
  await story.expect(t);
}

/** Runs `around` in place of the first order to freeze that the third peer gets. */
function aroundFreeze(story: Story, around: (freeze: () => Promise<void>) => Promise<void>): void {
  const call = story.leader.services!.cluster.calls.taskFreeze;
  const { ask } = call;
  const watched: typeof ask = (to, request) => {
    if (to !== story.third.id) return ask(to, request);
    Object.assign(call, { ask });
    return around(() => ask(to, request));
  };
  Object.assign(call, { ask: watched });
}

test('freezes: a record that is replaced after the proof causes another pass', async (t) => {
  const story = await Story.open(t);
  aroundFreeze(story, async (freeze) => {
    const { catalog } = story.third.services!.order;
    const [record] = await catalog.scan({ root: ROOT, limit: 1 });
    await catalog.putAll([{ ...record!, version: 'other' }]);
    return freeze();
  });
  await story.load(SNAPSHOT);
  t.is([...story.state.jobs.values()][0]?.checkpoint?.pass, 2);
  await expectStored(t, story);
});

test('freezes: an order that is lost is given again', async (t) => {
  const story = await Story.open(t);
  aroundFreeze(story, () => Promise.reject(new Error('lost')));
  await story.load(SNAPSHOT);
  await expectStored(t, story);
});

test('freezes: a member that froze for a dead leader has no part in what the next one publishes', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader, third } = story;
  aroundFreeze(story, async (freeze) => {
    await freeze();
    for (const peer of [leader, third]) peer.powerOff();
  });
  const id = await story.submit({ ...SNAPSHOT, replicaCount: 1 });
  await fleet.until('the freeze', () => fleet.running.length === 1);
  // The inventories of the others do not show this change.
  for (const { path } of await third.catalog.scan({ root: ROOT, limit: 1 }))
    story.ufs.put(path, Buffer.from('changed'));
  leader.start([]);
  await fleet.until('a leader', () => !!fleet.leader && !!leader.services);
  await story.succeeded(id);
  await story.bringBack();
  await expectStored(t, story);
});

test('freezes: a member that has missed a snapshot shares none of its older records with it', async (t) => {
  const story = await Story.open(t);
  await story.load(SNAPSHOT);
  story.third.powerOff();
  story.change();
  await story.load(SNAPSHOT);
  await story.bringBack();
  await expectStored(t, story);
});

test('freezes: after a start each snapshot protects exactly its segments, also where their record is not', async (t) => {
  const story = await Story.open(t);
  const { fleet, ufs } = story;
  const spec = { path: `${ROOT}-large`, replicaCount: 1, segmentSizeBytes: 65_536 };
  const put = (name: string, fill: number) =>
    ufs.put(`${spec.path}/${name}`, Buffer.alloc(8 * spec.segmentSizeBytes, fill));
  const publish = (more = {}) => story.load({ ...SNAPSHOT, ...spec, keepSnapshots: 4, ...more });
  // With two files, some peer has no record at all.
  for (const name of ['a', 'b']) put(name, 0);
  await story.load(spec);
  await publish();
  await publish();
  await publish({ exclude: ['a'], reset: true });
  await publish({ reset: true });
  put('b', 1);
  await publish();
  await fleet.pass(5000);
  const spaces = story.state.snapshots.get(spec.path)!.snapshots.map((it) => it.space as JobId);
  const inventories = () =>
    Promise.all(fleet.peers.flatMap(({ cache }) => spaces.map((it) => cache.inventory(it))));
  const before = await inventories();
  t.is(
    before.reduce((sum, it) => sum + it.segmentCount, 0),
    7 * 8,
  );
  for (const peer of fleet.peers) {
    peer.powerOff();
    for (const space of spaces) peer.cache.releaseLease(space);
  }
  // Alone, so that no repair helps.
  for (const peer of fleet.peers) {
    peer.start([]);
    await fleet.pass(10_000);
    peer.powerOff();
  }
  t.deepEqual(await inventories(), before);
});
