/** A load finds unchanged files by sums, and has the same result as if they had got tasks. */
import test from 'ava';
import { segmentKeyOf } from '../../src/cache/segment-cache.ts';
import type { JobSpec } from '../../src/load/job/spec/spec.ts';
import { costsOf } from './support/costs.ts';
import { PATHS, ROOT, Story } from './support/story.ts';

const TWO = { replicaCount: 2 };
const FIRST = PATHS[0]!;

async function countersOf(story: Story, spec: Partial<JobSpec> = TWO) {
  const id = await story.submit(spec);
  await story.succeeded(id);
  const { counters, pass } = story.state.jobs.get(id)!.checkpoint!;
  return { ...counters, pass };
}

async function recordsOf({ fleet }: Story, path: string) {
  const found = await Promise.all(fleet.peers.map(({ catalog }) => catalog.get(path)));
  return found.filter((record) => record !== undefined);
}

test.serial('unchanged files: a load costs the same beside ten times as many', async (t) => {
  const story = await Story.open(t);
  const costs = [];
  for (const count of [150, 1500]) {
    const spec = { ...TWO, path: `${ROOT}-${count}` };
    const put = (at: number, text: string) =>
      story.ufs.put(`${spec.path}/${at}`, Buffer.from(text));
    for (let at = 0; at < count; at++) put(at, at % 50 ? 'old' : '');
    for (let round = 0; round < 2; round++) await story.load(spec);
    await story.fleet.pass(5000);
    t.deepEqual(await costsOf(story.fleet, () => story.load(spec)), {
      read: 0,
      written: 0,
      sent: 0,
    });
    put(7, 'newer');
    const { written, sent } = await costsOf(story.fleet, async () => {
      const expected = { pass: 1, taskCount: 2, loadedFiles: 1, skippedFiles: count - 1 };
      t.like(await countersOf(story, spec), expected);
    });
    costs.push([written, sent < 30]);
  }
  t.deepEqual(costs, [
    [4, true],
    [4, true],
  ]);
});

for (const [name, spec] of Object.entries<Partial<JobSpec>>({
  'one copy': {},
  'several segments': { ...TWO, segmentSizeBytes: 4 },
  'a filter': { ...TWO, exclude: ['*.bin'] },
  'metadata only': { ...TWO, metadataOnly: true },
})) {
  test.serial(`unchanged files: counted and numbered as by tasks, with ${name}`, async (t) => {
    const story = await Story.open(t);
    await story.load({ ...spec, exclude: [] });
    story.ufs.delete(PATHS[2]!);
    const skipped = await countersOf(story, spec);
    const number = [...story.state.jobs.values()].at(-1)!.numbers!.last;
    const hasNumber = async (path: string) =>
      (await recordsOf(story, path)).every(({ loadNumber }) => loadNumber === number);
    t.deepEqual([await hasNumber(FIRST), await hasNumber(PATHS[1]!)], [true, !spec.exclude]);
    const byTasks = await countersOf(story, { ...spec, verify: true });
    t.deepEqual(skipped, { ...byTasks, pass: 1, taskCount: 0, removedFiles: 1 });
    await story.expect(t);
  });
}

test.serial('unchanged files: whatever a task would change gets one', async (t) => {
  const story = await Story.open(t);
  for (let round = 0; round < 2; round++) await story.load(TWO);
  const [record] = await recordsOf(story, FIRST);
  const key = segmentKeyOf(record!, 0);
  const home = story.fleet.peers.find(({ cache }) => !cache.lacks(key))!;
  const { bytes, version, mtimeMs } = story.ufs.current(FIRST)!;
  for (const [name, change] of Object.entries({
    'an evicted segment': () => home.cache.drop(key),
    'a lost record': () => home.catalog.delete(FIRST),
    'a corrupt file': () => home.catalog.putAll([{ ...record!, comparison: 'corrupt' }]),
    'fewer copies': () => home.catalog.putAll([{ ...record!, replicaCount: 1 }]),
    'a later time': async () => story.ufs.put(FIRST, bytes, mtimeMs + 5000, version),
  })) {
    await story.fleet.pass(3000);
    await change();
    t.like(await countersOf(story), { pass: 1, taskCount: 2 }, name);
  }
  t.false(home.cache.lacks(key));
  t.like(await home.catalog.get(FIRST), { replicaCount: 2, mtimeMs: mtimeMs + 5000 });
});

test.serial('unchanged files: none gets a task under a new leader, after a restart', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader } = story;
  story.leader = story.second;
  await story.load(TWO);
  leader.powerOff();
  await fleet.until('another leader', () => fleet.leader !== undefined);
  leader.start([]);
  await fleet.pass(8000);
  t.like(await countersOf(story), { pass: 1, taskCount: 0, skippedFiles: PATHS.length });
});

test.serial(
  'unchanged files: the copies that a load does not ask for get its number',
  async (t) => {
    const story = await Story.open(t);
    for (const spec of [TWO, {}]) {
      await story.load(spec);
      await story.fleet.pass(5000);
    }
    const number = [...story.state.jobs.values()].at(-1)!.numbers!.last;
    t.like(await recordsOf(story, FIRST), [{ loadNumber: number }, { loadNumber: number }]);
  },
);
