/** Restarts, joins and reloads cost no loaded file its place in small caches, and leave no room taken. */
import test, { type ExecutionContext } from 'ava';
import { EVERY_PEER } from '../../../src/base/model/copies.ts';
import { inCampaign } from '../../support/campaign.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { RoomScene, SEGMENT_BYTES } from './room-scene.ts';

/** The longest pause of a duty that waits for other peers. */
const RETRY_MAX_MS = 15_000;

async function sceneOf(t: ExecutionContext, peerCount: number): Promise<RoomScene> {
  t.timeout(300_000);
  const scene = new RoomScene();
  t.teardown(() => scene.end());
  await scene.form(peerCount);
  return scene;
}

const kinds = (counts: readonly number[]): number[] => [...new Set(counts)].sort();
const sumOf = (scene: RoomScene, field: 'pinnedBytes' | 'leasedBytes' | 'evictedSegmentCount') =>
  scene.caches.reduce((sum, cache) => sum + cache.usage()[field], 0);

test.serial(
  'room: a rolling restart of full peers evicts nothing, and leaves no copy behind',
  async (t) => {
    const scene = await sceneOf(t, 3);
    scene.put('kept', 45);
    scene.put('plain', 60);
    await scene.loadAt('kept', { replicaCount: 2, snapshot: true });
    await scene.loadAt('plain');
    for (const peer of scene.peers) {
      await scene.terminate([peer]);
      const searchCount = scene.countSearches();
      await scene.advance(8000);
      const refusedCount = searchCount();
      await scene.advance(14_000);
      t.deepEqual(
        kinds(scene.copies('kept')),
        [1, 2],
        'further copies take the room that there is',
      );
      t.true(refusedCount > 0);
      t.is(searchCount(), refusedCount, 'refused copies are not tried again');
      peer.start();
      await scene.untilUp(peer);
      await scene.advance(4000);
      t.is(sumOf(scene, 'evictedSegmentCount'), 0);
      t.deepEqual([kinds(scene.copies('kept')), kinds(scene.copies('plain'))], [[2], [1]]);
    }
  },
);

inCampaign('room: without a leader, a snapshot evicts when a member would be down', async (t) => {
  const scene = await sceneOf(t, 4);
  scene.put('kept', 50);
  scene.put('plain', 90);
  await scene.loadAt('kept', { replicaCount: 2, snapshot: true });
  await scene.loadAt('plain');
  const { epoch } = scene.world.history.state;
  const { voters } = scene.leader()!.services!.cluster.consensus.status();
  const { members } = scene.world.history.state;
  const voting = scene.peers.filter(({ id }) => voters.includes(members.get(id)!.raftId));
  for (const peer of voting.slice(0, 2)) peer.crash(false);
  await scene.advance(25_000);
  t.true(scene.copies('kept').includes(1));
  t.is(sumOf(scene, 'evictedSegmentCount'), 0);
  await scene.advance(25_000);
  t.is(scene.world.history.state.epoch, epoch);
  t.false(scene.copies('kept').includes(1));
});

test.serial('room: a peer that stops hands an only copy over at any price', async (t) => {
  const scene = await sceneOf(t, 2);
  scene.put('kept', 44);
  scene.put('plain', 60);
  await scene.loadAt('kept', { snapshot: true, hasOneCopy: true });
  await scene.loadAt('plain');
  const [stop] = await scene.terminate([scene.peers[1]!]);
  t.false(stop!.hasLeftCopies);
  t.deepEqual(kinds(scene.copies('kept')), [1]);
  t.true(sumOf(scene, 'evictedSegmentCount') > 0);
});

test.serial(
  'room: when the repair after a join has ended, each file has just its own copies',
  async (t) => {
    const scene = await sceneOf(t, 2);
    const loads = {
      'pinned/one': {},
      'pinned/two': { replicaCount: 2 },
      'pinned/whole': { segmented: false },
      'pinned/all': { on: [EVERY_PEER] },
      'pinned/kept': { snapshot: true, hasOneCopy: true },
      kept: { replicaCount: 2, snapshot: true },
    } as const;
    await scene.rule('pinned', { pinned: true });
    for (const [directory, fields] of Object.entries(loads)) {
      scene.put(directory, 4, { segmentCount: 2 });
      await scene.loadAt(directory, fields);
    }
    await scene.addHost();
    await scene.addHost();
    await scene.repaired();
    t.deepEqual(
      Object.keys(loads).map((directory) => kinds(scene.copies(directory))),
      [[1], [2], [1], [4], [1], [2]],
    );
    t.is(sumOf(scene, 'pinnedBytes'), (1 + 2 + 1 + 4 + 1) * 8 * SEGMENT_BYTES);
    t.is(sumOf(scene, 'leasedBytes'), (1 + 2) * 8 * SEGMENT_BYTES);
  },
);

inCampaign('room: a pin after a join protects no copy at a former owner', async (t) => {
  const scene = await sceneOf(t, 1);
  scene.put('set', 20);
  await scene.loadAt('set');
  await scene.addHost();
  await scene.repaired();
  t.deepEqual(kinds(scene.copies('set')), [1, 2]);
  await scene.rule('set', { pinned: true });
  await scene.advance(2000);
  t.deepEqual(kinds(scene.copies('set')), [1]);
});

inCampaign(
  'room: a former owner keeps its pinned copy until the owner has room for it',
  async (t) => {
    const scene = await sceneOf(t, 1);
    scene.put('set', 20);
    await scene.rule('set', { pinned: true });
    await scene.loadAt('set');
    await scene.rule('set', { quotaBytes: 8 * SEGMENT_BYTES });
    await scene.addHost();
    await scene.advance(20_000);
    t.deepEqual(kinds(scene.copies('set')), [1]);
    t.true(scene.caches[1]!.usage().segmentCount <= 5);
    await scene.rule('set', { quotaBytes: null });
    await scene.repaired();
    await scene.advance(RETRY_MAX_MS);
    t.deepEqual(kinds(scene.copies('set')), [1]);
    t.true(scene.caches[1]!.usage().segmentCount > 5);
  },
);

for (const keepDeleted of [false, true]) {
  const title = keepDeleted
    ? 'a reload that keeps deleted files evicts others, and their owners say why'
    : 'a reload takes the room of its deleted files, and evicts nothing else';
  test.serial(`room: ${title}`, async (t) => {
    const scene = await sceneOf(t, 2);
    await scene.rule('model', { priority: 'high' });
    await scene.rule('table', { priority: 'low', ...(keepDeleted && { freshness: 'immutable' }) });
    scene.put('model', 24);
    scene.put('table', 64, { prefix: 'monday' });
    for (const directory of ['model', 'table']) await scene.loadAt(directory);
    scene.put('table', 64, { prefix: 'tuesday' });
    await scene.loadAt('table', keepDeleted ? { keepDeleted } : {});
    t.deepEqual(kinds(scene.copies('table')), [1]);
    const gone = scene.copies('model').indexOf(0);
    t.is(gone >= 0, keepDeleted);
    if (!keepDeleted) return void t.is(sumOf(scene, 'evictedSegmentCount'), 0);
    const asked = scene.peers[0]!.services!.reader.placement(`${MOUNT}/model/f${gone}`);
    const [segment] = (await scene.finish(asked, 'a placement')).segments;
    t.like(segment!.evictions, [{ peer: segment!.owners[0], cause: 'load' }]);
  });
}

test.serial('room: a reload with fewer copies takes the room of the replaced ones', async (t) => {
  const scene = await sceneOf(t, 3);
  await scene.rule('model', { priority: 'high' });
  await scene.rule('table', { priority: 'low' });
  scene.put('model', 12);
  scene.put('table', 48);
  await scene.loadAt('model');
  await scene.loadAt('table', { replicaCount: 3 });
  scene.put('table', 48);
  await scene.loadAt('table', { hasOneCopy: true });
  t.deepEqual([kinds(scene.copies('table')), kinds(scene.copies('model'))], [[1], [1]]);
  t.is(sumOf(scene, 'evictedSegmentCount'), 0);
});
