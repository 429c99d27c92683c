/** The job of a schedule takes the listing of its check, unless something has overtaken that. */
import test, { type ExecutionContext } from 'ava';
import { JOB_DEFAULTS } from '../../../../../src/load/job/spec/spec.ts';
import { ROOT, Story } from '../../../versions/support/story.ts';

const ADDED = `${ROOT}/sub/added`;

/** Runs a schedule after a change. @param meanwhile happens when its check has listed the store */
async function listCountOfRun(
  t: ExecutionContext,
  meanwhile: (story: Story) => Promise<unknown>,
): Promise<number> {
  const story = await Story.open(t, { checkIntervalMs: 0 });
  const { fleet, leader } = story;
  const { schedules } = leader.services!;
  const spec = { ...JOB_DEFAULTS, path: ROOT };
  const first = await fleet.settle('a schedule', schedules.set({ spec, everyMs: 5000 }));
  await story.succeeded(first.jobId);
  story.ufs.put(ADDED, Buffer.from('new'));
  let count = 0;
  let release: (() => void) | undefined;
  story.aroundPage = async (root, list) => {
    const page = await list();
    if (root === ROOT && ++count === 1) await new Promise<void>((resolve) => (release = resolve));
    return page;
  };
  await fleet.until('the check', () => release !== undefined);
  await meanwhile(story);
  release!();
  await fleet.until('a job', () => schedules.known()[0]!.jobId !== first.jobId);
  const id = schedules.known()[0]!.jobId!;
  await story.succeeded(id);
  t.like(story.state.jobs.get(id)!.checkpoint, { pass: 1, counters: { listedFiles: 13 } });
  await story.expect(t);
  return count;
}

test.serial('checked listing: a run with a change lists once, beside other loads', async (t) => {
  const loadOther = (story: Story) => {
    story.ufs.put(`${ROOT}-other/a`, Buffer.from('a'));
    return story.load({ path: `${ROOT}-other` });
  };
  t.is(await listCountOfRun(t, loadOther), 1);
});

test.serial('checked listing: it is void after a load of some of its files', async (t) => {
  const loadNewer = (story: Story) => {
    story.change();
    return story.load({ path: `${ROOT}/sub` });
  };
  t.is(await listCountOfRun(t, loadNewer), 2);
});

test.serial('checked listing: it is void after a change through a peer', async (t) => {
  const write = ({ fleet, leader }: Story) => {
    const { proposer, self: writer } = leader.services!.cluster;
    const group = {
      writer,
      generation: 0,
      sequence: 0,
      mounts: [],
      begun: [],
      open: [],
      closed: [],
    };
    const changes = [{ kind: 'write', path: ADDED }] as const;
    return fleet.settle('a write', proposer.commit({ kind: 'changes.add', ...group, changes }));
  };
  t.is(await listCountOfRun(t, write), 2);
});
