/** When a peer may serve: real consensus and loads of a read-only store, on virtual time. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import type { RingloadError } from '../../../src/base/errors.ts';
import { snapshotIdOf } from '../../../src/base/model/snapshots/snapshot-path.ts';
import { DEFAULT_TIMERS } from '../../../src/base/short-timers.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import { LEASE_MS } from '../../../src/versions/leases/read-lease.ts';
import { MOUNT } from '../../sim/cluster/sim-ufs.ts';
import { CONFIG, type FleetPeer } from '../../sim/fleet/fleet-peer.ts';
import { Fleet } from '../../sim/fleet/fleet.ts';
import { statAsThread } from '../../sim/cluster/thread-reads.ts';

const ROOT = `${MOUNT}/data`;
const FILE = `${ROOT}/a`;
const SLOW_ELECTIONS = { ...CONFIG, raft: { ...CONFIG.raft, electionTicks: 200 } };

/** Three voters, each with a copy of the file. */
async function open(t: ExecutionContext, config = CONFIG) {
  // Only the log tells a peer of a change.
  const fleet = new Fleet(1, { ...config, ufs: { ...config.ufs, checkIntervalMs: 0 } });
  t.teardown(() => fleet.close());
  const { ufs, time } = fleet.world;
  await fleet.startFormed(3);
  await fleet.until('a leader', () => fleet.peers.every((it) => it.services?.cluster.leader()));
  const leader = fleet.leader!;
  const [peer, third] = fleet.peers.filter((it) => it !== leader) as [FleetPeer, FleetPeer];
  const put = (): string => ufs.put(FILE, Buffer.from(String(time.nowMs))).version;
  const load = async (more: Partial<JobSpec>): Promise<string> => {
    const version = put();
    const { jobs, cluster } = leader.services!;
    const submitted = jobs.submit({ ...JOB_DEFAULTS, path: ROOT, ...more });
    const { jobId } = await fleet.settle('a submit', submitted);
    await fleet.until('a load', () => cluster.state.current.jobs.get(jobId)?.state === 'SUCCEEDED');
    return version;
  };
  /** `got` is the version, or the code of the error. */
  const read = async ({ services }: FleetPeer, path = FILE) => {
    const [fromMs, wasCutOff] = [time.nowMs, services!.order.currency.watch()];
    const end = (got: string) => ({ got, isCutOff: wasCutOff(), ms: time.nowMs - fromMs });
    const found = statAsThread(services!, path).then(
      ({ version }) => end(version),
      (thrown: unknown) => end((thrown as RingloadError).code),
    );
    // Before virtual time moves.
    await nextTurn();
    return fleet.settle('a read', found);
  };
  return {
    fleet,
    ufs,
    leader,
    peer,
    third,
    put,
    load,
    read,
    first: await load({ replicaCount: 3 }),
  };
}

test.serial('currency: only a peer with readers holds a lease, and gets it at once', async (t) => {
  const { fleet, peer, third, read } = await open(t);
  await read(third);
  t.true((await read(peer)).ms < 10);
  await fleet.pass(2 * LEASE_MS);
  t.like(await read(peer), { ms: 0, isCutOff: false });
  await fleet.pass(35_000);
  for (const { services } of fleet.peers) t.true(services!.order.lease.leftMs <= 0);
});

for (const wasCutOff of [false, true]) {
  test.serial(
    `currency: a woken member catches up first (cut off before: ${wasCutOff})`,
    async (t) => {
      const { fleet, peer, load, read, first } = await open(t);
      if (wasCutOff) fleet.isolated = peer.address;
      // The load has left it a lease.
      await fleet.pass(LEASE_MS);
      t.like(await read(peer), { got: first, isCutOff: wasCutOff });
      peer.life!.pause();
      fleet.isolated = undefined;
      const second = await load({ replicaCount: 2 });
      await fleet.pass(LEASE_MS);
      const reading = read(peer);
      peer.life!.resume();
      t.like(await reading, { got: second });
      t.like(await read(peer), { got: second, isCutOff: false });
    },
  );
}

test.serial('currency: a member finds out by itself that it is cut off, and back', async (t) => {
  const { fleet, peer, load, read, first } = await open(t);
  const { currency } = peer.services!.order;
  fleet.isolated = peer.address;
  await fleet.until('it is cut off', () => currency.isCutOff, 6000);
  const second = await load({ replicaCount: 2 });
  t.deepEqual(await read(peer), { got: first, isCutOff: true, ms: 0 });
  fleet.isolated = undefined;
  await fleet.until('it is back', () => !currency.isCutOff, 6000);
  t.like(await read(peer), { got: second, isCutOff: false });
});

test.serial('currency: a leader that is cut off gives itself no lease', async (t) => {
  const { fleet, leader, read } = await open(t, SLOW_ELECTIONS);
  await read(leader);
  fleet.isolated = leader.address;
  await fleet.pass(LEASE_MS);
  t.like(await read(leader), { isCutOff: true });
  t.is(fleet.leader, leader);
});

test.serial('currency: an election holds up no read, and lets no write pass the log', async (t) => {
  const { fleet, leader, peer, put, read, first } = await open(t, SLOW_ELECTIONS);
  const guest = fleet.addGuest();
  await fleet.until('a guest', () => guest.services !== undefined);
  await read(guest);
  leader.powerOff();
  put();
  await fleet.pass(LEASE_MS);
  t.like(await read(guest), { got: first, isCutOff: false });
  const { order, cluster } = peer.services!;
  await fleet.settle('a write', order.writes.add([`${FILE}.new`], 'write'));
  const { ms, ...result } = await read(peer);
  t.deepEqual([result, fleet.leader], [{ got: first, isCutOff: false }, undefined]);
  t.true(ms <= DEFAULT_TIMERS.leaderMs + 10);
  await fleet.until('a leader', () => fleet.leader !== undefined);
  await fleet.pass(2 * LEASE_MS);
  t.true(cluster.changes.doubts({ path: `${FILE}.new` }), 'the write is in the log');
});

test.serial('currency: a member that knows that it is behind fails a read', async (t) => {
  const { fleet, peer, load, read } = await open(t);
  const { consensus } = peer.services!.cluster;
  fleet.isolated = peer.address;
  await load({ replicaCount: 2 });
  consensus.receive = () => undefined;
  fleet.isolated = undefined;
  await fleet.pass(6000);
  t.like(await read(peer), { got: 'no_leader', isCutOff: false });
});

test.serial('currency: a member that restarts without leader and store serves', async (t) => {
  const { fleet, ufs, peer, read, first } = await open(t);
  for (const each of fleet.peers) each.powerOff();
  ufs.isDead = true;
  peer.start([]);
  await fleet.until('a start', () => peer.services !== undefined);
  t.like(await read(peer), { got: first, isCutOff: true });
});

test.serial('currency: a peer that is set to refuse serves only versioned paths', async (t) => {
  const config = { ...CONFIG, peer: { ...CONFIG.peer, whenCutOff: 'refuse' } } as const;
  const { fleet, peer, load, read } = await open(t, config);
  const version = await load({ replicaCount: 3, snapshot: true, keepSnapshots: 2, owner: '' });
  t.like(await read(peer), { got: version });
  const { reader, cluster } = peer.services!;
  const { current } = cluster.state.current.snapshots.get(ROOT)!;
  fleet.isolated = peer.address;
  await fleet.pass(LEASE_MS);
  for (const path of [
    FILE,
    `${MOUNT}/plain`,
    `${ROOT}/.snapshot/${snapshotIdOf(ROOT, 9, 'later')}/a`,
  ])
    t.like(await read(peer, path), { got: 'no_leader' }, path);
  await t.throwsAsync(reader.list({ root: ROOT, limit: 1 }), { code: 'no_leader' });
  const level = { prefix: `${MOUNT}/plain/`, delimiter: '/', limit: 1 };
  await t.throwsAsync(reader.browse(level), { code: 'no_leader' });
  t.like(await read(peer, `${ROOT}/.snapshot/${current}/a`), { got: version });
});
