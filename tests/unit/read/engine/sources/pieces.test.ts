/** Ranges as a thread takes them: piece by piece, each with a word about how the last one ended. */
import test from 'ava';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { ByteRoom } from '../../../../../src/base/limits/byte-room.ts';
import { rangesOf, type Piece, type PieceFlow } from '../../../../../src/transfer/pieces.ts';
import { rangeOf, type WantedPart } from '../../../../../src/read/engine/door.ts';
import { RangeReader } from '../../../../../src/read/engine/range-reader.ts';
import type { OpenSource } from '../../../../../src/read/engine/sources/source-ways.ts';
import { readRange } from '../../../../support/read-range.ts';
import { settle } from '../../../transfer/support.ts';
import { bytesOf, collect, PATH, ReadWorld, SEGMENT, segmentKey } from '../support.ts';
import { UNWATCHED } from '../../../../support/stand-ins/read.ts';

const SIZE = 35;
const BROKEN = new RingloadError('peer_unreachable', 'the peer broke');

async function nextOf(flow: PieceFlow, sentBytes?: number, failure?: RingloadError) {
  const report = sentBytes === undefined ? undefined : { sentBytes, ...(failure && { failure }) };
  const step = await flow.next(report);
  return step.done ? undefined : step.value;
}

async function openFlow(world: ReadWorld, part?: WantedPart): Promise<PieceFlow> {
  const file = await world.reader.find(PATH);
  const ranges = new RangeReader({
    ...UNWATCHED,
    sources: world.sources,
    openStoreRange: rangesOf({ storeOf: () => world.under }),
    ahead: new ByteRoom(Infinity),
    explainLoss: (loss) => world.reader.explainLoss(loss),
  });
  return ranges.open({ file, range: rangeOf(file, part), skipsCaches: false, reader: undefined });
}

/** Where it comes from, and how long it is. */
function heldOf(piece: Piece | undefined): string {
  const { peer, from, length } = piece as OpenSource;
  return `${peer ?? from} ${length}`;
}

/** Notes which segments of this cache are closed. */
function watchCloses(world: ReadWorld, told: string[]): void {
  const { cache } = world.peer('me');
  const open = cache.open.bind(cache);
  cache.open = async (key) => {
    const reader = await open(key);
    if (!reader) return undefined;
    const close = (): void => {
      told.push(`closed ${key.index}`);
      reader.close();
    };
    const { lengthBytes, crc32c } = reader;
    return { key, lengthBytes, crc32c, close, read: (...range) => reader.read(...range) };
  };
}

test('pieces: from this cache, from another peer, and from the under store', async (t) => {
  const world = new ReadWorld(['me', 'p2']);
  const told: string[] = [];
  watchCloses(world, told);
  const bytes = bytesOf(SIZE);
  const record = await world.file(bytes, ['me']);
  await world.hold('me', record, 0, bytes);
  await world.hold('p2', record, 1, bytes);
  const pieces = await openFlow(world, { offset: 3, length: 22 });
  t.is(heldOf(await nextOf(pieces)), 'local 7');
  t.deepEqual(told, [], 'it stays in its place until it was sent');
  const second = await nextOf(pieces, 7);
  t.deepEqual(told, ['closed 0']);
  t.is(heldOf(second), 'p2 10');
  t.is(heldOf(await nextOf(pieces, 10)), 'ufs 5', 'read through');
  t.is(await nextOf(pieces, 5), undefined);
  t.deepEqual(world.served, ['local 7', 'peer 10', 'ufs 5']);
  t.is(world.openSources, 0);
});

test('pieces: what failed is continued by the next source at the byte that was reached', async (t) => {
  const world = new ReadWorld(['me', 'p2', 'p3']);
  const bytes = bytesOf(SEGMENT);
  const record = await world.file(bytes, ['me']);
  for (const name of ['me', 'p2', 'p3']) await world.hold(name, record, 0, bytes);
  const pieces = await openFlow(world);
  t.is(heldOf(await nextOf(pieces)), 'local 10');
  const damaged = new RingloadError('segment_corrupt', 'dropped');
  t.is(heldOf(await nextOf(pieces, 4, damaged)), 'p2 6');
  t.is(heldOf(await nextOf(pieces, 1, BROKEN)), 'p3 5');
  // It ends early, and says nothing about it.
  const last = await nextOf(pieces, 2);
  t.is(last?.length, 3, 'read through once more');
  t.is(world.openSources, 0);
  t.is(await nextOf(pieces, 3), undefined);
});

test('pieces: when the last source fails the range ends with its error', async (t) => {
  const world = new ReadWorld(['me', 'p2']);
  const bytes = bytesOf(SEGMENT);
  const record = await world.file(bytes, ['p2']);
  await world.hold('p2', record, 0, bytes);
  const pieces = await openFlow(world);
  t.is(heldOf(await nextOf(pieces)), 'p2 10');
  world.under.put(PATH, bytesOf(SEGMENT, 9));
  await t.throwsAsync(nextOf(pieces, 4, BROKEN), { code: 'ufs_changed' });
  t.is(world.openSources, 0);
  const again = await readRange(world.reader, PATH);
  t.not(again.record.version, record.version, 'the next reader gets the version of the store');
  await collect(again.body);
});

test('pieces: leaving closes what is given out and what was opened ahead', async (t) => {
  for (const steps of [0, 1]) {
    const world = new ReadWorld(['me', 'p2']);
    const bytes = bytesOf(SIZE);
    const record = await world.file(bytes, ['p2']);
    for (const index of [0, 1, 2, 3]) await world.hold('p2', record, index, bytes);
    const pieces = await openFlow(world);
    if (steps > 0) await nextOf(pieces);
    t.true(world.openSources > 0);
    await pieces.return();
    await settle();
    t.is(world.openSources, 0);
    t.is(await nextOf(pieces, 0), undefined);
  }
});

test('pieces: a reader of chunks meets damage in a place and goes on elsewhere', async (t) => {
  const world = new ReadWorld(['me', 'p2']);
  const bytes = bytesOf(SEGMENT);
  const record = await world.file(bytes, ['me']);
  for (const name of ['me', 'p2']) await world.hold(name, record, 0, bytes);
  world.peer('me').cache.corrupt(segmentKey(record, 0), 3);
  const received: number[] = [];
  for await (const chunk of (await readRange(world.reader, PATH)).body) received.push(...chunk);
  t.deepEqual(received, [...bytes]);
  t.is(world.under.readBytes, 0);
});
