/** `npm run sim history -- --seeds A..B [--only PATTERN] [--verbose]`: histories in the simulator. */
import { parseArgs } from 'node:util';
import { DRAWN_WRITES, matching } from '../../support/history/stories.ts';
import { parseSeeds } from '../raft/seed-range.ts';
import { FOLLOW_STORY_NAMES, isFollowStory } from './follow-stories.ts';
import { runFollowStory, runHistory, runStory } from './run-history.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1..10' },
    only: { type: 'string', default: '' },
    verbose: { type: 'boolean', default: false },
  },
});
const { first, last } = parseSeeds(values.seeds);
const names = matching(values.only, FOLLOW_STORY_NAMES);
const log = values.verbose ? console.log : undefined;
const counts: Record<string, number> = {};
let failedCount = 0;
for (let seed = first; seed <= last; seed++) {
  for (const name of names) {
    const tally = await (name === DRAWN_WRITES
      ? runHistory(seed, { log })
      : isFollowStory(name)
        ? runFollowStory(seed, name, { log })
        : runStory(seed, name, { log }));
    for (const [what, count] of Object.entries({ ...tally.counts, checks: tally.heldCount })) {
      counts[what] = (counts[what] ?? 0) + count;
    }
    if (tally.failures.length === 0) continue;
    failedCount++;
    console.log(`seed ${seed}, ${name}: ${tally.failures[0]!}`);
    console.log(
      `replay: npm run sim history -- --seeds ${seed}..${seed} --only '${name}' --verbose`,
    );
  }
}
for (const what of Object.keys(counts).sort()) console.log(`  ${what.padEnd(20)} ${counts[what]!}`);
console.log(`${(last - first + 1) * names.length - failedCount} passed, ${failedCount} failed`);
process.exitCode = failedCount > 0 ? 1 : 0;
