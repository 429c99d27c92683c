/** What readers cost a store that needs 100 ms for each request, on virtual time. */
import test from 'ava';
import { sleep, type Clock } from '../../../../../src/base/clock.ts';
import { countWhile } from '../../../../../src/base/collections/sorted-map.ts';
import { MIB } from '../../../../../src/base/units.ts';
import { StoreStates } from '../../../../../src/cache/evidence/store-states.ts';
import { PageKeeper } from '../../../../../src/read/engine/checks/page-keeper.ts';
import { SharedPages } from '../../../../../src/read/engine/checks/shared-pages.ts';
import type { PeerId } from '../../../../../src/base/ids.ts';
import type { UnderStores } from '../../../../../src/stores/under-store.ts';
import { VirtualTime } from '../../../../sim/raft/virtual-time.ts';

const ROOT = 's3://b/d';
const LATENCY_MS = 100;

function open(fileCount: number, { listsByKey = true, isLeaderSilent = false } = {}) {
  const time = new VirtualTime();
  const clock: Clock = {
    nowMs: () => time.nowMs,
    wallMs: () => time.nowMs,
    setTimer: (ms, callback) => time.after(ms, callback),
  };
  const files = Array.from({ length: fileCount }, (_, at) => {
    return { path: `${ROOT}/${1e7 + at}`, version: 'v', sizeBytes: 1, mtimeMs: 0 };
  });
  const boundMs = Math.max(60_000, fileCount);
  const counts = { lookups: 0, running: 0, mostRunning: 0, starts: [] as string[] };
  const keeper = new PageKeeper({
    stores: { mounts: ['s3://b'], storeOf: () => ({ listsByKey }) } as unknown as UnderStores,
    browse: async (_mount, { after = '', limit }) => {
      counts.starts.push(after);
      counts.mostRunning = Math.max(counts.mostRunning, ++counts.running);
      await sleep(clock, LATENCY_MS);
      counts.running--;
      const from = countWhile(files, ({ path }) => path <= after);
      return {
        objects: files.slice(from, from + limit),
        groups: [],
        done: from + limit >= fileCount,
      };
    },
    reach: { isOut: () => false },
    bounds: { rootOf: () => ({ root: ROOT, fileCount }) },
    intervalMs: 60_000,
    clock,
  });
  const states = new StoreStates(32 * MIB, () => time.nowMs);
  states.bounds.set([{ path: ROOT, boundMs, store: 0 }]);
  states.longestBoundMs = boundMs;
  const pages = new SharedPages({
    states,
    own: keeper,
    call: { ask: () => new Promise(() => undefined) },
    leader: () => (isLeaderSilent ? ('leader' as PeerId) : undefined),
    patienceMs: 500,
    clock,
  });
  /** As `RecordTest` does it. Each reader has a file every `pauseMs`, in random order. */
  const read = async (readerCount: number, pauseMs: number, ms: number) => {
    const untilMs = time.nowMs + ms;
    let position = counts.lookups;
    const reader = async () => {
      while (time.nowMs < untilMs) {
        await sleep(clock, pauseMs);
        const file = files[(position++ * 104_729) % fileCount]!;
        pages.renewDue();
        if (states.validMs(file) === 0) await pages.fetch(file.path, 1);
        if (states.validMs(file) > 0) continue;
        counts.lookups++;
        await sleep(clock, LATENCY_MS);
      }
    };
    const reading = Promise.all(Array.from({ length: readerCount }, reader));
    while (await time.step(untilMs + 1000));
    await reading;
  };
  return { files, counts, read };
}

test('page keeper: a cold path is listed in parallel, about once, and from names that the store has', async (t) => {
  const { files, counts, read } = open(200_000);
  await read(14, 20, 3000);
  const { lookups, starts } = counts;
  t.is(counts.mostRunning, 16);
  t.true(starts.length <= 1.3 * 200, `${starts.length} pages`);
  t.true(new Set(starts).isSubsetOf(new Set(['', ...files.map(({ path }) => path)])));
  await read(14, 20, 2000);
  t.true(counts.lookups <= lookups + 20, `${counts.lookups - lookups} more lookups`);
});

for (const [name, settings] of Object.entries({
  'a bucket': {},
  'a store that lists only from its start': { listsByKey: false },
  'a bucket, beside a leader that hangs,': { isLeaderSilent: true },
}))
  test(`page keeper: ${name} is listed once in half the bound while it is read`, async (t) => {
    const { counts, read } = open(5000, settings);
    await read(2, 200, 10_000);
    const [{ lookups }, firstCount] = [counts, counts.starts.length];
    await read(2, 200, 180_000);
    t.deepEqual([firstCount, counts.lookups], [5, lookups]);
    t.true(counts.starts.length <= 7 * 5, `${counts.starts.length} pages`);
  });
