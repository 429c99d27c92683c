/** Ordinary paths follow their store through long stretches without a load or a listing. */
import test from 'ava';
import { sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { FOLLOW_STORY_NAMES } from './follow-stories.ts';
import { runFollowStory } from './run-history.ts';

for (const story of FOLLOW_STORY_NAMES) {
  test.serial(`following: all promises hold when ${story}`, async (t) => {
    t.timeout(600_000);
    for (const seed of seeds(sampleOf(3)))
      t.deepEqual((await runFollowStory(seed, story)).failures, [], `seed ${seed}`);
  });
}

test.serial('following: the judge accepts peers that ask the store at every read', async (t) => {
  t.timeout(600_000);
  for (const seed of seeds(sampleOf(3))) {
    const story = 'the store changes while a member is away, and all peers restart';
    const { failures } = await runFollowStory(seed, story, { asksAlways: true });
    t.deepEqual(failures, [], `seed ${seed}`);
  }
});
