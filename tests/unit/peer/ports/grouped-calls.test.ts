/** The calls and counts of misses, between both their ends in one thread. */
import { setImmediate as turn } from 'node:timers/promises';
import test from 'ava';
import type { PeerId } from '../../../../src/base/ids.ts';
import { DEFAULT_TIMERS } from '../../../../src/base/short-timers.ts';
import { MessageCalls } from '../../../../src/transfer/io/store-thread/thread-calls.ts';
import { calledFiles, fileHandlers } from '../../../../src/peer/ports/file-calls.ts';
import { handleWatch, watchOver } from '../../../../src/peer/ports/watch-calls.ts';
import type { MarkedFile } from '../../../../src/read/engine/records/store-lookups.ts';
import { holdsTogether } from '../../../../src/read/engine/sources/read-network.ts';
import type { SegmentSlice } from '../../../../src/read/engine/sources/segment-slice.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';

const [A, B] = ['a', 'b'] as PeerId[] as [PeerId, PeerId];

function threads() {
  const counts = { toMain: 0, fromMain: 0 };
  const main: MessageCalls = new MessageCalls((message) => {
    counts.fromMain++;
    serving.receive(message);
  });
  const serving = new MessageCalls((message) => {
    counts.toMain++;
    main.receive(message);
  });
  return { counts, main, serving };
}

test('grouped calls: the lookups of a turn take one message each way, with their attributes', async (t) => {
  const { counts, main, serving } = threads();
  const files = {
    find: (path: string) => Promise.resolve({ path }),
    skipsCaches: () => false,
    attributesAtStore: ({ path }: MarkedFile) => Promise.resolve([['name', path]]),
  } as unknown as Parameters<typeof fileHandlers>[0];
  const time = { clock: new ManualClock(), timers: DEFAULT_TIMERS };
  fileHandlers(files, () => Promise.resolve(undefined), time)(main);
  const called = calledFiles(serving);
  const found = await Promise.all(
    ['x', 'y', 'z'].map((path) => called.find(path, undefined, undefined, path !== 'y')),
  );
  t.deepEqual(
    found.map(({ atStore }) => atStore?.attributes?.[0]?.[1]),
    ['x', undefined, 'z'],
  );
  t.deepEqual(counts, { toMain: 1, fromMain: 1 });
});

test('grouped calls: the counts of a turn take one message', async (t) => {
  const { counts, main, serving } = threads();
  const told: unknown[][] = [];
  const tell = (...input: unknown[]): void => void told.push(input);
  handleWatch(main, { onMissed: tell, onRelayed: tell, onAsking: tell, onOpened: tell });
  const watch = watchOver(serving);
  for (const peer of [A, B, A]) {
    watch.onAsking(peer);
    watch.onRelayed(peer, 10);
    watch.onServed('ufs', 10, {} as SegmentSlice, 1);
  }
  watch.onPassedThrough(5);
  watch.onOpened(7);
  await turn();
  t.deepEqual(told, [[3, 35], [7], [A, 20], [B, 10], [A], [B]]);
  t.is(counts.toMain, 1);
});

test('grouped calls: each peer gets one question about the segments of several misses', async (t) => {
  const asked: PeerId[] = [];
  const holds = holdsTogether({
    holds: (peer, keys) => {
      asked.push(peer);
      return Promise.resolve(keys.map(({ index }) => index % 2 === 1));
    },
  });
  const ask = (peer: PeerId, ...indexes: number[]) =>
    holds(
      peer,
      indexes.map((index) => ({ path: 'p', version: 'v', segmentSizeBytes: 1, index })),
    );
  t.deepEqual(await Promise.all([ask(A, 0), ask(B, 1), ask(A, 1, 2)]), [
    [false],
    [true],
    [true, false],
  ]);
  t.deepEqual(await ask(A, 3), [true]);
  t.deepEqual(asked, [A, B, A]);
});
