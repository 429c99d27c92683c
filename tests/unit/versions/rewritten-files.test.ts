/** Objects that are written again and keep their version. */
import test, { type ExecutionContext } from 'ava';
import type { ObjectAttributes } from '../../../src/base/model/object-attributes.ts';
import { isActiveState } from '../../../src/cluster/state/records/job-record.ts';
import { parsedLevel } from '../../../src/read/engine/door.ts';
import { readAsThread } from '../../sim/cluster/thread-reads.ts';
import type { FleetPeer } from '../../sim/fleet/fleet-peer.ts';
import { ROOT, Story } from './support/story.ts';

const [FILE, MARKER] = [`${ROOT}/labels`, `${ROOT}/_SUCCESS`];
const ETAG = 'kept';

/** Its lookups tell the time of the upload as metadata. */
async function labelling(t: ExecutionContext, lagMs = 0): Promise<Story> {
  const story = await Story.open(t);
  for (const { services } of story.fleet.running) {
    const store = services!.stores.storeOf(ROOT);
    const stat = store.stat.bind(store);
    Object.assign(store, { hasAttributes: true });
    store.stat = async (...asked) => {
      const { mtimeMs, ...object } = await stat(...asked);
      return { ...object, mtimeMs: mtimeMs - lagMs, attributes: labelOf(mtimeMs) };
    };
  }
  return story;
}

const labelOf = (mtimeMs: number): ObjectAttributes => [['x-amz-meta-at', String(mtimeMs)]];

function upload({ ufs }: Story, mtimeMs: number, text = 'label=0'): void {
  ufs.put(FILE, Buffer.from(text), mtimeMs, ETAG);
  ufs.put(MARKER, Buffer.of(), mtimeMs, ETAG);
}

/** As the S3 port does. */
async function head({ services }: FleetPeer, path: string) {
  const { reader, records } = services!;
  const shared = records.find(path);
  if (shared) return [shared.mtimeMs, shared.attributes];
  const found = await reader.find(path);
  return [found.mtimeMs, found.attributes ?? (await reader.attributesAtStore(found))];
}

async function expectUpload(t: ExecutionContext, { fleet }: Story, mtimeMs: number): Promise<void> {
  for (const peer of fleet.running)
    for (const path of [FILE, MARKER, FILE, MARKER])
      t.deepEqual(await fleet.settle('a HEAD', head(peer, path)), [mtimeMs, labelOf(mtimeMs)]);
}

for (const [name, spec] of Object.entries({
  'a load': { replicaCount: 2 },
  'a publication': { replicaCount: 2, snapshot: true } as const,
}))
  test(`rewritten files: ${name} brings the time and the metadata of the same bytes`, async (t) => {
    const story = await labelling(t);
    for (const mtimeMs of [10_000, 20_000]) {
      upload(story, mtimeMs);
      await story.load(spec);
      await expectUpload(t, story, mtimeMs);
    }
  });

test('rewritten files: without a load, the new metadata comes within the bound', async (t) => {
  const story = await labelling(t);
  upload(story, 10_000);
  await story.load();
  await expectUpload(t, story, 10_000);
  upload(story, 20_000);
  await story.fleet.pass(61_000);
  await expectUpload(t, story, 20_000);
});

test('rewritten files: lookups that are a second behind the listing are not repeated', async (t) => {
  const story = await labelling(t, 1000);
  upload(story, 10_000);
  await story.load();
  await expectUpload(t, story, 10_000);
  const { statCount } = story.ufs;
  await expectUpload(t, story, 10_000);
  t.is(story.ufs.statCount, statCount);
});

/** At each peer, the time in a listing, and then that of a read. */
async function timesIn({ fleet }: Story): Promise<unknown[][]> {
  const times = [];
  for (const peer of fleet.running) {
    const page = peer.services!.reader.browse({ prefix: `${ROOT}/`, delimiter: '/', limit: 1000 });
    const { objects } = await fleet.settle('a listing', page.then(parsedLevel));
    const [read] = await fleet.settle('a HEAD', head(peer, FILE));
    times.push([objects.find(({ path }) => path === FILE)?.mtimeMs, read]);
  }
  return times;
}

for (const isLoaded of [true, false])
  test(`rewritten files: listings and reads agree on a time that goes back, ${isLoaded ? 'after' : 'without'} a load`, async (t) => {
    const story = await labelling(t);
    upload(story, 10_000);
    await story.load({ replicaCount: 3 });
    upload(story, 30_000);
    await story.fleet.pass(61_000);
    await expectUpload(t, story, 30_000);
    const mtimeMs = isLoaded ? 5000 : 10_000;
    upload(story, mtimeMs);
    if (isLoaded) await story.load({ replicaCount: 3 });
    for (const [listed, read] of await timesIn(story)) t.is(listed, read);
    if (!isLoaded) await story.fleet.pass(61_000);
    for (const times of await timesIn(story)) t.deepEqual(times, [mtimeMs, mtimeMs]);
  });

const SEGMENTS = { segmentSizeBytes: 1024, replicaCount: 2 };
const textOf = (end: string): string => 'a'.repeat(3000) + end;

async function textAt({ fleet, second }: Story): Promise<string> {
  const read = async () => {
    const { body } = await readAsThread(second.services!, FILE);
    return String(Buffer.concat(await Array.fromAsync(body)));
  };
  return fleet.settle('a read', read());
}

test('rewritten files: the same bytes are read once more, and not by the next load', async (t) => {
  const story = await Story.open(t);
  const readCounts = [];
  for (const mtimeMs of [10_000, 20_000, 20_000]) {
    upload(story, mtimeMs, textOf('0'));
    await story.load(SEGMENTS);
    readCounts.push(story.ufs.gets.filter(({ range }) => range.path === FILE).length);
  }
  t.deepEqual(readCounts, [3, 6, 6]);
});

for (const [name, text, spec] of [
  ['a load', textOf('1'), SEGMENTS],
  ['a publication', textOf('1'), { ...SEGMENTS, snapshot: true }],
  ['a load of a longer file', `b${textOf('0')}`, SEGMENTS],
] as const)
  test(`rewritten files: other bytes under the same version fail ${name} until a reload`, async (t) => {
    const story = await Story.open(t, { checkIntervalMs: 0 });
    upload(story, 10_000, textOf('0'));
    await story.load(spec);
    upload(story, 20_000, text);
    for (let count = 0; count < 2; count++) {
      const id = await story.submit(spec);
      const job = () => story.state.jobs.get(id)!;
      await story.fleet.until('its end', () => !isActiveState(job().state));
      t.is(job().state, 'FAILED');
      t.regex(JSON.stringify(job()), /data\/labels has other bytes .* --reload/);
      await story.fleet.pass(5000);
    }
    await story.load({ ...spec, reload: true });
    t.is(await textAt(story), text);
  });
