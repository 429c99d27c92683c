/** Members that run for 30 ms in every 1.5 s, or in shorter turns. All times are virtual. */
import test from 'ava';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../src/load/job/spec/spec.ts';
import { SEED } from '../../support/seed.ts';
import { SEGMENT_BYTES } from '../cluster/sim-config.ts';
import type { SimPeer } from '../cluster/sim-peer.ts';
import { MOUNT, type Version } from '../cluster/sim-ufs.ts';
import { LoadScene } from './load-scene.ts';
import { readAsThread } from '../cluster/thread-reads.ts';

const STALL_MS = 1500;

class SlowScene extends LoadScene {
  get slowIds(): string[] {
    return [...this.world.history.state.members.values()].flatMap(({ id, slow }) =>
      slow ? id : [],
    );
  }

  get followers(): SimPeer[] {
    return this.peers.filter((peer) => peer !== this.leader());
  }

  /** @returns a function that ends it */
  starve({ running }: SimPeer, stallMs = STALL_MS): () => void {
    const { time } = this.world;
    let isOver = false;
    const turn = (): void => {
      if (isOver) return;
      running!.life.pause();
      time.after(stallMs, () => running!.life.resume());
      time.after(stallMs + 30, turn);
    };
    turn();
    return () => void (isOver = true);
  }

  store(directory: string): Version[] {
    return Array.from({ length: 12 }, (_, number) =>
      this.world.ufs.put(
        `${MOUNT}/${directory}/f${number}`,
        new Uint8Array(2 * SEGMENT_BYTES).fill(this.chance.whole(1, 255)),
      ),
    );
  }

  async timed(work: () => Promise<unknown>): Promise<number> {
    const { time } = this.world;
    const fromMs = time.nowMs;
    return this.finish(
      work().then(() => time.nowMs - fromMs),
      'the work',
    );
  }

  async loadMs(directory: string, fields: Partial<JobSpec>): Promise<number> {
    const { time, history } = this.world;
    const fromMs = time.nowMs;
    const spec = {
      ...JOB_DEFAULTS,
      path: `${MOUNT}/${directory}`,
      segmentSizeBytes: SEGMENT_BYTES,
      ...fields,
    };
    const { jobId } = await this.finish(this.leader()!.services!.jobs.submit(spec), 'a submit');
    const state = () => history.state.jobs.get(jobId)!.state;
    await this.until(() => !isActiveState(state()), 300_000, 'the load has ended');
    this.expect(state() === 'SUCCEEDED', `the load is ${state()}`);
    return time.nowMs - fromMs;
  }

  readMs({ services }: SimPeer, files: readonly Version[]): Promise<number> {
    return this.timed(async () => {
      for (const { path, bytes } of files) {
        const chunks: Uint8Array[] = [];
        for await (const chunk of (await readAsThread(services!, path)).body)
          chunks.push(chunk.slice());
        this.expect(Buffer.concat(chunks).equals(bytes), `other bytes of ${path}`);
      }
    });
  }

  [Symbol.dispose](): void {
    for (const peer of [...this.peers, ...this.guests]) peer.running?.life.end();
  }
}

async function formed(peerCount: number): Promise<SlowScene> {
  const scene = new SlowScene(SEED);
  await scene.form(peerCount);
  return scene;
}

test.serial('slow members: readers go round one, but get what only it holds', async (t) => {
  using scene = await formed(3);
  const [two, one, unloaded] = [scene.store('two'), scene.store('one'), scene.store('none')];
  await scene.loadMs('two', { replicaCount: 2 });
  await scene.loadMs('one', { replicaCount: 1 });
  const guest = scene.addGuest();
  await scene.advance(3000);
  const follower = guest.services!.cluster.guests.follower!;
  const slow = scene.peers.find(({ id }) => id === follower.host)!;
  const reader = scene.followers.find((peer) => peer !== slow)!;
  const files = reader.services!.reader;
  const recover = scene.starve(slow);
  await scene.advance(10_000);
  t.deepEqual(scene.slowIds, [slow.id]);

  t.assert((await scene.readMs(reader, two)) < STALL_MS);
  t.not(follower.host, slow.id);
  t.assert((await scene.readMs(guest, two)) < STALL_MS);
  scene.store('later');
  t.assert(
    (await scene.loadMs('later', {
      replicaCount: 2,
      snapshot: true,
      keepSnapshots: 1,
      owner: '',
    })) < STALL_MS,
  );
  const namesMs = await scene.timed(async () => {
    for (let count = 0; count < 3; count++) {
      t.is((await files.list({ root: `${MOUNT}/two`, limit: 100 })).files.length, two.length);
      await t.throwsAsync(files.stat(`${MOUNT}/two/missing${count}`), { code: 'ufs_not_found' });
    }
  });
  t.assert(namesMs < STALL_MS);
  await scene.readMs(reader, unloaded.slice(0, 1));
  t.assert((await scene.readMs(reader, unloaded.slice(1, 6))) < STALL_MS);

  scene.store('one');
  t.assert((await scene.readMs(reader, one)) > STALL_MS);
  await scene.readMs(guest, one);
  const page = await scene.finish(files.list({ root: `${MOUNT}/one`, limit: 100 }), 'a listing');
  t.is(page.files.length, one.length);

  recover();
  await scene.advance(15_000);
  t.deepEqual(scene.slowIds, []);
});

test.serial(
  'slow members: a load takes no longer than beside a dead one, unless it needs it',
  async (t) => {
    using scene = await formed(3);
    const [slow, reader] = scene.followers as [SimPeer, SimPeer];
    scene.store('two');
    await scene.loadMs('two', { replicaCount: 2 });
    scene.starve(slow);
    await scene.advance(10_000);
    const [two, one] = [scene.store('two'), scene.store('one')];
    const slowMs = await scene.loadMs('two', { replicaCount: 2 });
    await scene.readMs(slow, two.slice(0, 3));
    const writesMs = await scene.timed(async () => {
      for (const name of ['a', 'b', 'c'])
        await reader.services!.order.writes.add([`${MOUNT}/${name}`], 'write');
    });
    t.assert(writesMs < STALL_MS, 'its reads have got it no lease that writes would wait for');
    await scene.loadMs('one', { replicaCount: 1 });
    scene.store('all');
    await scene.loadMs('all', { replicaCount: 3 });
    t.assert(
      (await scene.readMs(reader, one)) < STALL_MS,
      'repair has left the only copies where they are',
    );

    slow.crash(false);
    await scene.advance(10_000);
    scene.store('two');
    const deadMs = await scene.loadMs('two', { replicaCount: 2 });

    t.assert(slowMs <= 1.5 * deadMs, `${slowMs} ms against ${deadMs} ms`);
  },
);

for (const [peerCount, withinMs] of [
  [3, 10_000],
  [2, 20_000],
] as const) {
  test.serial(`slow members: the leader of ${peerCount} hands over`, async (t) => {
    using scene = await formed(peerCount);
    const leader = scene.leader()!;
    // Too short for an election.
    scene.starve(leader, 700);
    await scene.advance(withinMs);
    t.deepEqual(scene.slowIds, [leader.id]);
    t.not(scene.leader()!.id, leader.id);
  });
}

test.serial('slow members: nobody is left out when all are slow, or for one pause', async (t) => {
  using scene = await formed(3);
  const leader = scene.leader()!;
  const seen: string[] = [];
  leader.services!.cluster.state.onChange(() => seen.push(...scene.slowIds));
  scene.starve(scene.followers[0]!, 8000)();
  await scene.advance(15_000);
  for (const peer of scene.peers) {
    scene.starve(peer, 700);
    await scene.advance(200);
  }
  await scene.advance(30_000);
  t.deepEqual([...seen, ...scene.slowIds], []);
  t.is(scene.leader()?.id, leader.id);
});

test.serial(
  'hung members: lookups and copies leave one, unless only it has the file',
  async (t) => {
    using scene = await formed(3);
    const [two, one] = [scene.store('two'), scene.store('one')];
    await scene.loadMs('two', { replicaCount: 2 });
    await scene.loadMs('one', { replicaCount: 1 });
    const { cache } = scene.leader()!.services!;
    await scene.finish(cache.setRule(`${MOUNT}/one`, { freshness: 'immutable' }), 'a rule');
    const guest = scene.addGuest();
    await scene.advance(3000);
    const { host } = guest.services!.cluster.guests.follower!;
    const { life } = scene.followers.find(({ id }) => id !== host)!.running!;
    const [atGuest, atMember] = [guest.services!.reader, scene.leader()!.services!.reader];
    const read = async ({ path, bytes }: Version): Promise<void> => {
      const chunks: Uint8Array[] = [];
      for await (const chunk of (await readAsThread(guest.services!, path)).body)
        chunks.push(chunk.slice());
      t.true(Buffer.concat(chunks).equals(bytes));
    };
    // Of these the guest lacks only the bytes.
    await scene.timed(() => Promise.all(two.slice(6).map(({ path }) => atGuest.stat(path))));
    // A reader that did without the member would get these versions.
    scene.store('one');
    life.pause();
    // It is suspect 3 s after its last ping, which can be 0.5 s old.
    scene.world.time.after(2400, () => life.resume());
    const sole = Promise.all(one.map(read));
    const ms = await scene.timed(() =>
      Promise.all(two.flatMap((file) => [read(file), atMember.stat(file.path)])),
    );
    t.true(ms >= 300 && ms < 500, `${ms} ms`);
    await scene.finish(sole, 'reads of the only copy');
  },
);
