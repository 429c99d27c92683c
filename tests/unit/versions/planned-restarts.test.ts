/** Planned restarts, on simulated peers with the default times. */
import test, { type ExecutionContext } from 'ava';
import type { FleetPeer } from '../../sim/fleet/fleet-peer.ts';
import { Story } from './support/story.ts';

const MINUTE_MS = 60_000;
const SNAPSHOT = { snapshot: true, replicaCount: 2 } as const;

async function published(t: ExecutionContext, furtherCount = 0, replicaCount = 2) {
  const story = await Story.open(t);
  const { fleet } = story;
  for (let count = 0; count < furtherCount; count++) fleet.add().start([story.leader.address]);
  await fleet.pass(10_000);
  await story.load({ ...SNAPSHOT, replicaCount });
  await fleet.pass(10_000);
  const ids = new Map(fleet.peers.map((it) => [it, it.services!.cluster.self]));
  const services = () => fleet.running[0]!.services!;
  return {
    story,
    fleet,
    plan: (withinMs: number, peer?: FleetPeer) =>
      fleet.settle('a plan', services().admin.planRestart(peer && ids.get(peer), withinMs)),
    stateOf: (peer: FleetPeer) =>
      services().cluster.state.current.members.get(ids.get(peer)!)?.state,
    counts: (peers = fleet.peers) => peers.map(({ cache }) => cache.usage().segmentCount),
    stop: (peer: FleetPeer) => fleet.settle('a stop', peer.stop()),
  };
}

const sumOf = (counts: number[]): number => counts.reduce((sum, count) => sum + count, 0);

test('planned restarts: a rolling restart copies nothing, and a further stop is a failure', async (t) => {
  const { story, fleet, plan, stateOf, counts, stop } = await published(t);
  const [before, { epoch }] = [counts(), story.state];
  await plan(3 * MINUTE_MS);
  for (const peer of fleet.peers) {
    await stop(peer);
    await fleet.pass(2 * MINUTE_MS);
    t.is(stateOf(peer), 'suspect');
    await story.expect(t);
    t.deepEqual(counts(), before, peer.address);
    peer.start([]);
    const { id } = peer.announcement(2);
    const knowsStart = ({ services }: FleetPeer) =>
      services?.cluster.state.current.members.get(id)?.generation === 2;
    await fleet.until('its return', () => fleet.peers.every(knowsStart));
  }
  await fleet.pass(10_000);
  t.deepEqual([counts(), story.state.epoch], [before, epoch]);

  await stop(story.third);
  await fleet.pass(10_000);
  t.is(sumOf(counts(fleet.running)), sumOf(before));
});

test('planned restarts: a load of a loaded path waits for the member, and that of a new one does not', async (t) => {
  const { story, fleet, plan, counts, stop } = await published(t);
  const before = counts();
  await plan(10 * MINUTE_MS, story.third);
  await stop(story.third);
  await fleet.pass(5000);
  const id = await story.submit(SNAPSHOT);
  await fleet.pass(MINUTE_MS);
  const status = await fleet.settle('a status', story.leader.services!.jobs.status({ id }));
  t.regex(status?.warning ?? '', /planned restart of/);
  t.deepEqual(counts(), before);
  story.ufs.put('s3://b/new/file', Buffer.from('new'));
  await story.load({ path: 's3://b/new', replicaCount: 2 });
  story.third.start([]);
  await story.succeeded(id);
});

for (const [end, failedCount] of [
  ['its time', 0],
  ['a second failure', 1],
  ['failures that leave no leader', 2],
] as const)
  test(`planned restarts: the copies are made after ${end}`, async (t) => {
    const { story, fleet, plan, stateOf, counts, stop } = await published(t, 2, 2 + failedCount);
    await plan(2 * MINUTE_MS, story.third);
    await stop(story.third);
    await fleet.pass(MINUTE_MS);
    await t.throwsAsync(plan(MINUTE_MS, story.leader), { code: 'conflict' });
    const voters = fleet.running.filter(({ services }) => {
      const { id, voters: all } = services!.cluster.consensus.status();
      return all.includes(id);
    });
    for (const peer of voters.slice(0, failedCount)) peer.powerOff();
    const before = sumOf(counts(fleet.running));
    await fleet.pass(failedCount > 0 ? 20_000 : 70_000);
    t.true(sumOf(counts(fleet.running)) > before);
    t.is(stateOf(story.third), failedCount === 2 ? 'suspect' : 'down');
  });

test('planned restarts: none is planned if a snapshot has its only copy on the member', async (t) => {
  const { story, plan } = await published(t, 0, 1);
  await t.throwsAsync(plan(MINUTE_MS), {
    message: /snapshot 1-\w+ of s3:\S+ cannot be read without/,
  });
  t.false(story.state.members.values().some(({ restart }) => restart));
});
