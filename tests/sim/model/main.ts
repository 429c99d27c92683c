/**
 * `npm run sim:model -- --seeds A..B [--find PATTERN] [--no-shrink] [--verbose]`: drawn runs of a shared cluster.
 * `--find` takes the excused kinds that match for failures.
 */
import { parseArgs } from 'node:util';
import { parseSeeds } from '../raft/seed-range.ts';
import { drawRun } from './draw.ts';
import { reportOf, textOf } from './failures.ts';
import { play } from './play.ts';

const { values } = parseArgs({
  allowNegative: true,
  options: {
    seeds: { type: 'string', default: '1..10' },
    find: { type: 'string' },
    shrink: { type: 'boolean', default: true },
    verbose: { type: 'boolean', default: false },
  },
});
const { first, last } = parseSeeds(values.seeds);
const sought = values.find === undefined ? undefined : new RegExp(values.find);
const log = values.verbose ? console.log : undefined;
const excusedSeeds = new Map<string, number[]>();
let failedCount = 0;
for (let seed = first; seed <= last; seed++) {
  const run = drawRun(seed);
  const outcome = await play(run, { sought, log: values.shrink ? undefined : log });
  for (const kind of outcome.excused)
    excusedSeeds.set(kind, [...(excusedSeeds.get(kind) ?? []), seed]);
  const { broken } = outcome;
  if (!broken) continue;
  failedCount++;
  console.log(
    values.shrink
      ? await reportOf(run, outcome, { sought, log })
      : `seed ${seed}: ${textOf(broken)}`,
  );
}
for (const [kind, seeds] of excusedSeeds)
  console.log(`excused in ${seeds.length} seeds (${seeds.slice(0, 8).join(', ')}): ${kind}`);
console.log(`${last - first + 1 - failedCount} passed, ${failedCount} failed`);
process.exitCode = failedCount > 0 ? 1 : 0;
