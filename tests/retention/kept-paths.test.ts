/** Kept paths come back from the store, among peers with real consensus and repair, on virtual time. */
import test, { type ExecutionContext } from 'ava';
import { RECENT_MAX_COUNT } from '../../src/cluster/state/apply/apply-change.ts';
import { checkCluster } from '../../src/findings/cluster-checks.ts';
import type { JobSpec } from '../../src/load/job/spec/spec.ts';
import type { FleetPeer } from '../sim/fleet/fleet-peer.ts';
import { PATHS, ROOT, Story } from '../versions/support/story.ts';

const SEGMENT_BYTES = 1024;
const UNTIL_DOWN_MS = 60_000;

/** Every third file has four segments. */
async function kept(
  t: ExecutionContext,
  spec: Partial<JobSpec> = {},
  pinned: string | null = ROOT,
) {
  const story = await Story.open(t);
  const { fleet, leader, ufs } = story;
  const { cluster, admin, jobs } = leader.services!;
  for (const [at, path] of PATHS.entries())
    ufs.put(path, Buffer.alloc((at % 3 ? 1 : 4) * SEGMENT_BYTES, at));
  await story.load({ segmentSizeBytes: SEGMENT_BYTES, ...spec });
  const commit = (command: Parameters<typeof cluster.proposer.commitAsLeader>[0]) =>
    fleet.settle('a command', cluster.proposer.commitAsLeader(command));
  const pin = (path: string) => commit({ kind: 'rule.set', path, changes: { pinned: true } });
  if (pinned) await pin(pinned);
  await fleet.pass(3000);
  const view = () => fleet.settle('a status', admin.view());
  return {
    story,
    fleet,
    commit,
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

for (const [kind, spec, pinned] of [
  ['a pinned path', {}, ROOT],
  ['a filtered load', { exclude: ['*.txt'] }, ROOT],
  ['a load of metadata', { metadataOnly: true }, ROOT],
  ['a snapshot', { snapshot: true }, null],
] as const) {
  test(`kept paths: ${kind} comes back as it was loaded, for the lost bytes`, async (t) => {
    const { story, fleet, ...scene } = await kept(t, spec, pinned);
    const [before, lost] = [await scene.cached(), await segmentsAt([story.third])];
    t.not((await scene.homedAt(story.third)).length, 0);
    const { stored } = story;
    const [survivor] = (await scene.homedAt(story.leader)).filter((it) => PATHS.indexOf(it) % 3);
    for (const path of [survivor!, `${ROOT}/later`]) story.ufs.put(path, Buffer.from('newer'));
    const { readCount } = story;
    await scene.lose();
    t.deepEqual([await scene.states(), await scene.cached()], [['whole'], before]);
    t.is(story.readCount - readCount, lost.length);
    const { requestCount } = story;
    await fleet.pass(kind === 'a pinned path' ? 700_000 : 0);
    t.is(story.requestCount, requestCount);
    await story.expect(t, stored);
  });
}

test('kept paths: a listing gives the names that no witness has, unless the store has changed', async (t) => {
  for (const isChanged of [false, true]) {
    const { story, fleet, ...scene } = await kept(t);
    const [before, left] = [await scene.cached(), await scene.homedAt(story.third)];
    for (const { catalog } of fleet.peers)
      await catalog.deleteAll(PATHS.map((path) => `$/${path}`));
    story.ufs.put(
      isChanged ? left[0]! : `${ROOT}/later`,
      Buffer.from('newer'),
      story.leader.life!.clock.wallMs(),
    );
    await scene.lose();
    const isBack = (segment: string) => !isChanged || !left.includes(segment.split(' ')[0]!);
    t.deepEqual(await scene.states(), [isChanged ? 'short' : 'whole']);
    t.deepEqual((await scene.cached()).filter(isBack), before.filter(isBack));
    t.true((await scene.cached()).every((it) => before.includes(it)));
  }
});

test('kept paths: a version that is gone fails doctor until the next load, and the rest comes back', async (t) => {
  const { story, fleet, ...scene } = await kept(t);
  const before = await scene.cached();
  const [changed] = (await scene.homedAt(story.third)).filter((it) => PATHS.indexOf(it) % 3);
  story.ufs.put(changed!, Buffer.from('newer'));
  await scene.lose();
  t.deepEqual(
    await scene.cached(),
    before.filter((it) => !it.startsWith(`${changed} `)),
  );
  t.regex((await scene.faults())[0]!.text, new RegExp(`is short: .*loaded version of ${changed}`));
  await story.read(story.leader);
  await story.load({ segmentSizeBytes: SEGMENT_BYTES });
  await fleet.pass(1000);
  t.deepEqual([await scene.states(), await scene.faults()], [['whole'], []]);
});

test('kept paths: an outdated witness brings no version back, and a free wins', async (t) => {
  const { story, fleet, ...scene } = await kept(t);
  const [changed, freed] = await scene.homedAt(story.third);
  const outdated = await Promise.all(fleet.peers.map(({ catalog }) => catalog.get(`$/${changed}`)));
  story.ufs.put(changed!, Buffer.from('newer'));
  await story.load({ segmentSizeBytes: SEGMENT_BYTES });
  await scene.commit({ kind: 'cache.free', path: freed!, evenPinned: true });
  await fleet.pass(3000);
  t.deepEqual(await scene.states(), ['whole']);
  for (const [at, record] of outdated.entries())
    if (record) await fleet.peers[at]!.catalog.putAll([record]);
  await scene.lose();
  const known = (await Promise.all(fleet.running.map(scene.homedAt))).flat();
  t.deepEqual(
    PATHS.filter((path) => !known.includes(path)),
    [changed, freed],
  );
  t.deepEqual(await scene.states(), ['short']);
});

test('kept paths: evicted bytes stay away until their file is pinned, and a lost disk is noticed', async (t) => {
  const { story, fleet, ...scene } = await kept(t, { replicaCount: 2 }, null);
  const before = await scene.cached();
  t.like(await scene.loads(), [{ pathState: 'whole' }]);
  await empty(story.third);
  await fleet.pass(5000);
  t.like(await scene.loads(), [{ pathState: 'short', hasAllBytes: true }]);
  for (const peer of fleet.peers) await empty(peer);
  await scene.pin(PATHS[0]!);
  await fleet.pass(5000);
  t.deepEqual(
    await scene.cached(),
    before.filter((it) => it.startsWith(`${PATHS[0]} `)),
  );
  t.like(await scene.loads(), [{ pathState: 'short', hasAllBytes: false }]);
  t.deepEqual([await scene.states(), await scene.faults()], [['whole'], []]);
  await scene.pin(ROOT);
  for (let round = 0; round < 2; round++) {
    await fleet.pass(10_000);
    t.deepEqual([await scene.states(), await scene.cached()], [['whole'], before]);
    t.is(
      fleet.peers.reduce((sum, { cache }) => sum + cache.usage().segmentCount, 0),
      2 * before.length,
    );
    for (const peer of fleet.peers) await empty(peer);
    const { calls } = story.third.services!.cluster;
    await fleet.settle(
      'the news',
      calls.repairDisks.askAll(
        fleet.peers.map(({ id }) => id),
        null,
      ),
    );
  }
});

test('kept paths: an older snapshot gets its names back, also of files that were changed or added since', async (t) => {
  const spec = { snapshot: true, keepSnapshots: 2, segmentSizeBytes: SEGMENT_BYTES } as const;
  const { story, fleet, ...scene } = await kept(t, spec, null);
  const [changed, deleted] = await scene.homedAt(story.third);
  for (const path of [changed!, ...PATHS.map((it) => `${it}.new`)])
    story.ufs.put(path, Buffer.from('newer'));
  story.ufs.delete(deleted!);
  const [older] = story.state.snapshots.get(ROOT)!.snapshots;
  const list = async () => {
    const page = story.leader.services!.reader.list({
      root: `${ROOT}/.snapshot/${older!.id}`,
      limit: 99,
    });
    return (await fleet.settle('a listing', page)).files.map(({ path, version }) => path + version);
  };
  const before = await list();
  await story.load(spec);
  await fleet.pass(3000);
  await scene.lose();
  t.deepEqual([await scene.states(), await list()], [['whole', 'short'], before]);
});

test('kept paths: a member that drains is no witness', async (t) => {
  const { story, fleet } = await kept(t);
  const drained = story.third.catalog;
  const putAll = drained.putAll.bind(drained);
  const told: string[] = [];
  drained.putAll = (records, ...rest) => {
    told.push(...records.flatMap(({ path, space }) => (space === '$' ? path : [])));
    return putAll(records, ...rest);
  };
  await fleet.settle(
    'a drain',
    story.leader.services!.admin.remove(story.third.id, { force: false }),
  );
  await fleet.until('its end', () => story.state.members.get(story.third.id)?.state === 'left');
  for (const { catalog } of [story.leader, story.second])
    for (const path of PATHS)
      t.true((await catalog.getAll([path, `$/${path}`])).some(Boolean), path);
  t.deepEqual(told, []);
});

test('kept paths: the count follows a snapshot, a nested load and a free, and a lost member is made good', async (t) => {
  const { story, fleet, ...scene } = await kept(t);
  const counted = async () => {
    await fleet.pass(5000);
    return story.state.loadedPaths!.find(({ paths }) => paths[0] === ROOT)!.held!.count?.fileCount;
  };
  story.ufs.delete(PATHS[0]!);
  await scene.commit({ kind: 'rule.set', path: ROOT, changes: { pinned: null } });
  await story.load({ snapshot: true, segmentSizeBytes: SEGMENT_BYTES });
  t.is(await counted(), 11);
  await scene.commit({ kind: 'snapshot.remove', root: ROOT, force: true, atMs: 0 });
  await scene.pin(ROOT);
  for (const name of 'abcdef') story.ufs.put(`${ROOT}/more/${name}`, Buffer.from(name));
  await story.load({ path: `${ROOT}/more` });
  t.is(await counted(), 17);
  await scene.commit({ kind: 'cache.free', path: PATHS[1]!, evenPinned: true });
  t.is(await counted(), 16);
  const before = await scene.cached();
  await scene.lose();
  t.deepEqual([await scene.states(), await scene.cached()], [['whole', 'whole'], before]);
  t.true(story.state.loadedPaths!.every(({ held }) => held!.gone.length === 0 && !held!.loss));
});

test('kept paths: no later count hides a loss, and only a load of the lost files ends it', async (t) => {
  const { story, fleet, ...scene } = await kept(t, {}, null);
  const [first, ...others] = await scene.homedAt(story.third);
  const lostOf = async () => (await scene.loads()).at(-1)!.reason;
  // The count is outdated when the member goes.
  story.ufs.put(`${ROOT}/more/a`, Buffer.from('a'));
  await story.load({ path: `${ROOT}/more` });
  await scene.lose();
  t.regex((await lostOf())!, new RegExp(`^${others.length + 1} of its`));
  await story.load({ path: first!, segmentSizeBytes: SEGMENT_BYTES });
  await fleet.pass(20_000);
  t.regex((await lostOf())!, new RegExp(`^${others.length} of its`));
  await story.load({ path: `${ROOT}/sub`, segmentSizeBytes: SEGMENT_BYTES });
  await fleet.pass(20_000);
  t.like(await scene.loads(), [{ pathState: 'whole' }]);
});

test('kept paths: a verdict waits for the witnesses', async (t) => {
  const story = await Story.open(t);
  await story.load();
  story.change();
  await story.load();
  const witnessed = await Promise.all(
    story.fleet.peers.map(({ catalog }) => catalog.getAll(PATHS.map((path) => `$/${path}`))),
  );
  t.deepEqual(
    PATHS.map((_, at) => witnessed.flatMap((records) => records[at]?.version ?? []).join()),
    story.stored,
  );
  t.like(story.state.loadedPaths, [{ held: { isWitnessed: true, count: { fileCount: 12 } } }]);
});

test('kept paths: a write that the log has folded into its directory silences only its own witness', async (t) => {
  const { story, fleet, ...scene } = await kept(t, {}, null);
  const [written, ...others] = await scene.homedAt(story.third);
  const group = { writer: story.leader.id, generation: 0, sequence: 0, mounts: [] };
  const write = (paths: readonly string[]) =>
    scene.commit({
      kind: 'changes.add',
      ...{ ...group, begun: [], open: [], closed: [] },
      changes: paths.map((path) => ({ kind: 'write', path })),
    });
  story.third.powerOff();
  await write([written!]);
  await fleet.pass(500);
  await write(Array.from({ length: RECENT_MAX_COUNT / 2 }, () => `${ROOT}-other/a`));
  await write(Array.from({ length: RECENT_MAX_COUNT / 2 }, () => `${ROOT}-other/b`));
  t.false(story.state.changes.recent.some(({ path }) => path === written));
  await fleet.pass(UNTIL_DOWN_MS);
  t.like(await scene.loads(), [{ reason: `${others.length} of its 12 files are lost` }]);
});

test('kept paths: a file that only an early witness knows comes back with the copies of the last load', async (t) => {
  const { story, fleet, ...scene } = await kept(t);
  await story.load({ segmentSizeBytes: SEGMENT_BYTES, replicaCount: 2 });
  const [path] = await scene.homedAt(story.third);
  for (const { catalog } of fleet.peers) await catalog.delete(path!);
  const witnessed = await Promise.all(fleet.peers.map(({ catalog }) => catalog.get(`$/${path}`)));
  await scene.lose(fleet.peers.find((it, at) => it !== story.leader && !witnessed[at]));
  for (const { catalog } of fleet.running) t.like(await catalog.get(path!), { replicaCount: 2 });
});
