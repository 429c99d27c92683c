import test from 'ava';
import { RingloadError } from '../../src/base/errors.ts';
import { peerId, type PeerId } from '../../src/base/ids.ts';
import { SharedRecords } from '../../src/cache/index/shared-records.ts';
import type { FileRequest } from '../../src/data/file-request.ts';
import type { GatheredRange } from '../../src/files/gatherer.ts';
import { ShortReads, type HomeAnswer } from '../../src/files/short-reads.ts';
import { newStore } from '../data/support.ts';
import { ManualClock } from '../support/memory/manual-clock.ts';
import { holdSegment } from './support.ts';

const [ME, HOME] = [peerId('me'), peerId('home')];

const recordOf = (path: string, bytes: Uint8Array) => ({
  ...{ path, sizeBytes: bytes.length, version: 'v1', mtimeMs: 0, segmentSizeBytes: 10 },
  ...{ segmented: true, replicaCount: 1, attributes: [] },
});

const textOf = (found: GatheredRange | undefined): string | undefined =>
  found && Buffer.concat([...(found.chunks as Iterable<Uint8Array>)]).toString();

class World {
  readonly shared = new SharedRecords(1);
  readonly store = newStore();
  readonly clock = new ManualClock();
  readonly served: string[] = [];
  readonly asked: FileRequest[] = [];
  answer: (request: FileRequest) => Promise<HomeAnswer | undefined> = () =>
    Promise.resolve(undefined);
  readonly reads = new ShortReads({
    shared: this.shared,
    stores: {
      storeOf: (path) => {
        if (path.startsWith('s3://b/')) return undefined as never;
        throw new RingloadError('path_not_mounted', path);
      },
    },
    store: this.store,
    placement: () => ({
      self: ME,
      members: [ME, HOME],
      ownersOf: (): readonly PeerId[] => [HOME, ME],
      isReachable: () => true,
    }),
    ask: (_peer, request) => {
      this.asked.push(request);
      return this.answer(request);
    },
    onServed: (from, { length }) => void this.served.push(`${from} ${length}`),
    clock: this.clock,
  });
}

test('short reads: a file with its record in memory comes from this cache', async (t) => {
  const world = new World();
  const bytes = Buffer.from('0123456789abc');
  const record = recordOf('s3://b/a', bytes);
  world.shared.put(record);
  await holdSegment(world.store, record, 1, bytes);
  const read = async (offset: number, length?: number) =>
    textOf(
      await world.reads.read({
        path: record.path,
        range: { offset, ...(length !== undefined && { length }) },
      }),
    );
  t.is(await read(10), 'abc');
  t.is(await read(11, 1), 'b');
  t.is(await read(12, 99), 'c');
  t.is(await read(9, 2), undefined, 'in two segments');
  t.is(await read(0, 2), undefined, 'not in this cache');
  t.is(await read(13), undefined, 'behind the end');
  t.deepEqual(world.served, ['local 3', 'local 1', 'local 1']);
  t.deepEqual(world.asked, []);
});

test('short reads: the home of another file is asked, eight requests at a time', async (t) => {
  const world = new World();
  let most = 0;
  let now = 0;
  world.answer = async ({ path }) => {
    most = Math.max(most, ++now);
    await new Promise((resolve) => setImmediate(resolve));
    now--;
    const bytes = Buffer.from(path);
    return { record: recordOf(path, bytes), bytes };
  };
  const paths = Array.from({ length: 30 }, (_, n) => `s3://b/${n}`);
  const found = await Promise.all(paths.map((path) => world.reads.read({ path })));
  t.deepEqual(found.map(textOf), paths);
  t.is(most, 8);
  await world.reads.read({ path: 's3://b/x', range: { offset: 2, length: 3 } });
  t.deepEqual(world.asked.at(-1)?.range, { kind: 'from', first: 2, last: 4 });
});

test('short reads: a silent home is left alone for a while, a path outside the mounts is refused', async (t) => {
  const world = new World();
  world.answer = () => Promise.reject(new RingloadError('peer_unreachable', 'silent'));
  t.is(await world.reads.read({ path: 's3://b/a' }), undefined);
  t.is(await world.reads.read({ path: 's3://b/a' }), undefined);
  t.is(world.asked.length, 1);
  world.clock.advance(5000);
  await world.reads.read({ path: 's3://b/a' });
  t.is(world.asked.length, 2);
  await t.throwsAsync(world.reads.read({ path: 's3://other/a' }), { message: 's3://other/a' });
});
