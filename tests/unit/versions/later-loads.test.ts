/** A load gets what it has asked for, and what earlier loads of its files have. */
import test from 'ava';
import { segmentKeyOf } from '../../../src/cache/segment-cache.ts';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import { PATHS, ROOT, Story } from './support/story.ts';

function copyCountOf({ fleet, ufs }: Story, path: string): number {
  const key = segmentKeyOf({ ...JOB_DEFAULTS, ...ufs.current(path)! }, 0);
  return fleet.peers.filter(({ cache }) => !cache.lacks(key)).length;
}

test.serial('later loads: a follow-up brings a change and its copies', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader } = story;
  let release: (() => void) | undefined;
  story.aroundPage = async (_, list) => {
    const page = await list();
    if (!release) await new Promise<void>((resolve) => (release = resolve));
    return page;
  };
  const first = await story.submit();
  await fleet.until('its listing', () => release !== undefined);
  story.ufs.put(`${ROOT}/new`, Buffer.from('new'));
  const { jobs } = leader.services!;
  const late = await fleet.settle(
    'a submit',
    jobs.submit({ ...JOB_DEFAULTS, path: ROOT, replicaCount: 2 }),
  );
  const id = late.followUpJobId!;
  const warning = `the load waits for job ${first}, which loads the same`;
  t.like(await fleet.settle('its status', jobs.status({ id })), { state: 'WAITING', warning });
  release!();
  await story.succeeded(id);
  t.true([...PATHS, `${ROOT}/new`].every((path) => copyCountOf(story, path) === 2));
});

test.serial('later loads: changed files keep the copies of a load of only them', async (t) => {
  const story = await Story.open(t);
  story.inherits = true;
  await story.load({ path: `${ROOT}/sub`, include: ['*.bin'], replicaCount: 3 });
  for (let round = 0; round < 2; round++) {
    story.change();
    // A check takes the records first.
    if (round > 0) await story.fleet.pass(70_000);
    await story.load();
    await story.expect(t);
    await story.fleet.pass(10_000);
    t.deepEqual(
      PATHS.map((path) => copyCountOf(story, path)),
      PATHS.map((path) => (path.endsWith('bin') ? 3 : 1)),
    );
  }
});

test.serial('later loads: inherited copies do not wait for a silent member', async (t) => {
  const story = await Story.open(t);
  story.inherits = true;
  await story.load({ replicaCount: 3 });
  story.third.powerOff();
  const id = await story.submit();
  await story.succeeded(id);
  t.like(story.state.jobs.get(id), { run: 2, wantedCount: 3, spec: { replicaCount: 2 } });
  t.is(story.state.members.get(story.third.id)?.state, 'suspect');
});

test.serial('later loads: a removal that arrives late leaves what they have loaded', async (t) => {
  const story = await Story.open(t);
  const { fleet, leader } = story;
  const { reader, cluster } = leader.services!;
  await story.load();
  const record = await fleet.settle('a lookup', reader.find(PATHS[0]!));
  const copiesAfter = async (knownTo: number): Promise<number> => {
    const members = [...story.state.members.keys()];
    await fleet.settle(
      'a removal',
      cluster.calls.deletedRemove.askAll(members, [{ ...record, knownTo }]),
    );
    const found = await fleet.settle('a lookup', reader.find(record.path));
    return found.source === 'catalog' ? copyCountOf(story, record.path) : 0;
  };
  const before = story.state.changes.last;
  await story.load();
  t.is(await copiesAfter(before), 1);
  t.is(await copiesAfter(story.state.changes.last), 0);
});
