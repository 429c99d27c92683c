/** The policy for data that is read through, on traces. */
import test from 'ava';
import { seedOf } from '../../support/seed.ts';
import { lru, ringload } from './caches.ts';
import { hitRate, tracesOf } from './traces.ts';

type Name = keyof ReturnType<typeof tracesOf>;

/** The share of the reads, in percent, that the room of the cache allows to hit. */
const SHARES: readonly (readonly [Name, number])[] = [
  ['epochs, 1.5 x, shuffled', 66.7],
  ['epochs, 1.5 x, same order', 66.7],
  ['epochs, 3 x, shuffled', 33.3],
  ['epochs, 3 x, same order', 33.3],
  ['another set of 3 x, from its third epoch', 33.3],
  ['another set of 0.75 x, from its third epoch', 100],
  ['a set of 0.5 x beside a scan, from its fourth epoch', 50],
];

for (const [name, share] of SHARES) {
  test(`traces: ${name} hits within 3 points of the room's share`, async (t) => {
    const trace = tracesOf(seedOf(t))[name]();
    const rate = hitRate(await ringload(trace.reads), trace);
    t.true(rate >= share - 3, `${rate}`);
  });
}

for (const name of ['Zipf 0.7', 'Zipf 0.99'] as const) {
  test(`traces: ${name} hits at least as often as LRU`, async (t) => {
    const trace = tracesOf(seedOf(t))[name]();
    const rate = hitRate(await ringload(trace.reads), trace);
    t.true(rate >= hitRate(lru(trace.reads), trace), `${rate}`);
  });
}
