/** Only an immutable path takes a load that keeps deleted files. */
import test from 'ava';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import { PATHS, ROOT, Story } from '../versions/support/story.ts';

const SPEC = { ...JOB_DEFAULTS, path: ROOT, keepDeleted: true } as const;
const REFUSAL = { code: 'conflict', message: /--keep-deleted needs an immutable path/ };

test.serial(
  'keep deleted: a new schedule needs an immutable path, and a stored one goes on',
  async (t) => {
    const story = await Story.open(t);
    const { fleet } = story;
    const { schedules, cache } = story.leader.services!;
    const set = () => fleet.settle('a schedule', schedules.set({ spec: SPEC, everyMs: 5000 }));
    await t.throwsAsync(set(), REFUSAL);
    await story.makeImmutable();
    await story.succeeded((await set()).jobId);

    await fleet.settle('the end of the rule', cache.setRule(ROOT, { freshness: null }));
    await t.throwsAsync(set(), REFUSAL);
    story.change();
    const runs = () => [...story.state.jobs.values()].filter(({ state }) => state === 'SUCCEEDED');
    await fleet.until('a further run', () => runs().length > 1);
    t.true(runs().every(({ spec }) => spec.keepDeleted));
  },
);

test.serial('keep deleted: the lines of an index file count, and not its own path', async (t) => {
  const story = await Story.open(t);
  const path = `${ROOT}-index`;
  story.ufs.put(path, Buffer.from(`${PATHS[0]!}\n`));
  const index = { path, index: { version: '', sizeBytes: 0 }, keepDeleted: true } as const;
  await t.throwsAsync(story.load(index), REFUSAL);
  await story.makeImmutable();
  await story.load(index);
});
