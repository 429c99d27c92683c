/** All promises hold while disks are sick, and the stories notice if repair does not hear of it. */
import test from 'ava';
import { LossNews } from '../../../src/repair/loss-news.ts';
import { IS_CAMPAIGN, sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { replaced } from '../cluster/planted-bugs.ts';
import { DISK_STORIES, type DiskStory } from './disk-stories.ts';
import { runDiskStory } from './run-history.ts';

const SEEDS = seeds(sampleOf(4));
const LOSSES: DiskStory = 'one disk after the other is lost without the store';
const STORIES = Object.keys(DISK_STORIES) as DiskStory[];

for (const story of IS_CAMPAIGN ? STORIES : [LOSSES]) {
  test.serial(`disks: all promises hold when ${story}`, async (t) => {
    t.timeout(600_000);
    for (const seed of SEEDS)
      t.deepEqual((await runDiskStory(seed, story)).failures, [], `seed ${seed}`);
  });
}

if (IS_CAMPAIGN)
  test.serial(
    'disks: the checker finds that the copies of a sick disk are not restored',
    async (t) => {
      t.timeout(600_000);
      t.teardown(replaced(LossNews.prototype, 'tell', () => () => undefined)());
      const { failures } = await runDiskStory(1, LOSSES);
      t.regex(failures[0] ?? 'nothing', /^loaded stays readable:/);
    },
  );
