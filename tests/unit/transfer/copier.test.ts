import { setImmediate as turn } from 'node:timers/promises';
import test from 'ava';
import { StopController } from '../../../src/base/stop-signal.ts';
import { MIB } from '../../../src/base/units.ts';
import { SegmentCopier } from '../../../src/transfer/copier.ts';
import type { LoadOutcome, LoadRequest } from '../../../src/transfer/load-request.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { CopyProgress } from '../../../src/guests/copy-progress.ts';
import type { SegmentKey } from '../../../src/cache/segment-cache.ts';

/** A copier behind a link of this rate, whose bytes are durable 100 ms after they have passed. */
function linkOf(mibPerSecond: number, cpuCount = 192) {
  const clock = new ManualClock();
  const link = { mibPerSecond, freeAtMs: 0, flyingMib: 0, unitCounts: [] as number[] };
  const outcome = { own: true, filled: true } as LoadOutcome;
  const copier = new SegmentCopier({
    clock,
    cpuCount,
    loader: {
      loadAll: (requests, onLoaded) => {
        const mib = requests.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0) / MIB;
        link.unitCounts.push(requests.length);
        link.flyingMib += mib;
        link.freeAtMs = Math.max(link.freeAtMs, clock.nowMs()) + (1000 * mib) / link.mibPerSecond;
        clock.setTimer(Math.ceil(link.freeAtMs - clock.nowMs()) + 100, () => {
          link.flyingMib -= mib;
          onLoaded(requests.map((request) => ({ request, outcome })));
        });
      },
    },
  });
  const begin = (requests: readonly LoadRequest[]) => {
    const batch = { endedCount: 0 };
    void copier.inUnits([requests], async (unit) => {
      await copier.load(unit, new StopController());
      batch.endedCount += unit.length;
    });
    return batch;
  };
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 20) {
      clock.advance(20);
      await turn();
    }
  };
  return { copier, link, begin, pass };
}

function segments(count: number, lengthBytes = 8 * MIB, weight = 4): LoadRequest[] {
  return Array.from({ length: count }, () => ({ lengthBytes, share: { weight } }) as LoadRequest);
}

test('copier: the window holds a second of the link, within its bounds', async (t) => {
  const flyingMibAt = async (mibPerSecond: number, cpuCount?: number): Promise<number> => {
    const { link, begin, pass } = linkOf(mibPerSecond, cpuCount);
    begin(segments(5000));
    await pass(3000);
    return link.flyingMib;
  };
  t.is(await flyingMibAt(6), 32);
  t.is(await flyingMibAt(400), 400);
  t.is(await flyingMibAt(12_000), 2048);
  t.is(await flyingMibAt(12_000, 2), 64);
});

test('copier: the window shrinks with the link', async (t) => {
  const { link, begin, pass } = linkOf(400);
  begin(segments(5000));
  await pass(2000);
  link.mibPerSecond = 80;
  await pass(8000);
  t.is(link.flyingMib, 80);
});

test('copier: small segments reach the loader by the hundred, and are bounded too', async (t) => {
  const { link, begin, pass } = linkOf(400);
  begin(segments(5000, 1));
  await pass(20);
  t.deepEqual(link.unitCounts, [256, 256, 256, 256]);
});

test('copier: batches share by weight, and one that hangs stops no other', async (t) => {
  const { copier, begin, pass } = linkOf(800);
  void copier.inUnits([segments(100, 8 * MIB, 1)], () => new Promise(() => undefined));
  await pass(20);
  const [low, high] = [begin(segments(900)), begin(segments(900, 8 * MIB, 16))];
  await pass(6000);
  t.true(low.endedCount > 80 && high.endedCount > 3 * low.endedCount, JSON.stringify([low, high]));
});

test('copier: a failed batch begins no further unit, and ends after those that run', async (t) => {
  const { copier } = linkOf(400);
  const counts = { begun: 0, ended: 0 };
  const failing = copier.inUnits([segments(100)], async () => {
    if (++counts.begun === 1) throw new Error('no room');
    await turn();
    counts.ended += 1;
  });
  await t.throwsAsync(failing, { message: 'no room' });
  t.deepEqual(counts, { begun: 4, ended: 3 });
});

test("copier: a guest's copy that waits in the window blames its source only when nothing comes from it", (t) => {
  const clock = new ManualClock();
  const progress = new CopyProgress({
    clock,
    onVerdict: () => undefined,
    isAwaited: () => false,
    loader: {
      receivedBytesOf: ({ index }) =>
        index === 0 ? Math.min(clock.nowMs(), silentFromMs) : undefined,
      isLoading: () => true,
      waitsForCache: false,
    },
  });
  const silentFromMs = clock.nowMs() + 10_000;
  let leftCount = 0;
  for (const index of [0, 1]) {
    const unit = { keys: [{ index } as SegmentKey], guests: ['http://g'], isSelected: true };
    void progress.watch(
      unit,
      new StopController(),
      (_, stop) => new Promise(() => stop.addEventListener('abort', () => (leftCount += 1))),
    );
  }
  clock.advance(10_000);
  t.is(leftCount, 0);
  clock.advance(5000);
  t.is(leftCount, 2);
});
