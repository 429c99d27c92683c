/** `npm run sim:history -- --seeds A..B [--verbose]`: histories in the simulator. */
import { parseArgs } from 'node:util';
import { parseSeeds } from '../raft/seed-range.ts';
import { runHistory } from './run-history.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1..10' },
    verbose: { type: 'boolean', default: false },
  },
});
const { first, last } = parseSeeds(values.seeds);
const counts: Record<string, number> = {};
let failedCount = 0;
for (let seed = first; seed <= last; seed++) {
  const tally = await runHistory(seed, values.verbose ? { log: console.log } : {});
  for (const [what, count] of Object.entries({ ...tally.counts, checks: tally.heldCount })) {
    counts[what] = (counts[what] ?? 0) + count;
  }
  if (tally.failures.length === 0) continue;
  failedCount++;
  console.log(`seed ${seed}: ${tally.failures[0]!}`);
  console.log(`replay: npm run sim:history -- --seeds ${seed}..${seed} --verbose`);
}
for (const what of Object.keys(counts).sort()) console.log(`  ${what.padEnd(20)} ${counts[what]!}`);
console.log(`${last - first + 1 - failedCount} passed, ${failedCount} failed`);
process.exitCode = failedCount > 0 ? 1 : 0;
