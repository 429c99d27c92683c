/** Objects that are written again and keep their version. */
import test, { type ExecutionContext } from 'ava';
import type { ObjectAttributes } from '../../../src/base/model/object-attributes.ts';
import { asAtStore } from '../../../src/base/model/timed-version.ts';
import { parsedLevel } from '../../../src/read/engine/door.ts';
import { readAsThread } from '../../sim/cluster/thread-reads.ts';
import type { FleetPeer } from '../../sim/fleet/fleet-peer.ts';
import { ROOT, Story } from './support/story.ts';

const [FILE, MARKER] = [`${ROOT}/labels`, `${ROOT}/_SUCCESS`];
const ETAG = '9b2cf535f27731c974343645a3985328-2';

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

async function versionAt({ fleet, second }: Story): Promise<string> {
  return (await fleet.settle('a HEAD', second.services!.reader.find(FILE))).version;
}

async function textAt({ fleet, second }: Story, path = FILE, peer = second): Promise<string> {
  const read = async () => {
    const { body } = await readAsThread(peer.services!, path);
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
  test(`rewritten files: other bytes under the same ETag are a new version after ${name}`, async (t) => {
    const story = await Story.open(t, { checkIntervalMs: 0 });
    upload(story, 10_000, textOf('0'));
    await story.load(spec);
    const versions = new Set([await versionAt(story)]);
    for (const [mtimeMs, each] of [
      [20_000, text],
      [30_000, textOf('2')],
    ] as const) {
      upload(story, mtimeMs, each);
      await story.load(spec);
      const readCount = story.ufs.gets.length;
      await story.load(spec);
      t.is(await textAt(story), each);
      t.is(story.ufs.gets.length, readCount);
      versions.add(await versionAt(story));
    }
    t.is(versions.size, 3);
  });

test('rewritten files: an earlier snapshot keeps its bytes, and gets no others from the store', async (t) => {
  const story = await Story.open(t);
  const spec = { ...SEGMENTS, snapshot: true } as const;
  upload(story, 10_000, textOf('0'));
  await story.load(spec);
  const { snapshot } = await story.fleet.settle('a HEAD', story.second.services!.reader.find(FILE));
  upload(story, 20_000, textOf('1'));
  await story.load(spec);
  const old = `${ROOT}/.snapshot/${snapshot}/labels`;
  t.is(await textAt(story, old), textOf('0'));
  const range = { path: FILE, version: ETAG, sizeBytes: 3001, offset: 2048, length: 953 };
  const bytes = story.second
    .services!.stores.storeOf(ROOT)
    .readRange(range, new AbortController().signal);
  await t.throwsAsync(story.fleet.settle('a fill', Array.fromAsync(bytes)), {
    code: 'ufs_changed',
  });
});

for (const text of [textOf('1'), `b${textOf('0')}`])
  test(`rewritten files: without a load, readers get ${text.length} other bytes within the bound`, async (t) => {
    const story = await Story.open(t);
    upload(story, 10_000, textOf('0'));
    await story.load(SEGMENTS);
    upload(story, 20_000, text);
    for (let round = 0; round < 3; round++) {
      await story.fleet.pass(61_000);
      await timesIn(story);
      for (const peer of story.fleet.running) t.is(await textAt(story, FILE, peer), text);
    }
  });

test('rewritten files: the same bytes keep their ETag at the S3 port, and an open file goes on after the load', async (t) => {
  const story = await Story.open(t);
  const { fleet, second } = story;
  upload(story, 10_000, textOf('0'));
  await story.load(SEGMENTS);
  upload(story, 20_000, textOf('0'));
  await fleet.pass(61_000);
  const { reader } = second.services!;
  const opened = await fleet.settle('an open', reader.find(FILE));
  t.is(asAtStore(opened).version, ETAG);
  await story.load(SEGMENTS);
  t.is(await versionAt(story), ETAG);
  const again = await fleet.settle('a read', reader.findOpened(FILE, opened));
  const { body } = await fleet.settle('a read', reader.open(again, { offset: 0, length: 3001 }));
  t.is(String(Buffer.concat(await fleet.settle('its bytes', Array.fromAsync(body)))), textOf('0'));
});

for (const text of [textOf('1'), `b${textOf('0')}`])
  for (const isLoaded of [false, true])
    test(`rewritten files: after a read, ${isLoaded ? 'a load' : 'the next one'} brings ${text.length} other bytes`, async (t) => {
      const story = await Story.open(t);
      upload(story, 10_000, textOf('0'));
      t.is(await textAt(story), textOf('0'));
      upload(story, 11_000, text);
      await story.fleet.pass(2000);
      if (isLoaded) await story.load({ snapshot: true });
      for (const peer of story.fleet.running) t.is(await textAt(story, FILE, peer), text);
    });

test('rewritten files: a load takes the bytes that a read has brought, if the time is the same', async (t) => {
  const story = await Story.open(t);
  upload(story, 10_000, textOf('0'));
  await textAt(story);
  await story.load({ segmentSizeBytes: story.fleet.config.load.segmentSizeBytes });
  t.is(story.ufs.gets.filter(({ range }) => range.path === FILE).length, 1);
});

async function publish(story: Story): Promise<string> {
  await story.load({ ...SEGMENTS, snapshot: true, keepSnapshots: 3 });
  const found = story.second.services!.reader.find(MARKER);
  return `${ROOT}/.snapshot/${(await story.fleet.settle('a HEAD', found)).snapshot}/labels`;
}

for (const [first, second] of [
  [textOf('0'), textOf('1')],
  [textOf('0'), textOf('00')],
  ['label=0', 'label=10'],
] as const)
  for (const wasDeleted of [false, true])
    test(`rewritten files: ${first.length} bytes stay in their snapshot, and the next one has ${second.length} others${wasDeleted ? ', after a deletion' : ''}`, async (t) => {
      const story = await Story.open(t);
      upload(story, 10_000, first);
      const old = await publish(story);
      if (wasDeleted) {
        story.ufs.delete(FILE);
        await publish(story);
      }
      upload(story, 20_000, second);
      await publish(story);
      t.deepEqual([await textAt(story, old), await textAt(story)], [first, second]);
    });

for (const [etag, isTrusted] of [
  [ETAG, true],
  [`${'0'.repeat(32)}-1`, false],
] as const)
  test(`rewritten files: a snapshot ${isTrusted ? 'takes' : 'refuses'} a lost segment with a later time under ${etag}`, async (t) => {
    const story = await Story.open(t);
    upload(story, 10_000);
    story.ufs.put(FILE, Buffer.from('label=0'), 10_000, etag);
    const path = await publish(story);
    story.ufs.put(FILE, Buffer.from(isTrusted ? 'label=0' : 'label=1'), 20_000, etag);
    const key = { path: FILE, version: etag, segmentSizeBytes: 1024, index: 0 };
    for (const { cache } of story.fleet.running) await cache.drop(key);
    if (isTrusted) t.is(await textAt(story, path), 'label=0');
    else await t.throwsAsync(textAt(story, path), { message: /labels/ });
  });
