/** Switches and diffs cost their changes, and give what the full ways give. */
import { deepStrictEqual } from 'node:assert';
import test, { type ExecutionContext } from 'ava';
import { snapshotPathOf } from '../../../../src/base/model/snapshots/snapshot-path.ts';
import { RecordTable } from '../../../../src/cache/index/record-table.ts';
import { SnapshotShelf } from '../../../../src/versions/snapshots/snapshot-shelf.ts';
import { OwnSums } from '../../../../src/versions/sums/own-sums.ts';
import { inCampaign } from '../../../support/campaign.ts';
import { SEED, seeds } from '../../../support/seed.ts';
import { costsOf } from '../../versions/support/costs.ts';
import { replaced } from '../../../sim/cluster/planted-bugs.ts';
import { Chance } from '../../../sim/raft/chance.ts';
import type { FleetPeer } from '../../../sim/fleet/fleet-peer.ts';
import { ROOT } from '../../../sim/fleet/guest-scene.ts';
import { pathOf, PLAIN_PATHS, SwitchScene } from './switch-scene.ts';

const FILE_COUNT = 40;

/** @throws at the first difference */
async function play(t: ExecutionContext, seed: number, stepCount = 16): Promise<void> {
  const scene = await SwitchScene.open(t, seed, FILE_COUNT);
  const chance = new Chance(seed, 0);
  const pick = <Item>(items: readonly Item[]): Item => chance.pick(items)!;
  const anyPath = (): string => pathOf(chance.whole(0, FILE_COUNT + 6));
  const anyId = (): string => pick(scene.set.snapshots).id;
  const follower = () => pick(scene.running.filter((it) => it !== scene.leader));
  const change = (): void => {
    for (let count = chance.whole(1, 3); count > 0; count--)
      scene.change(anyPath(), pick([0, 4, 4, 2500]));
    scene.world.ufs.delete(anyPath());
  };
  const publish = async (): Promise<unknown> => {
    change();
    return scene.publish(pick([{}, {}, {}, { keepSnapshots: 1 }, { replicaCount: 3 }]));
  };
  const rollBack = () => scene.rollBack(anyId());
  const rare = {
    'a load from above': async () => (change(), scene.load({ path: 's3://b' })),
    'a write': () => scene.write(scene.leader!, chance.whole(0, 200), pathOf(chance.whole(0, 9))),
    'an eviction': () => {
      const free = { kind: 'cache.free', path: `${ROOT}/a`, evenPinned: false } as const;
      return scene.settle('a free', scene.ring.cluster.proposer.commit(free));
    },
    'a join': async () => {
      const peer = await scene.restart(scene.add());
      const isKnown = ({ services }: FleetPeer): boolean =>
        services!.cluster.ring.readPlacement().members.includes(peer.id);
      await scene.until('its place on the ring', () => scene.running.every(isKnown));
    },
    'a restart': async () => {
      const peer = follower();
      await scene.kill(peer);
      await checkDiff();
      await scene.restart(peer);
    },
    'a lost host': async () => {
      if (scene.running.length < 4) await scene.restart(scene.add());
      await scene.pass(20_000);
      const peer = follower();
      await scene.kill(peer);
      await checkDiff();
      await scene.settle('a removal', scene.ring.admin.remove(peer.id, { force: true }));
    },
  };
  const checkDiff = async (): Promise<void> => {
    const [peer, ids] = [pick(scene.running), [anyId(), anyId()]];
    const path = pick([ROOT, ROOT, `${ROOT}/a`, anyPath()]);
    const bySums = await scene.diffAt(peer, ids, 'sums', path);
    deepStrictEqual(bySums, await scene.diffAt(peer, ids, 'listed', path));
  };
  await scene.settleLeases();
  await scene.publish();
  for (let step = 0; step < stepCount; step++) {
    const [name, take] = pick(
      Object.entries(
        pick<Record<string, () => Promise<unknown>>>([{ publish }, { rollBack }, rare]),
      ),
    );
    t.log(`seed ${seed}: ${name}`);
    await take();
    for (const restMs of [0, pick([30, 2500])]) {
      await scene.pass(restMs);
      await scene.checkThreads();
    }
    await checkDiff();
    await scene.checkBatch(pick(scene.running));
  }
}

test.serial(
  'switches: threads and diffs agree with the full ways in a drawn history',
  async (t) => {
    await t.notThrowsAsync(play(t, SEED));
  },
);

inCampaign('switches: they also agree in many histories', async (t) => {
  for (const seed of seeds(20)) await t.notThrowsAsync(play(t, seed + 1, 24));
});

const DEFECTS = {
  'a replaced record stays open': replaced(
    RecordTable.prototype,
    'setRange',
    () => () => undefined,
  ),
  'a former home keeps serving': replaced(RecordTable.prototype, 'doubt', () => () => undefined),
  'a shelf hides a difference': replaced(
    SnapshotShelf.prototype,
    'differingFiles',
    (original) =>
      function (this: SnapshotShelf, query) {
        return original.call(this, query).slice(1);
      },
  ),
};

for (const [name, plant] of Object.entries(DEFECTS)) {
  inCampaign(`switches: a history fails if ${name}`, async (t) => {
    t.teardown(plant());
    await t.throwsAsync(play(t, 1, 30), { code: 'ERR_ASSERTION' });
  });
}

test.serial('switches: a few changes among many files cost a few shelves', async (t) => {
  const fileCount = 1500;
  const scene = await SwitchScene.open(t, 1, fileCount);
  const first = await scene.publish();
  await scene.pass(3000);
  let putCount = 0;
  t.teardown(
    replaced(
      RecordTable.prototype,
      'put',
      (original) =>
        function (this: RecordTable, ...entry) {
          putCount += 1;
          original.apply(this, entry);
        },
    )(),
  );
  const putsOf = async (step: () => Promise<unknown>): Promise<number> => {
    putCount = 0;
    await step();
    await scene.pass(3000);
    return putCount;
  };
  const foundCountAt = (place: string): number =>
    [...scene.paths].filter((path) =>
      scene.running.some((it) => it.services!.records.find(place + path.slice(ROOT.length))),
    ).length;
  scene.change(pathOf(1000));
  scene.change(`${pathOf(1000)}.new`);
  // The homes of both files read a shelf each.
  const shelvesCount = 3 * 256;
  t.true((await putsOf(() => scene.publish())) <= shelvesCount, `${putCount} were put`);
  const second = scene.set.current;
  t.is(foundCountAt(ROOT), fileCount + 1);
  const own = snapshotPathOf(ROOT, first);
  t.true((await putsOf(async () => foundCountAt(own))) <= shelvesCount, `${putCount} were put`);
  t.is(foundCountAt(own), fileCount);
  t.true((await putsOf(() => scene.rollBack(first))) <= shelvesCount, `${putCount} were put`);
  t.is(foundCountAt(ROOT), fileCount);

  const [peer, ids] = [scene.leader!, [first, second]];
  const listed = await scene.diffAt(peer, ids, 'listed');
  t.is(listed.length, 3);
  const { sent, read } = await costsOf(scene, async () =>
    t.deepEqual(await scene.diffAt(peer, ids, 'sums'), listed),
  );
  t.true(sent < 20 && read < 2 * fileCount, `${sent} were sent, and ${read} read`);

  const old = scene.running.find((it) => it !== peer)!.services!.repair.sums;
  old.respond = ({ compares: _, ...request }) => OwnSums.prototype.respond.call(old, request);
  t.deepEqual(await scene.diffAt(peer, ids, 'sums'), listed, 'with a member that does not compare');

  const joiner = scene.add();
  const joinCount = await putsOf(async () => {
    await scene.restart(joiner);
    await scene.pass(20_000);
  });
  t.true(joinCount < fileCount, `a join has put ${joinCount}`);
  t.is(foundCountAt(ROOT), fileCount);
  const homeCountOf = (path: string): number =>
    scene.running.filter((it) => it.services!.records.findWhole(path)).length;
  t.deepEqual(new Set(PLAIN_PATHS.map(homeCountOf)), new Set([2]));
});
