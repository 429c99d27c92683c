/** Snapshots come back from the store, and other loads do not. It runs among peers with real consensus and repair, on virtual time. */
import test, { type ExecutionContext } from 'ava';
import { checkCluster } from '../../../src/findings/cluster-checks.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import type { FleetPeer } from '../../sim/fleet/fleet-peer.ts';
import { PATHS, ROOT, Story } from '../versions/support/story.ts';

const SEGMENT_BYTES = 1024;
const SNAPSHOT = { snapshot: true, replicaCount: 1, segmentSizeBytes: SEGMENT_BYTES } as const;
const UNTIL_DOWN_MS = 60_000;

/** Every third file has four segments. */
async function loaded(t: ExecutionContext, spec: Partial<JobSpec> = {}) {
  const story = await Story.open(t);
  const { fleet, leader, ufs } = story;
  const { cluster, admin, jobs } = leader.services!;
  for (const [at, path] of PATHS.entries())
    ufs.put(path, Buffer.alloc((at % 3 ? 1 : 4) * SEGMENT_BYTES, at));
  await story.load({ segmentSizeBytes: SEGMENT_BYTES, ...spec });
  const commit = (command: Parameters<typeof cluster.proposer.commitAsLeader>[0]) =>
    fleet.settle('a command', cluster.proposer.commitAsLeader(command));
  const pin = (path: string) => commit({ kind: 'rule.set', path, changes: { pinned: true } });
  await fleet.pass(3000);
  const view = () => fleet.settle('a status', admin.view());
  return {
    story,
    fleet,
    pin,
    states: async () => (await view()).keptPaths?.map(({ pathState }) => pathState),
    faults: async () =>
      checkCluster(await view(), new Map()).filter(
        (it) => it.subject === 'loads' && it.level === 'wrong',
      ),
    loads: () => fleet.settle('the loads', jobs.loadsOf(ROOT)),
    cached: () => segmentsAt(fleet.running),
    lose: async (peer = story.third) => {
      peer.powerOff();
      await fleet.pass(UNTIL_DOWN_MS);
    },
    homedAt: async ({ catalog }: FleetPeer) =>
      (await catalog.getAll(PATHS)).flatMap((it) => it?.path ?? []),
  };
}

async function segmentsAt(peers: readonly FleetPeer[]): Promise<string[]> {
  const all = new Set<string>();
  for (const { cache } of peers)
    for await (const { key } of cache.segments())
      all.add(`${key.path} ${key.version} ${key.index}`);
  return [...all].sort();
}

async function empty({ cache }: FleetPeer): Promise<void> {
  for await (const { key } of cache.segments()) await cache.drop(key);
}

for (const [kind, filters] of [
  ['a snapshot', {}],
  ['a filtered snapshot', { exclude: ['*.txt'] }],
] as const) {
  test(`restoring: ${kind} comes back as it was loaded, for the lost bytes`, async (t) => {
    const { story, fleet, ...scene } = await loaded(t, { ...SNAPSHOT, ...filters });
    const [before, lost] = [await scene.cached(), await segmentsAt([story.third])];
    t.not((await scene.homedAt(story.third)).length, 0);
    const versions = await story.read(story.leader);
    const [survivor] = (await scene.homedAt(story.leader)).filter((it) => PATHS.indexOf(it) % 3);
    for (const path of [survivor!, `${ROOT}/later`])
      story.ufs.put(path, Buffer.from('newer'), story.leader.life!.clock.wallMs());
    const { readCount } = story;
    await scene.lose();
    t.deepEqual([await scene.states(), await scene.cached()], [['whole'], before]);
    t.is(story.readCount - readCount, lost.length);
    const { requestCount } = story;
    await fleet.pass(kind === 'a snapshot' ? 700_000 : 0);
    t.is(story.requestCount, requestCount);
    await story.expect(t, versions);
  });
}

test('restoring: no name is guessed from a store that has changed, and doctor fails', async (t) => {
  const { story, ...scene } = await loaded(t, SNAPSHOT);
  const [before, [changed]] = [await scene.cached(), await scene.homedAt(story.third)];
  story.ufs.put(changed!, Buffer.from('newer'));
  await scene.lose();
  t.deepEqual(await scene.states(), ['short']);
  t.true((await scene.cached()).every((it) => before.includes(it)));
  t.regex((await scene.faults())[0]!.text, /is short: .*the lost files cannot be identified/);
});

test('restoring: a snapshot comes back each time that disks are lost', async (t) => {
  const { story, fleet, ...scene } = await loaded(t, { ...SNAPSHOT, replicaCount: 2 });
  const [before, ids] = [await scene.cached(), fleet.peers.map(({ id }) => id)];
  for (let round = 0; round < 2; round++) {
    for (const peer of fleet.peers) await empty(peer);
    await fleet.settle(
      'the news',
      story.third.services!.cluster.calls.repairDisks.askAll(ids, null),
    );
    await fleet.pass(10_000);
    t.deepEqual([await scene.states(), await scene.cached()], [['whole'], before]);
    t.is(
      fleet.peers.reduce((sum, { cache }) => sum + cache.usage().segmentCount, 0),
      2 * before.length,
    );
  }
});

test('restoring: a pinned path is not fetched again, and is short until its next load', async (t) => {
  const { story, fleet, ...scene } = await loaded(t);
  await scene.pin(ROOT);
  t.like(await scene.loads(), [{ pathState: 'whole' }]);
  const [{ length }, { readCount }] = [await scene.homedAt(story.third), story];
  await scene.lose();
  const [load] = await scene.loads();
  t.like(load, { pathState: 'short', reason: `${length} of its ${PATHS.length} files are lost` });
  t.deepEqual([await scene.states(), story.readCount], [undefined, readCount]);
  await story.load({ segmentSizeBytes: SEGMENT_BYTES });
  await fleet.pass(3000);
  t.like(await scene.loads(), [{ pathState: 'whole' }]);
});

test('restoring: the state of a plain load tells lost copies from lost bytes', async (t) => {
  const { story, fleet, ...scene } = await loaded(t, { replicaCount: 2 });
  await empty(story.third);
  await fleet.pass(5000);
  t.like(await scene.loads(), [{ pathState: 'short', hasAllBytes: true }]);
  for (const peer of fleet.peers) await empty(peer);
  await scene.pin(ROOT);
  await fleet.pass(5000);
  t.like(await scene.loads(), [{ pathState: 'short', hasAllBytes: false }]);
  t.deepEqual(await scene.cached(), []);
});

test('restoring: a load is short once a reader has met a replaced file, until that is loaded', async (t) => {
  const { story, fleet, ...scene } = await loaded(t);
  const readLater = async () => {
    await fleet.pass(61_000);
    await story.read(story.second);
    await fleet.pass(69_000);
  };
  story.ufs.delete(PATHS[0]!);
  await readLater();
  t.like(await scene.loads(), [{ pathState: 'whole' }]);
  story.ufs.put(PATHS[1]!, Buffer.from('newer'));
  await readLater();
  const reason = `the store has replaced files such as ${PATHS[1]}`;
  t.like(await scene.loads(), [{ pathState: 'short', reason }]);
  await story.load({ path: PATHS[1]! });
  await fleet.pass(3000);
  t.like(await scene.loads(), [{ pathState: 'whole' }]);
});

test('restoring: peers repair a plain load of two copies without the store', async (t) => {
  const { story, ...scene } = await loaded(t, { replicaCount: 2 });
  const { readCount } = story;
  await scene.lose();
  t.like(await scene.loads(), [{ pathState: 'whole' }]);
  t.is(story.readCount, readCount);
});
