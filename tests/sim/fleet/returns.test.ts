/** Hosts that come back with their disks, after the cluster has gone on without them. */
import test, { type ExecutionContext } from 'ava';
import { OPEN_FREE_MAX_COUNT } from '../../../src/cluster/state/apply/apply-free.ts';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import { SEED } from '../../support/seed.ts';
import { MOUNT } from '../cluster/sim-ufs.ts';
import { Fleet } from './fleet.ts';
import type { FleetPeer } from './fleet-peer.ts';

async function open(t: ExecutionContext, peerCount: number): Promise<Fleet> {
  const fleet = new Fleet(SEED);
  t.timeout(120_000);
  t.teardown(() => fleet.close());
  await fleet.startFormed(peerCount);
  await fleet.pass(6000);
  return fleet;
}

const stateOf = (fleet: Fleet) => fleet.leader?.services?.cluster.state.current;

function isUp(fleet: Fleet, { id, identity }: FleetPeer): boolean {
  const member = stateOf(fleet)?.members.get(id);
  return member?.state === 'up' && member.generation === identity.generation;
}

test.serial('returns: a host finds its cluster when all hosts that it knew are gone', async (t) => {
  const fleet = await open(t, 4);
  const away = fleet.peers[3]!;
  away.powerOff();
  for (const founder of fleet.running) {
    const heir = fleet.add();
    heir.start([fleet.running[0]!.address]);
    await fleet.until('the new host is up', () => isUp(fleet, heir));
    await fleet.pass(1000);
    await fleet.settle('the stop', founder.stop());
  }
  away.start([fleet.running.at(-1)!.address]);
  await t.notThrowsAsync(fleet.until('it is back', () => isUp(fleet, away), 30_000));
});

test.serial(
  'returns: the status counts the files of a dead host as lost, until it is back',
  async (t) => {
    const fleet = await open(t, 3);
    const { jobs } = fleet.leader!.services!;
    const away = fleet.peers.find((peer) => peer !== fleet.leader)!;
    const [path, fileCount] = [`${MOUNT}/set`, 60];
    const paths = Array.from({ length: fileCount }, (_, at) => `${path}/${at}`);
    for (const each of paths) fleet.world.ufs.put(each, Buffer.alloc(8));
    const { jobId } = await fleet.settle('a submit', jobs.submit({ ...JOB_DEFAULTS, path }));
    await fleet.until('the load', () => stateOf(fleet)?.jobs.get(jobId)?.state === 'SUCCEEDED');
    const lostFiles = (await away.catalog.getAll(paths)).filter(Boolean).length;
    const loadsAfter = async (ms: number) => {
      await fleet.pass(ms);
      return fleet.settle('the loads', jobs.loadsOf(path));
    };
    away.powerOff();
    for (let second = 0; second < 50; second++)
      t.not((await loadsAfter(1000))[0]?.pathState, 'whole');
    const reason = `${lostFiles} of its ${fileCount} files are lost`;
    t.like(await loadsAfter(0), [{ pathState: 'short', reason }]);
    away.start([fleet.leader!.address]);
    t.like(await loadsAfter(15_000), [{ pathState: 'whole' }]);
  },
);

const DEATHS = [
  { who: 'a dead member', peerCount: 4 },
  { who: 'a dead voter of three', peerCount: 3 },
  { who: 'a dead voter that the quorum needs back', peerCount: 3, isNeeded: true },
];

for (const { who, peerCount, isNeeded } of DEATHS) {
  test.serial(
    `returns: ${who} holds up no free, and keeps its data but no freed file`,
    async (t) => {
      const fleet = await open(t, peerCount);
      const away = fleet.peers.at(-1)!;
      const { jobs, cluster } = fleet.peers[0]!.services!;
      for (const directory of ['freed', 'kept']) {
        for (let at = 0; at < 3; at++)
          fleet.world.ufs.put(`${MOUNT}/${directory}/${at}`, Buffer.alloc(512, at));
        const spec = { ...JOB_DEFAULTS, path: `${MOUNT}/${directory}`, replicaCount: peerCount };
        await fleet.settle('a submit', jobs.submit(spec));
      }
      await fleet.until('the loads', () =>
        [...cluster.state.current.jobs.values()].every(({ state }) => state === 'SUCCEEDED'),
      );
      away.powerOff();
      await fleet.until('it is down', () => stateOf(fleet)?.members.get(away.id)?.state === 'down');
      const free = (path: string) =>
        cluster.proposer.commit({ kind: 'cache.free', path, evenPinned: false });
      await fleet.settle('a free', free(`${MOUNT}/freed`));
      for (let count = 0; count <= OPEN_FREE_MAX_COUNT; count += 100) {
        await fleet.settle(
          'frees',
          Promise.all(Array.from({ length: 100 }, () => free(`${MOUNT}/other`))),
        );
        await fleet.pass(300);
      }
      const dropped = (): string[] => {
        const { members, dropped: unlisted } = cluster.state.current;
        const listed = [...members.values()].filter(({ isDropped }) => isDropped);
        return [...unlisted, ...listed].map(({ id }) => id);
      };
      t.deepEqual([dropped(), cluster.consensus.status().voters.length], [[away.id], 3]);
      const { segmentCount } = away.cache.usage();
      if (isNeeded) fleet.peers[1]!.powerOff();
      away.start([]);
      await fleet.until('it is back', () => isUp(fleet, away), 30_000);
      await fleet.pass(1000);
      await fleet.until('repair', () => fleet.leader!.services!.isPlacementInOrder());
      for (const { catalog } of fleet.peers) {
        const records = await catalog.scan({ root: MOUNT, limit: 10 });
        t.deepEqual(
          records.map(({ path }) => path),
          [0, 1, 2].map((at) => `${MOUNT}/kept/${at}`),
        );
      }
      t.deepEqual([away.cache.usage().segmentCount, dropped()], [segmentCount, []]);
    },
  );
}
