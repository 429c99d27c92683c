/** The order of changes among three peers with real consensus, loads and repair, on virtual time. */
import test, { type ExecutionContext } from 'ava';
import type { RingloadError } from '../../../../src/base/errors.ts';
import { DEFAULT_TIMERS } from '../../../../src/base/short-timers.ts';
import { LEASE_MS } from '../../../../src/versions/leases/read-lease.ts';
import { RECENT_MAX_COUNT } from '../../../../src/cluster/state/apply/apply-change.ts';
import { JOB_DEFAULTS } from '../../../../src/load/job/spec/spec.ts';
import { MOUNT } from '../../../sim/cluster/sim-ufs.ts';
import { CONFIG, type FleetPeer } from '../../../sim/fleet/fleet-peer.ts';
import { Fleet } from '../../../sim/fleet/fleet.ts';
import { statAsThread } from '../../../sim/cluster/thread-reads.ts';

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
  static async open(t: ExecutionContext, takesWrites = true, peerCount = 3): Promise<Story> {
    const story = new Story();
    const { fleet, ufs } = story;
    t.teardown(() => fleet.close());
    ufs.takesWrites = takesWrites;
    await fleet.startFormed(peerCount);
    await fleet.until('a leader', () => fleet.peers.every((p) => p.services?.cluster.leader()));
    story.leader = fleet.leader!;
    const followers = fleet.peers.filter((peer) => peer !== story.leader);
    [story.writer, story.other] = followers as [FleetPeer, FleetPeer];
    for (const path of [A, B, C]) story.put(path);
    await story.load(peerCount);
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
    const writing = this.writer
      .services!.order.writes.begin(paths, 'write')
      .then(async (notice) => {
        change();
        await notice.end(true);
        return time.nowMs - fromMs;
      });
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
    const isCurrent = ({ services }: FleetPeer) => services!.order.lease.leftMs > 0;
    return this.fleet.until('leases', () => this.fleet.running.every(isCurrent));
  }

  cutOff(peer: FleetPeer): void {
    this.fleet.isolated = peer.address;
  }
}

const countOf = ({ services }: FleetPeer, name: string) => services!.counts.get(name) ?? 0;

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
    await (await order.writes.begin([`${ROOT}/${at}`], 'write')).end(true);
  });
  await story.fleet.settle('writes', Promise.all(writes));
  await story.fleet.pass(100);
  t.is(cluster.changes.log.last - last, 100);
  t.true(cluster.changes.log.revision - revision <= 4);
});

for (const role of ['other', 'leader'] as const) {
  test.serial(
    `order: a peer (${role}) that is cut off delays writes once, and asks the store`,
    async (t) => {
      const story = await Story.open(t);
      await story.replace(C);
      await story.fleet.pass(2 * LEASE_MS);
      story.cutOff(story[role]);
      const firstMs = await story.replace(A);
      t.true(story[role].services!.order.lease.leftMs <= 0);
      t.true(firstMs <= 5000, `${firstMs} ms`);
      t.true((await story.replace(B)) < 100);
      await story.expectTruth(t, A, B);
      t.is(countOf(story[role], 'reads_without_lease_total store') > 0, true);
      t.is(countOf(story.writer, 'writes_unordered_total'), 0);
    },
  );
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
  await story.expectTruth(t, A);
});

test.serial('order: a silent store delays a cut-off peer once', async (t) => {
  const story = await Story.open(t);
  const { other, fleet, ufs } = story;
  const loaded = story.truth(A);
  story.cutOff(other);
  await fleet.pass(LEASE_MS);
  ufs.weather.latencyMaxMs = 1e9;
  story.put(A);
  t.is(await story.read(other, A), loaded);
  const fromMs = fleet.world.time.nowMs;
  t.is(await story.read(other, B), story.truth(B));
  t.true(fleet.world.time.nowMs - fromMs <= 100);
  t.is(countOf(other, 'reads_without_lease_total cache'), 2);
  ufs.weather = ufs.fairWeather();
  story.put(B);
  await fleet.pass(2 * DEFAULT_TIMERS.probeMs);
  t.is(await story.read(other, B), story.truth(B));
});

test.serial('order: a writer dies after the store has changed', async (t) => {
  const story = await Story.open(t);
  const { writer, leader, fleet } = story;
  await fleet.settle('an intent', writer.services!.order.writes.begin([A], 'write'));
  story.put(A);
  writer.powerOff();
  await story.expectTruth(t, A);
  await fleet.until('the intent to be closed', () => !leader.services!.cluster.changes.isOpen(A));
  await story.expectTruth(t, A);
  await story.start(writer);
  await story.untilCurrent();
  await story.expectTruth(t, A);
});

test.serial(
  'order: a write without a quorum outlives its writer, and is ordered later',
  async (t) => {
    const story = await Story.open(t);
    const { writer, fleet } = story;
    story.cutOff(writer);
    await story.replace(A);
    t.true((await story.write([B], () => story.ufs.delete(B))) < 3500, 'it waits for no leader');
    t.is(countOf(writer, 'writes_unordered_total'), 2);
    t.is(await story.read(writer, A), story.truth(A));
    writer.powerOff();
    fleet.isolated = undefined;
    await story.start(writer);
    await fleet.until('an empty journal', () => writer.files.changes.journal.stored.length === 0);
    await story.expectTruth(t, A, B);
  },
);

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
    const story = await Story.open(t, false);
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

test.serial('order: a write waits for one entry of the log', async (t) => {
  const story = await Story.open(t);
  await story.replace(C);
  await story.fleet.pass(2 * LEASE_MS);
  const { order, cluster } = story.writer.services!;
  const { revision } = cluster.changes.log;
  const notice = await story.fleet.settle('an intent', order.writes.begin([A], 'write'));
  story.put(A);
  t.true(await notice.end(true));
  t.is(cluster.changes.log.revision, revision + 1);
  await story.expectTruth(t, A);
});

test.serial('order: a load that follows a write at once is not overtaken by it', async (t) => {
  const story = await Story.open(t);
  const { fleet, writer, leader } = story;
  await story.replace(C);
  await fleet.pass(2 * LEASE_MS);
  const { jobs, cluster } = leader.services!;
  const spec = { ...JOB_DEFAULTS, path: ROOT, replicaCount: 3 };
  const notice = await fleet.settle('an intent', writer.services!.order.writes.begin([A], 'write'));
  story.put(A);
  await notice.end(true);
  let wasOpen: boolean | undefined;
  cluster.state.onCommand(({ kind }) => {
    if (kind === 'job.submit') wasOpen = cluster.changes.isOpen(A);
  });
  story.ufs.weather.latencyMaxMs = 0;
  await fleet.settle('a submit', jobs.submit(spec));
  t.is(wasOpen, false);
});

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

test.serial('order: a mount that has stopped taking writes needs no leader', async (t) => {
  const story = await Story.open(t);
  const { fleet, other } = story;
  await story.replace(C);
  await fleet.setWrites(false);
  await fleet.pass(1000);
  await story.read(other, A);
  story.cutOff(other);
  await fleet.pass(2 * LEASE_MS);
  const loaded = story.truth(A);
  story.put(A);
  t.is(await story.read(other, A), loaded);
});

/** Of five peers only the writer and the other one run. */
async function withoutQuorum(t: ExecutionContext): Promise<[Story, FleetPeer[]]> {
  const story = await Story.open(t, true, 5);
  const off = story.fleet.peers.filter((peer) => peer !== story.writer && peer !== story.other);
  for (const peer of off) peer.powerOff();
  return [story, off];
}

test.serial(
  'order: a peer in reach keeps a write without a quorum across its restart',
  async (t) => {
    const [story] = await withoutQuorum(t);
    const { other, writer, fleet, ufs } = story;
    await story.replace(A);
    const refused = writer.services!.order.writes.begin([B], 'write').then((it) => it.end(false));
    t.false(await fleet.settle('a refused write', refused));
    ufs.weather.unavailable = 1;
    t.is(await story.read(other, B), story.truth(B));
    other.powerOff();
    await story.start(other);
    t.is(await story.read(other, A), 'ufs_unavailable');
    t.is(await story.read(other, C), story.truth(C));
  },
);

test.serial(
  'order: a peer in reach orders the writes of a writer that never returns',
  async (t) => {
    const [story, off] = await withoutQuorum(t);
    const { other, writer, fleet } = story;
    await story.replace(A);
    await fleet.settle('a start', writer.services!.order.writes.begin([B], 'write'));
    story.put(B);
    writer.powerOff();
    for (const peer of off) await story.start(peer);
    await fleet.until('an empty journal', () => other.files.changes.journal.stored.length === 0);
    await story.untilCurrent();
    await story.expectTruth(t, A, B);
  },
);

test.serial('order: what a writer orders itself, the peers in reach do not repeat', async (t) => {
  const [story, off] = await withoutQuorum(t);
  const { other, writer, fleet } = story;
  for (let count = 0; count < 3; count++) await story.replace(A);
  await story.replace(B);
  other.powerOff();
  for (const peer of off) await story.start(peer);
  await fleet.until('an empty journal', () => writer.files.changes.journal.stored.length === 0);
  const { changes } = writer.services!.cluster;
  const { last } = changes.log;
  await story.start(other);
  await fleet.until('an empty journal', () => other.files.changes.journal.stored.length === 0);
  await fleet.pass(10_000);
  t.is(changes.log.last, last);
  await story.expectTruth(t, A, B);
});

test.serial('order: a late offer of repair brings no removed file back', async (t) => {
  const story = await Story.open(t, false);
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
    const story = await Story.open(t, false);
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
