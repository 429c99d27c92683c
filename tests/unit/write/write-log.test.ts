/**
 * The order of changes among three peers with real consensus, loads and repair, on virtual time. The store is not
 * live, so only the log tells readers of a write.
 */
import test, { type ExecutionContext } from 'ava';
import type { RingloadError } from '../../../src/base/errors.ts';
import { peerId } from '../../../src/base/ids.ts';
import { WAITING_MAX_COUNT } from '../../../src/write/write-log.ts';
import { LEASE_MS } from '../../../src/versions/leases/read-lease.ts';
import { RECENT_MAX_COUNT } from '../../../src/cluster/state/apply/apply-change.ts';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import { MOUNT } from '../../sim/cluster/sim-ufs.ts';
import { CONFIG, type FleetPeer } from '../../sim/fleet/fleet-peer.ts';
import { Fleet } from '../../sim/fleet/fleet.ts';
import { statAsThread } from '../../sim/cluster/thread-reads.ts';

const ROOT = `${MOUNT}/data`;
const [A, B, C] = [`${ROOT}/a`, `${ROOT}/b`, `${ROOT}/c`];
const MISSING = 'ufs_not_found';

class Story {
  readonly fleet = new Fleet(1);
  readonly ufs = this.fleet.world.ufs;
  leader!: FleetPeer;
  writer!: FleetPeer;
  other!: FleetPeer;
  #count = 0;

  /** All peers hold A, B and C. */
  static async open(t: ExecutionContext): Promise<Story> {
    const story = new Story();
    const { fleet } = story;
    t.teardown(() => fleet.close());
    await fleet.startFormed(3);
    await fleet.until('a leader', () => fleet.peers.every((p) => p.services?.cluster.leader()));
    story.leader = fleet.leader!;
    const followers = fleet.peers.filter((peer) => peer !== story.leader);
    [story.writer, story.other] = followers as [FleetPeer, FleetPeer];
    for (const path of [A, B, C]) story.put(path);
    await story.load();
    return story;
  }

  put(path: string): string {
    return this.ufs.put(path, Buffer.from(`content ${++this.#count}`)).version;
  }

  async load(replicaCount = 3): Promise<void> {
    const { jobs, cluster } = this.writer.services!;
    const spec = { ...JOB_DEFAULTS, path: ROOT, replicaCount };
    const { jobId } = await this.fleet.settle('a submit', jobs.submit(spec));
    const isDone = () => cluster.state.current.jobs.get(jobId)?.state === 'SUCCEEDED';
    await this.fleet.until('the load', isDone);
  }

  /** @returns the virtual time that it took */
  async write(paths: readonly string[], change: () => unknown): Promise<number> {
    const { time } = this.fleet.world;
    const fromMs = time.nowMs;
    change();
    const writing = this.writer
      .services!.order.writes.add(paths, 'write')
      .then(() => time.nowMs - fromMs);
    return this.fleet.settle('a write', writing);
  }

  replace(path: string): Promise<number> {
    return this.write([path], () => this.put(path));
  }

  /** The version, or the code of the error. */
  read({ services }: FleetPeer, path: string): Promise<string> {
    const found = statAsThread(services!, path).then(
      ({ version }) => version,
      (thrown: unknown) => (thrown as RingloadError).code,
    );
    return this.fleet.settle('a read', found);
  }

  truth(path: string): string {
    return this.ufs.current(path)?.version ?? MISSING;
  }

  async expectTruth(t: ExecutionContext, ...paths: string[]): Promise<void> {
    for (const peer of this.fleet.running) {
      for (const path of paths) t.is(await this.read(peer, path), this.truth(path), peer.address);
    }
  }

  async start(peer: FleetPeer): Promise<void> {
    peer.start([]);
    await this.fleet.until('a start', () => peer.services !== undefined);
  }

  /** Pushes the writes out of the log, so that an absent member needs a snapshot. */
  async compactLog(): Promise<void> {
    const { proposer } = this.leader.services!.cluster;
    const filler = { kind: 'job.prune', jobIds: [] } as const;
    const count = CONFIG.raft.snapshotEveryEntries;
    const commits = Array.from({ length: count }, () => proposer.commitAsLeader(filler));
    await this.fleet.settle('entries', Promise.all(commits));
  }

  untilCurrent(): Promise<void> {
    return this.fleet.takeLeases();
  }

  cutOff(peer: FleetPeer): void {
    this.fleet.isolated = peer.address;
  }
}

test.serial(
  'order: a current peer does not ask the store, and a write touches one file',
  async (t) => {
    const story = await Story.open(t);
    const loaded = story.truth(B);
    story.put(B);
    await story.replace(A);
    await story.write([C], () => story.ufs.delete(C));
    await story.expectTruth(t, A, C);
    await story.fleet.pass(10_000);
    for (const peer of story.fleet.peers) {
      t.is(await story.read(peer, B), loaded);
      t.is(await peer.catalog.count(), 1);
    }
  },
);

test.serial('order: many writes share few entries of the log', async (t) => {
  const story = await Story.open(t);
  const { order, cluster } = story.writer.services!;
  const { last, revision } = cluster.changes.log;
  const writes = Array.from({ length: 100 }, async (_, at) => {
    await order.writes.add([`${ROOT}/${at}`], 'write');
  });
  await story.fleet.settle('writes', Promise.all(writes));
  await story.fleet.pass(100);
  t.is(cluster.changes.log.last - last, 100);
  t.true(cluster.changes.log.revision - revision <= 2);
});

for (const role of ['other', 'leader'] as const) {
  test.serial(`order: a peer (${role}) that is cut off delays writes once`, async (t) => {
    const story = await Story.open(t);
    await story.replace(C);
    await story.fleet.pass(2 * LEASE_MS);
    story.cutOff(story[role]);
    const firstMs = await story.replace(A);
    t.true(story[role].services!.order.lease.leftMs <= 0);
    t.true(firstMs <= 5000, `${firstMs} ms`);
    t.true((await story.replace(B)) < 100);
    story.fleet.isolated = undefined;
    await story.untilCurrent();
    await story.expectTruth(t, A, B);
  });
}

test.serial('order: a new leader waits for the leases that the last one has granted', async (t) => {
  const story = await Story.open(t);
  await story.replace(C);
  await story.fleet.pass(2 * LEASE_MS);
  story.cutOff(story.other);
  const { raftId } = story.writer.services!.cluster.membership;
  const { consensus } = story.leader.services!.cluster;
  await story.fleet.settle('a transfer', consensus.transferLeadership(raftId, 1000));
  t.true(story.other.services!.order.lease.leftMs > 0);
  await story.replace(A);
  t.true(story.other.services!.order.lease.leftMs <= 0);
});

test.serial(
  'order: writes at a cut-off peer wait for no leader, and are ordered later',
  async (t) => {
    const story = await Story.open(t);
    const { writer, leader, fleet } = story;
    story.cutOff(writer);
    await story.replace(A);
    t.true((await story.write([B], () => story.ufs.delete(B))) < 100);
    const { changes } = leader.services!.cluster;
    t.false(changes.doubts({ path: A }));
    fleet.isolated = undefined;
    await fleet.until('the writes', () => changes.doubts({ path: B }));
    await story.untilCurrent();
    await story.expectTruth(t, A, B);
  },
);

test.serial('order: a mark of the store stands for the writes that find no room', async (t) => {
  const story = await Story.open(t);
  const { writer, leader, fleet } = story;
  const { queue } = writer.services!.order;
  story.cutOff(writer);
  await story.write(
    Array.from({ length: WAITING_MAX_COUNT }, (_, at) => `${MOUNT}/out/${at}`),
    () => undefined,
  );
  await story.replace(A);
  t.is(queue.count, WAITING_MAX_COUNT);
  fleet.isolated = undefined;
  await fleet.until('the mark', () => leader.services!.cluster.changes.doubts({ path: A }));
  await story.untilCurrent();
  await story.expectTruth(t, A);
});

test.serial('order: a record that comes after the write of its file does not count', async (t) => {
  const story = await Story.open(t);
  const { other, fleet } = story;
  const [old] = await other.catalog.getAll([A]);
  await story.replace(A);
  await fleet.pass(1000);
  story.ufs.weather.unavailable = 1;
  await other.services!.order.catalog.putAll([old!]);
  other.powerOff();
  await story.start(other);
  await story.untilCurrent();
  for (const peer of fleet.peers) t.is(await story.read(peer, A), 'ufs_unavailable');
  story.ufs.weather.unavailable = 0;
  await story.expectTruth(t, A);
  await fleet.pass(5000);
  t.is(await other.catalog.get(A), undefined);
});

test.serial(
  'order: a member that has missed more than the state keeps loses only what has changed',
  async (t) => {
    const story = await Story.open(t);
    const { other, fleet, ufs } = story;
    other.powerOff();
    await story.write([A, B], () => {
      story.put(A);
      ufs.delete(B);
    });
    const flood = Array.from({ length: 2 * RECENT_MAX_COUNT }, (_, at) => `${ROOT}/flood-${at}`);
    await story.write(flood, () => undefined);
    await fleet.pass(1000);
    t.false(story.leader.services!.cluster.changes.isOvertaken({ path: A }), 'its path is folded');
    ufs.weather.unavailable = 1;
    t.is(await story.read(story.leader, C), story.truth(C), 'the others doubt nothing');
    await story.compactLog();
    await story.start(other);
    await story.untilCurrent();
    t.like(await other.catalog.get(A), { isDoubted: true });
    t.like(await other.catalog.get(C), { path: C, isDoubted: undefined }, 'its peers confirm it');
    t.is(await story.read(other, A), 'ufs_unavailable');
    ufs.weather.unavailable = 0;
    await story.expectTruth(t, A, B, C);
    await fleet.pass(5000);
    const kept = await other.catalog.scan({ root: ROOT, limit: 10 });
    t.deepEqual(
      kept.map(({ path, isDoubted }) => [path, isDoubted]),
      [[C, undefined]],
    );
  },
);

test.serial(
  'order: a removal by a load reaches a member that was away, without the store',
  async (t) => {
    const story = await Story.open(t);
    const { other, fleet, ufs } = story;
    other.powerOff();
    ufs.delete(A);
    await story.load(2);
    ufs.weather.unavailable = 1;
    await story.start(other);
    await fleet.pass(5000);
    t.is(await other.catalog.get(A), undefined);
    // A peer keeps a lease for half a minute after it has stored records, for the readers that may follow.
    await fleet.pass(35_000);
    for (const { services } of fleet.peers) t.true(services!.order.lease.leftMs < 0, 'no lease');
  },
);

test.serial(
  'order: a write is one entry of the log, which all current peers have applied',
  async (t) => {
    const story = await Story.open(t);
    await story.untilCurrent();
    const logs = () => story.fleet.peers.map(({ services }) => services!.cluster.changes.log);
    const { revision } = story.leader.services!.cluster.changes.log;
    const { writes } = story.writer.services!.order;
    const after = await story.fleet.settle('a write', writes.add([A], 'write').then(logs));
    for (const log of after) t.is(log.revision, revision + 1);
  },
);

test.serial(
  'order: a peer without a lease learns of an open rename before it writes',
  async (t) => {
    const story = await Story.open(t);
    const { fleet, leader, writer } = story;
    await fleet.until('no lease', () => writer.services!.order.lease.leftMs <= 0);
    story.cutOff(writer);
    const runner = { peer: peerId('gone'), generation: 1 };
    const rename = { id: 'id', source: `${MOUNT}/tmp`, target: ROOT, runner, after: 0 };
    const { proposer } = leader.services!.cluster;
    await fleet.settle('a rename', proposer.commit({ kind: 'rename.begin', ...rename }));
    await fleet.settle('its barrier', leader.services!.order.queue.untilApplied());
    fleet.isolated = undefined;
    const begun = writer.services!.renames.notices.begin([A], undefined);
    await t.throwsAsync(fleet.settle('a write', begun), { code: 'overloaded' });
  },
);

test.serial('order: a planned change of leader keeps the leases alive', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader, writer } = story;
  await story.untilCurrent();
  await fleet.pass(400);
  const { raftId } = writer.services!.cluster.membership;
  void leader.services!.cluster.consensus.transferLeadership(raftId, 1000);
  for (let ms = 0; ms < 2 * LEASE_MS; ms += 50) {
    await fleet.pass(50);
    for (const { services } of fleet.peers) t.true(services!.order.lease.leftMs > 0);
  }
  t.is(fleet.leader, writer);
});

test.serial('order: a late offer of repair brings no removed file back', async (t) => {
  const story = await Story.open(t);
  const { other, leader, fleet } = story;
  const [old] = await other.catalog.getAll([A]);
  story.ufs.delete(A);
  await story.load();
  const offer = leader.services!.cluster.calls.repairHandOver.ask(other.id, [old!]);
  await fleet.settle('an offer', offer);
  t.is(await other.catalog.get(A), undefined);
});

test.serial(
  'order: a member that alone has a deleted file removes it when it is back',
  async (t) => {
    const story = await Story.open(t);
    const { other, leader, writer, fleet } = story;
    other.powerOff();
    for (const { catalog } of [leader, writer]) await catalog.delete(A);
    story.ufs.delete(A);
    await story.load(2);
    const { changes } = writer.services!.cluster;
    t.deepEqual(changes.loadMarks.marks[0]?.waitsFor, [other.id]);
    await story.start(other);
    await fleet.until('the removal', () => changes.loadMarks.marks.length === 0);
    for (const { catalog } of fleet.peers) t.is(await catalog.get(A), undefined);
  },
);
