/** Listings of a loaded directory that changes in the store, among peers with real consensus. */
import test, { type ExecutionContext } from 'ava';
import { checkListings } from '../../../../src/admin/doctor/read-checks.ts';
import { JOB_DEFAULTS, type JobSpec } from '../../../../src/load/job/spec/spec.ts';
import { parsedLevel, type LevelRequest } from '../../../../src/read/engine/door.ts';
import { cursorOf } from '../../../../src/read/engine/permitted-files.ts';
import { MOUNT } from '../../../sim/cluster/sim-ufs.ts';
import { Fleet } from '../../../sim/fleet/fleet.ts';
import { ListingStage, ROOT as STAGE_ROOT } from './stage.ts';
import { sleep } from '../../../../src/base/clock.ts';

const ROOT = `${MOUNT}/table`;

/** Loaded files have one byte, and later ones two. */
async function open(t: ExecutionContext, names: string, spec: Partial<JobSpec> = {}) {
  const fleet = new Fleet(1);
  t.teardown(() => fleet.close());
  await fleet.startFormed(3);
  const members = [...fleet.peers];
  const guest = spec.on && fleet.addGuest(spec.on);
  await fleet.until('a leader', () => fleet.peers.every((p) => p.services?.cluster.leader()));
  const { jobs, cluster, reader, cache } = fleet.leader!.services!;
  /** A name with a minus is deleted. */
  const change = (text: string, size = 2): void => {
    for (const name of text.split(' '))
      if (name.startsWith('-')) fleet.world.ufs.delete(`${ROOT}/${name.slice(1)}`);
      else fleet.world.ufs.put(`${ROOT}/${name}`, Buffer.alloc(size));
  };
  const load = async (more: Partial<JobSpec> = {}): Promise<void> => {
    const submit = jobs.submit({ ...JOB_DEFAULTS, path: ROOT, segmentSizeBytes: 1024, ...more });
    const { jobId } = await fleet.settle('a submit', submit);
    await fleet.until('a load', () => cluster.state.current.jobs.get(jobId)?.state === 'SUCCEEDED');
    await fleet.pass(500);
  };
  /** Names with their sizes. Each page is from the next peer, and the size of pages must not matter. */
  const list = async (more: Partial<LevelRequest> = {}, peers = members): Promise<string> => {
    const results = new Set<string>();
    for (const limit of [1, 2, 1000]) {
      const shown: string[] = [];
      let [turn, mark] = [0, ''];
      for (let after: string | undefined, isDone = false; !isDone;) {
        const request = { prefix: `${ROOT}/`, delimiter: '/', after, limit, ...more };
        const asked = peers[turn++ % peers.length]!.services!.reader.browse(request);
        const page = parsedLevel(await fleet.settle('a page', asked));
        const names = [...page.groups, ...page.objects.map((it) => `${it.path}${it.sizeBytes}`)];
        t.true(names.length <= limit);
        shown.push(...names.sort().map((name) => name.slice(ROOT.length + 1)));
        if (page.isMixed) mark = ' mixed';
        [after, isDone] = [cursorOf(page), page.done];
      }
      results.add(shown.join(' ') + mark);
    }
    return [...results].join(' or ');
  };
  const findings = async (): Promise<string> => {
    const checks = await fleet.settle('doctor', checkListings(reader.mixedListings, false));
    return checks.map(({ level, path }) => `${level} ${path}`).join();
  };
  const setRule = () =>
    fleet.settle('a rule', cache.setRule(ROOT, { freshness: { revalidateAfterMs: 0 } }));
  change(names, 1);
  await load(spec);
  return { fleet, guest, change, load, list, findings, setRule };
}

for (const [what, changes, level, tree] of [
  [
    'a compaction shows the loaded table',
    'b -a -c -d/e/f',
    'a1 b1 c1 d/ g/',
    'a1 b1 c1 d/e/f1 g/h1',
  ],
  ['deletes and new files show', '-a -d/e/f z', 'b1 c1 g/ z2', 'b1 c1 g/h1 z2'],
  ['a new file hides dropped ones', 'b -a z', 'b1 c1 d/ g/ z2 mixed', 'b1 c1 d/e/f1 g/h1 z2 mixed'],
  ['so does a new directory', 'b -a y/z', 'b1 c1 d/ g/ y/ mixed', 'b1 c1 d/e/f1 g/h1 y/z2 mixed'],
  [
    'a walk is told of a dropped partition',
    'g/h -d/e/f',
    'a1 b1 c1 g/ mixed',
    'a1 b1 c1 d/e/f1 g/h1',
  ],
] as const) {
  test(`rewrites: ${what}`, async (t) => {
    const { change, list } = await open(t, 'a b c d/e/f g/h');
    change(changes);
    t.deepEqual([await list(), await list({ delimiter: '' })], [level, tree]);
    t.is(
      await list({ prefix: `${ROOT}/d/e/` }),
      level.includes('d/') ? 'd/e/f1' : level.includes('mixed') ? ' mixed' : '',
    );
  });
}

for (const [changes, listings] of [
  ['a/0 c/0', ['a/01 a/11 mixed', 'b/01 b/11']],
  ['a/0 -a/1 -b/1', ['a/01 a/11', 'b/01 mixed']],
  ['a/0 -a/1 b/0 -b/1', ['a/01 a/11', 'b/01 b/11']],
] as const) {
  test(`rewrites: a walk through partitions after ${changes} is whole or marked`, async (t) => {
    const { change, list } = await open(t, 'a/0 a/1 b/0 b/1');
    change(changes);
    t.deepEqual(
      [await list({ prefix: `${ROOT}/a/` }), await list({ prefix: `${ROOT}/b/` })],
      [...listings],
    );
  });
}

test('rewrites: a check and a freshness show the store, and a filter adds no name', async (t) => {
  const { change, list, setRule } = await open(t, 'a b x y/x', { exclude: ['**/x'] });
  change('a -b');
  t.deepEqual([await list(), await list({ needsStore: true })], ['a1 b1 x1 y/', 'a2 x1 y/']);
  await setRule();
  t.is(await list(), 'a2 x1 y/');
});

test('rewrites: a dropped file without bytes, or without its record, makes a mixture', async (t) => {
  const { fleet, change, list } = await open(t, 'a b c');
  change('a -b -c');
  for (const { cache } of fleet.peers)
    for await (const { key } of cache.segments())
      if (key.path === `${ROOT}/b`) await cache.free(key);
  t.is(await list(), 'a1 c1 mixed');
  for (const { catalog } of fleet.peers) await catalog.deleteAll([`${ROOT}/b`]);
  t.is(await list(), 'a1 c1 mixed');
});

test('rewrites: files of another load are not listed together with dropped ones', async (t) => {
  const { change, list, load } = await open(t, 'a b');
  change('a -b z');
  await load({ path: `${ROOT}/z` });
  t.is(await list(), 'a1 z2 mixed');
  await load({ keepDeleted: true });
  change('a -z', 3);
  t.is(await list(), 'a2 z2');
});

test('rewrites: a guest lists all that it keeps, until the store adds a name', async (t) => {
  const { guest, change, list } = await open(t, 'a b c/d', { on: ['pool=a'] });
  change('-b -c/d');
  t.deepEqual([await list(), await list({}, [guest!])], ['a1', 'a1 b1 c/']);
  change('-a');
  t.is(await list({ delimiter: '' }, [guest!]), 'a1 b1 c/d1');
  change('z');
  t.is(await list({}, [guest!]), 'z2');
});

test('rewrites: a walk at a guest finds a moved file only once', async (t) => {
  const { guest, change, list } = await open(t, 'a/0 a/1 b/0', { on: ['pool=a'] });
  change('-a/1 b/1');
  t.is(await list({ prefix: `${ROOT}/a/` }, [guest!]), 'a/01');
  t.is(await list({ prefix: `${ROOT}/b/` }, [guest!]), 'b/01 b/12');
});

for (const remedy of ['load', 'snapshot', 'freshness']) {
  test(`rewrites: doctor names a mixed path until a ${remedy}`, async (t) => {
    const { fleet, change, list, load, findings, setRule } = await open(t, 'data log/0');
    change('log/0 log/1');
    await list({ prefix: `${ROOT}/log/` }, [fleet.leader!]);
    t.is(await findings(), `note ${ROOT}`);
    change('-data');
    t.is(await findings(), `wrong ${ROOT}`);
    if (remedy === 'freshness') await setRule();
    else await load(remedy === 'snapshot' ? { snapshot: true } : {});
    t.is(await findings(), '');
  });
}

test('rewrites: a listing that is too long is mixed, and is compared only once', async (t) => {
  const stage = new ListingStage(Array.from({ length: 10_002 }, (_, at) => `f${at}`));
  stage.put('f0', 2);
  stage.store.delete(`${STAGE_ROOT}/f1`);
  for (const requestCount of [11, 12]) {
    const { objects, isMixed } = await stage.page('', { limit: 2 });
    t.deepEqual(
      [objects[1]?.path, isMixed, stage.requestCount],
      [`${STAGE_ROOT}/f10`, true, requestCount],
    );
    stage.clock.advance(5000);
  }
});

async function levelsAt({ lister, clock }: ListingStage, isLight = false): Promise<string> {
  const checks = await clock.until(checkListings(lister.mixed, isLight));
  return checks.map(({ level }) => level).join();
}

test('rewrites: in a path that is too long, a partition that has only lost files is mixed', async (t) => {
  const others = Array.from({ length: 10_002 }, (_, at) => `b/${at}`);
  const stage = new ListingStage(['a/0', 'a/1', ...others, 'c/0']);
  stage.store.delete(`${STAGE_ROOT}/a/1`);
  t.true((await stage.page('a/')).isMixed);
  t.is(await levelsAt(stage), 'note');
  stage.put('c/0', 2);
  t.is(await levelsAt(stage), 'wrong');
});

test('rewrites: only a current search that has ended lets doctor pass', async (t) => {
  const others = Array.from({ length: 2500 }, (_, at) => `b/${at}`);
  const stage = new ListingStage(['a/0', ...others, 'c/0', 'c/1']);
  const { clock, store } = stage;
  for (const name of ['a/0', 'a/1']) stage.put(name, 2);
  await stage.page('a/');
  store.onCall = () => sleep(clock, 1500);
  for (const isLight of [false, true]) {
    clock.advance(100_000);
    t.is(await levelsAt(stage, isLight), 'wrong', 'the search goes on');
    await clock.until(sleep(clock, 10_000));
    t.is(await levelsAt(stage, isLight), 'note');
  }
  store.delete(`${STAGE_ROOT}/c/1`);
  await stage.page('c/');
  t.is(await levelsAt(stage, true), 'wrong', 'a page contradicts the search');
  t.is(await levelsAt(stage.failStore()), 'wrong');
});

test.serial('rewrites: a replaced file whose bytes are lost makes the listing mixed', async (t) => {
  const { fleet, change, list } = await open(t, 'a b');
  change('a -b');
  t.is(await list(), 'a1 b1');
  for (const { cache } of fleet.peers)
    for await (const { key } of cache.segments())
      if (key.path.endsWith('/a')) await cache.drop(key);
  t.is(await list(), 'a1 b1 mixed');
});
