import test from 'ava';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { RingloadError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { nativeCrc32c } from '../../../src/cache/io/checksums/native-crc32c.ts';
import { MemorySegmentCache } from '../../support/memory/memory-segment-cache.ts';
import { planeOf } from '../../../src/transfer/data-plane.ts';
import { SegmentLoader } from '../../../src/transfer/segment-loader.ts';
import { newMutes } from '../transfer/support.ts';
import { copySegments } from '../../../src/repair/copy-orders.ts';
import { segmentKeyOf } from '../../../src/cache/segment-cache.ts';
import { recordOf } from './support/world.ts';
import { idOf, RecordingLogger } from '../peer/support/fakes.ts';
import { SegmentCopier } from '../../../src/transfer/copier.ts';
import { MIB } from '../../../src/base/units.ts';
import { loaderStandIns } from '../../support/stand-ins/load.ts';

const SEGMENT_BYTES = 1000;

function world(lacking: readonly number[] = []) {
  const cache = new MemorySegmentCache({ capacityBytes: 64 * MIB, crc32c: nativeCrc32c });
  const filled: string[] = [];
  const loader = new SegmentLoader({
    ...loaderStandIns(),
    cache,
    hungPeers: newMutes(),
    logger: silentLogger,
    plane: planeOf({
      fill: async ({ source, extent }) => {
        if (source.kind === 'ufs') throw new Error('the under store was asked');
        filled.push(`${source.endpoint} ${source.key.index} ${source.lengthBytes}`);
        if (lacking.includes(source.key.index)) throw new RingloadError('not_found', 'gone');
        const bytes = new Uint8Array(source.lengthBytes);
        await cache.write(extent, 0, bytes);
        const crc32c = nativeCrc32c(bytes);
        const blockCrc32c = Uint32Array.of(crc32c);
        const { lengthBytes } = source;
        return { crc32c, blockCrc32c, lengthBytes, receivedBytes: lengthBytes };
      },
      close: () => Promise.resolve(),
    }),
  });
  const logger = new RecordingLogger();
  const endpointOf = (peer: string) => (peer === idOf('b') ? 'http://b' : undefined);
  const clock = new ManualClock();
  const told = { copiedCount: 0 };
  const onCopied = (): void => {
    told.copiedCount += 1;
  };
  const options = {
    endLease: () => undefined,
    copier: new SegmentCopier({ loader, clock, cpuCount: 1 }),
    keep: () => Promise.resolve(),
    ...{ endpointOf, clock, logger, onCopied },
    mayStore: () => true,
  };
  return { cache, filled, logger, options, told };
}

const record = recordOf('/f', { sizeBytes: 7_500, segmentSizeBytes: SEGMENT_BYTES });
const sources = [idOf('a'), idOf('b')];

const ordersOf = (...indexes: number[]) => indexes.map((index) => ({ record, index, sources }));

test('copy: all orders of a batch are done, except those of a freed file', async (t) => {
  const { cache, filled, options } = world();
  const freed = { record: recordOf('/freed'), index: 0, sources };
  const mayStore = (each: unknown): boolean => each === record;
  const results = await copySegments({ ...options, mayStore }, [freed, ...ordersOf(0, 1)]);
  t.deepEqual(results, ['failed', 'held', 'held']);
  t.is(filled.length, 2);
  for (const index of [0, 1]) t.truthy(await cache.lookup(segmentKeyOf(record, index)));
});

test('copy: orders that a slow peer has not begun in time are left for the next batch', async (t) => {
  const { options } = world();
  const slow = { ...options, onCopied: () => options.clock.advance(20) };
  const long = recordOf('/long', { sizeBytes: 1100, segmentSizeBytes: 1 });
  const orders = Array.from({ length: 1100 }, (_, index) => ({ record: long, index, sources }));
  const results = await copySegments(slow, orders);
  t.deepEqual([results[0], results.at(-1)], ['held', null]);
});

test('copy: the last segment is as long as the file is', async (t) => {
  const { filled, options } = world();
  await copySegments(options, ordersOf(0, 7));
  t.deepEqual(filled, ['http://b 0 1000', 'http://b 7 500']);
});

test('copy: what is here already counts and is not copied again', async (t) => {
  const { filled, options, told } = world();
  await copySegments(options, ordersOf(1));
  t.deepEqual(await copySegments(options, ordersOf(0, 1)), ['held', 'held']);
  t.is(filled.length, 2);
  t.is(told.copiedCount, 2);
});

test('copy: a segment that cannot be copied does not stop the rest, and is told', async (t) => {
  const { options, logger, told } = world([1]);
  t.deepEqual(await copySegments(options, ordersOf(0, 1, 2)), ['held', 'failed', 'held']);
  t.is(told.copiedCount, 2);
  t.like(logger.lines[0]?.fields, { segment: 1, code: 'not_found' });
});

test('copy: without a known endpoint nothing is copied, least of all from the store', async (t) => {
  const { filled, options } = world();
  t.deepEqual(await copySegments(options, [{ record, index: 0, sources: [idOf('a')] }]), [
    'failed',
  ]);
  t.deepEqual(filled, []);
});
