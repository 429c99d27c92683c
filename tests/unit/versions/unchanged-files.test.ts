/** A load finds unchanged files by sums, and has the same result as if they had got tasks. */
import test from 'ava';
import { segmentKeyOf } from '../../../src/cache/segment-cache.ts';
import type { JobSpec } from '../../../src/load/job/spec/spec.ts';
import { byBlocks, byDirectory } from '../../support/own-order.ts';
import { costsOf } from './support/costs.ts';
import { PATHS, ROOT, Story } from './support/story.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';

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
  const story = await Story.open(t, { checkIntervalMs: 0 });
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

test.serial('unchanged files: no task at a store that lists directory by directory', async (t) => {
  const story = await Story.open(t);
  const spec = { ...TWO, path: `${ROOT}-tree` };
  const names = Array.from({ length: 50 }, (_, at) => [
    ...[`${at}/image`, `${at}-copy/image`, `${at}.json`],
    ...[`train/${at}`, `train/${at}.bin`, `train-2/${at}`],
  ]).flat();
  const put = (name: string, text: string) =>
    story.ufs.put(`${spec.path}/${name}`, Buffer.from(text));
  for (const name of [...names, 'train.csv']) put(name, 'old');
  story.arrange = byDirectory;
  await story.load(spec);
  t.like(await countersOf(story, spec), { pass: 1, taskCount: 0, skippedFiles: 301 });
  for (const name of ['7.json', '8/new', 'train/9']) put(name, 'newer');
  for (const name of ['train.csv', '3/image']) story.ufs.delete(`${spec.path}/${name}`);
  const changed = { loadedFiles: 3, removedFiles: 2, skippedFiles: 297 };
  t.like(await countersOf(story, spec), { pass: 1, taskCount: 6, ...changed });
  const filtered = await countersOf(story, { ...spec, exclude: ['*.bin'] });
  t.like(filtered, { pass: 1, taskCount: 0, skippedFiles: 250, filteredFiles: 50 });
  story.arrange = byBlocks(30);
  t.like(await countersOf(story, spec), { pass: 1, skippedFiles: 300, removedFiles: 0 });
});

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

/** Puts so many files of three segments. @returns their load */
function manyIn({ ufs }: Story, count: number): Partial<JobSpec> {
  const path = `${ROOT}-${count}`;
  for (let at = 0; at < count; at++) ufs.put(`${path}/${at}`, Buffer.from('0123456789'));
  return { ...TWO, path, segmentSizeBytes: 4 };
}

/** @param isWrong whether the store has another checksum than that of the bytes */
function withChecksums(story: Story, isWrong = () => false): string[] {
  const asked: string[] = [];
  story.aroundPage = async (_, list) => {
    const page = await list();
    return { ...page, objects: page.objects.map((it) => ({ ...it, mayHaveChecksum: true })) };
  };
  story.checksumOf = (path) => {
    asked.push(path);
    const sum = isWrong() ? 1 : nativeCrc32c(story.ufs.current(path)!.bytes);
    const value = sum.toString(16).padStart(8, '0');
    return path.endsWith('1') && !isWrong() ? undefined : { algorithm: 'crc32c', value };
  };
  return asked;
}

test.serial('unchanged files: no cost with checksums, a new leader and a restart', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader } = story;
  story.leader = story.second;
  const asked = withChecksums(story);
  const specs = [12, 120].map((count) => manyIn(story, count));
  for (const spec of specs) await story.load(spec);
  t.is(asked.splice(0).length, 132);
  leader.powerOff();
  await fleet.until('another leader', () => fleet.leader !== undefined);
  leader.start([]);
  await fleet.pass(30_000);
  for (const spec of specs) {
    const load = async () => t.like(await countersOf(story, spec), { pass: 1, taskCount: 0 });
    t.like(await costsOf(fleet, load), { written: 0, sent: 0 });
  }
  t.deepEqual(asked, []);
});

test.serial('unchanged files: a checksum is compared unless a load has done that', async (t) => {
  const story = await Story.open(t);
  const spec = manyIn(story, 2);
  await story.load(spec);
  let isWrong = false;
  const asked = withChecksums(story, () => isWrong);
  await story.load(spec);
  t.is(asked.splice(0).length, 2);

  // The file without a checksum is written again with one. Only a load of metadata sees its new time.
  const { path, bytes, version, mtimeMs } = story.ufs.current(`${spec.path}/1`)!;
  story.ufs.put(path, bytes, mtimeMs + 5000, version);
  await story.load({ ...spec, metadataOnly: true });
  isWrong = true;
  const id = await story.submit(spec);
  await story.fleet.until('its end', () => story.state.jobs.get(id)?.endedAtMs !== undefined);
  t.like(story.state.jobs.get(id)!.checkpoint!.failures, [{ path, code: 'ufs_corrupt' }]);
});

test.serial('unchanged files: no task in a snapshot, nor among many others', async (t) => {
  const story = await Story.open(t);
  const large = manyIn(story, 12);
  await story.load(large);
  const snapshot = { ...large, snapshot: true, keepSnapshots: 2, owner: '' } as const;
  t.like(await countersOf(story, snapshot), { pass: 1, taskCount: 0, skippedFiles: 12 });
  const all = { ...manyIn(story, 1700), metadataOnly: true };
  await story.load(all);
  const few = { ...all, include: ['999'] };
  t.like(await countersOf(story, few), { pass: 1, taskCount: 0, skippedFiles: 1 });
});

test.serial('unchanged files: a resumed job sends none that it has loaded', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader } = story;
  const costs = [];
  for (const count of [12, 120]) {
    const spec = manyIn(story, count);
    let pageCount = 0;
    story.aroundPage = async (_, list) =>
      pageCount++ > 0 ? new Promise(() => undefined) : { ...(await list()), done: false };
    const id = await story.submit(spec);
    const counters = () => story.state.jobs.get(id)?.checkpoint?.counters;
    await fleet.until('a checkpoint', () => counters()?.['loadedFiles'] === count);
    await fleet.settle('a stop', leader.services!.jobs.stop({ id }));
    await fleet.pass(10_000);
    story.aroundPage = (_, list) => list();
    const { cache } = leader;
    for await (const { key } of cache.segments()) {
      if (key.index === 0 || !key.path.startsWith(`${spec.path}/`)) continue;
      await cache.drop(key);
      break;
    }
    const resume = async () =>
      t.like(await countersOf(story, spec), { pass: 1, loadedFiles: count });
    costs.push(await costsOf(fleet, resume));
  }
  t.true(
    costs.every(({ written, sent }) => written < 10 && sent < 20),
    JSON.stringify(costs),
  );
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

test.serial(
  'unchanged files: further copies get the number of a load beside a repair',
  async (t) => {
    const story = await Story.open(t);
    await story.load(TWO);
    await story.fleet.pass(5000);
    const id = await story.submit();
    const peers = story.fleet.peers.map((peer) => peer.id);
    void story.leader.services!.cluster.calls.repairDisks.askAll(peers, null);
    await story.succeeded(id);
    await story.fleet.pass(5000);
    const { last } = story.state.jobs.get(id)!.numbers!;
    t.deepEqual(
      (await recordsOf(story, FIRST)).map(({ loadNumber }) => loadNumber),
      [last, last],
    );
  },
);
