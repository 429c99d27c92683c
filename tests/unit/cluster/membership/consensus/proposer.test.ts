import test from 'ava';
import { sleep } from '../../../../../src/base/clock.ts';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { jobId, type PeerId } from '../../../../../src/base/ids.ts';
import { CLUSTER_FORMAT } from '../../../../../src/cluster/state/cluster-format.ts';
import type { Command } from '../../../../../src/cluster/state/commands.ts';
import { PREVIOUS_RELEASE } from '../../../../../src/cluster/state/cluster-format.ts';
import { apply } from '../../../../../src/cluster/state/apply/apply.ts';
import type { Member } from '../../../../../src/cluster/state/records/member.ts';
import { JOINING_MAX_COUNT } from '../../../../../src/cluster/membership/entering/join-pace.ts';
import { Proposer } from '../../../../../src/cluster/membership/consensus/proposer.ts';
import { logFull } from '../../../../../src/raft/calls/pending-call.ts';
import { MemoryWorld, mesh } from '../../links/support/world.ts';
import {
  announcementOf,
  errorOf,
  FakeConsensus,
  idOf,
  memberOf,
  stateOf,
} from '../../../peer/support/fakes.ts';

const COMMAND: Command = { kind: 'member.drain', id: idOf('x'), atMs: 1 };

async function pair(members: readonly Member[] = [], format: number = PREVIOUS_RELEASE.format) {
  const world = new MemoryWorld();
  const peers = [await world.start({ name: 'a' }), await world.start({ name: 'b' })];
  const leader: { id: PeerId | undefined } = { id: idOf('b') };
  const shared = { state: stateOf(members, { format }), hasOldGuests: false };
  const [a, b] = peers.map(({ id, calls }) => {
    const consensus = new FakeConsensus();
    const { clock } = world;
    const proposer = new Proposer({
      limitsOf: () => undefined,
      hasOldGuests: async () => shared.hasOldGuests,
      ...{ consensus, calls, clock, self: id },
      leader: () => leader.id,
      state: () => shared.state,
    });
    return { consensus, proposer, calls };
  });
  if (!a || !b) throw new Error('two peers');
  mesh(peers);
  await world.until('the link', () =>
    peers.every(({ network }) => network.links().some(({ connected }) => connected)),
  );
  return { world, a, b, leader, shared };
}

test('commit: on the leader it is proposed here, elsewhere at the leader', async (t) => {
  const { world, a, b, leader } = await pair();
  b.consensus.onPropose = () => Promise.resolve({ ok: true, value: 'from b' });
  t.is(await world.settle(a.proposer.commit(COMMAND, 5000)), 'from b');
  t.deepEqual(
    b.consensus.proposed.map((text) => ({ ...(JSON.parse(text) as Command), atMs: 1 })),
    [COMMAND],
  );
  t.deepEqual(a.consensus.proposed, []);
  leader.id = idOf('a');
  a.consensus.onPropose = () => Promise.resolve({ ok: true, value: 'from a' });
  t.is(await world.settle(a.proposer.commit(COMMAND, 5000)), 'from a');
  await world.close();
});

test('commit: the leader dates the pins of a peer with a wrong clock, and keeps their length', async (t) => {
  const { world, a, b } = await pair();
  b.consensus.onPropose = () => Promise.resolve({ ok: true, value: null });
  const [beforeMs, atMs] = [world.clock.wallMs(), world.clock.wallMs() - 7_200_000];
  const spec = { path: 's3://b/d', replicaCount: 1 };
  const submit = { kind: 'job.submit', jobId: jobId('j'), spec, activeMaxCount: 1, atMs } as const;
  for (const command of [
    { kind: 'rule.keep', path: spec.path, untilMs: atMs + 5000, atMs } as const,
    { ...submit, keepUntilMs: atMs + 5000 },
  ]) {
    await world.settle(a.proposer.commit(command, 5000));
    const dated = JSON.parse(b.consensus.proposed.at(-1) ?? '') as Record<string, number>;
    t.true(Number(dated['atMs']) >= beforeMs);
    t.is(dated['untilMs'] ?? dated['keepUntilMs'], Number(dated['atMs']) + 5000);
  }
  await world.close();
});

test('commit: a leader appends a command once, however slowly it is committed', async (t) => {
  const { world, b } = await pair();
  b.consensus.onPropose = async (_command, deadlineMs) => {
    await sleep(world.clock, Math.min(deadlineMs, 8000));
    if (deadlineMs < 8000) throw new RingloadError('deadline_exceeded', 'not committed');
    return { ok: true, value: 'done' };
  };
  t.is(await world.settle(b.proposer.commit(COMMAND, 15_000)), 'done');
  t.is(b.consensus.proposed.length, 1);
  await world.close();
});

test('commit: what applying refused is told once, and not tried again', async (t) => {
  const { world, a, b } = await pair();
  const error = { code: 'conflict', message: 'it runs', details: { job: 'j' } } as const;
  b.consensus.onPropose = () => Promise.resolve({ ok: false, error });
  t.like(await errorOf(world.settle(a.proposer.commit(COMMAND, 5000))), error);
  t.is(b.consensus.proposed.length, 1);
  await world.close();
});

for (const code of ['not_leader', 'no_leader', 'deadline_exceeded', 'peer_unreachable'] as const) {
  test(`commit: is tried again after ${code}`, async (t) => {
    const { world, a, b } = await pair();
    let failures = 3;
    b.consensus.onPropose = () =>
      failures-- > 0
        ? Promise.reject(new RingloadError(code, 'not now'))
        : Promise.resolve({ ok: true, value: 'done' });
    t.is(await world.settle(a.proposer.commit(COMMAND, 5000)), 'done');
    t.is(b.consensus.proposed.length, 4);
    await world.close();
  });
}

for (const code of ['overloaded', 'internal', 'payload_too_large'] as const) {
  test(`commit: ${code} is the caller’s to deal with`, async (t) => {
    const { world, a, b } = await pair();
    b.consensus.onPropose = () => Promise.reject(new RingloadError(code, 'no'));
    t.is((await errorOf(world.settle(a.proposer.commit(COMMAND, 5000)))).code, code);
    t.is(b.consensus.proposed.length, 1);
    await world.close();
  });
}

test('commit: a leader whose log is full is not asked again at once', async (t) => {
  const { world, a, b } = await pair();
  b.consensus.onPropose = () => Promise.reject(logFull(7));
  const error = await errorOf(world.settle(a.proposer.commit(COMMAND, 5000)));
  t.like(error, { code: 'no_leader', httpStatus: 503, retryable: true });
  t.is(b.consensus.proposed.length, 1);
  await world.close();
});

test('commit: goes to the next leader while the first does not answer', async (t) => {
  const { world, a, b, leader } = await pair();
  b.consensus.onPropose = () => new Promise(() => undefined);
  a.consensus.onPropose = () => Promise.resolve({ ok: true, value: 'from a' });
  const done = a.proposer.commit(COMMAND, 10_000);
  await world.until('the first attempt', () => b.consensus.proposed.length === 1);
  leader.id = idOf('a');
  t.is(await world.settle(done), 'from a');
  t.true(world.clock.nowMs() < 5000);
  await world.close();
});

test('commit: waits for a leader, and gives up at the deadline with no_leader', async (t) => {
  const { world, a, leader } = await pair();
  leader.id = undefined;
  const startMs = world.clock.nowMs();
  const error = await errorOf(world.settle(a.proposer.commit(COMMAND, 2000)));
  t.is(error.code, 'no_leader');
  const tookMs = world.clock.nowMs() - startMs;
  t.true(tookMs <= 2000 && tookMs > 1700, `${tookMs} ms`);
  await world.close();
});

test('commit: a timer that fires late leaves the error as it is', async (t) => {
  const { world, a, leader } = await pair();
  leader.id = undefined;
  const failed = errorOf(a.proposer.commit(COMMAND, 250));
  world.clock.advance(0);
  await new Promise(setImmediate);
  leader.id = idOf('b');
  world.hub.partition(['a:1'], ['b:2']);
  // The process was stopped: the next attempt begins after its deadline.
  world.clock.advance(60_000);
  t.is((await world.settle(failed)).code, 'no_leader');
  await world.close();
});

test('commit as leader: never leaves this peer', async (t) => {
  const { world, a, b } = await pair();
  a.consensus.onPropose = () => Promise.reject(new RingloadError('not_leader', 'deposed'));
  t.is((await errorOf(world.settle(a.proposer.commitAsLeader(COMMAND)))).code, 'not_leader');
  t.deepEqual([a.consensus.proposed.length, b.consensus.proposed.length], [1, 0]);
  await world.close();
});

const RULE: Command = { kind: 'rule.set', path: 's3://b/d', changes: { pinned: true } };
const reading = (name: string, format: number, given: Partial<Member> = {}): Member =>
  memberOf(name, { reads: { format, generation: 1 }, ...given });

test('commit: a format that the previous release lacks waits for its last member that is not down', async (t) => {
  const format = PREVIOUS_RELEASE.format + 1;
  const { world, a } = await pair([
    reading('a', format),
    reading('c', format - 1, { state: 'suspect' }),
    reading('d', format - 1, { state: 'down' }),
  ]);
  t.throws(
    () => {
      a.proposer.requireFormat(format);
    },
    { code: 'conflict', message: /newer version of Ringload on c:1$/ },
  );
  await world.close();
});

test('commit: the cluster is first raised to the format of the previous release, whatever its members once read', async (t) => {
  const { world, a, b, shared } = await pair([memberOf('a'), memberOf('c', { state: 'down' })], 1);
  b.consensus.onPropose = (text) => {
    const { state, result } = apply(shared.state, JSON.parse(text) as Command);
    shared.state = state;
    return Promise.resolve(result);
  };
  await world.settle(a.proposer.commit(RULE, 5000));
  t.is(shared.state.format, PREVIOUS_RELEASE.format);
  t.is(b.consensus.proposed.length, 2, 'the cluster uses the format, then the command follows');
  await world.settle(a.proposer.commit(RULE, 5000));
  t.is(b.consensus.proposed.length, 3, 'the command alone');
  await world.close();
});

test('commit: a guest of the previous release prevents only the formats that it does not read', async (t) => {
  const { world, a, b, shared } = await pair([
    reading('a', CLUSTER_FORMAT),
    reading('b', CLUSTER_FORMAT),
  ]);
  shared.hasOldGuests = true;
  b.consensus.onPropose = (text) => {
    shared.state = apply(shared.state, JSON.parse(text) as Command).state;
    return Promise.resolve({ ok: true, value: null });
  };
  const proposeIn = (format: number) =>
    world.settle(a.calls.proposeInFormat.ask(idOf('b'), { command: COMMAND, format }));
  await proposeIn(PREVIOUS_RELEASE.format);
  const format = PREVIOUS_RELEASE.format + 1;
  t.like(await errorOf(proposeIn(format)), { code: 'conflict', details: { format } });
  t.is(shared.state.format, PREVIOUS_RELEASE.format);
  await world.close();
});

test('commit: a member that starts again meanwhile is looked at again', async (t) => {
  const { world, b, shared } = await pair([reading('a', 2), reading('b', 2)], 1);
  b.consensus.onPropose = (text) => {
    // The restart of a came first into the log.
    if (b.consensus.proposed.length === 1)
      shared.state = stateOf([reading('a', 2, { generation: 2 }), reading('b', 2)]);
    const { state, result } = apply(shared.state, JSON.parse(text) as Command);
    shared.state = state;
    return Promise.resolve(result);
  };
  await world.settle(b.proposer.commit(RULE, 5000));
  t.is(shared.state.format, PREVIOUS_RELEASE.format);
  t.is(b.consensus.proposed.length, 3);
  await world.close();
});

test('commit: a peer that is too old is neither admitted nor announced, and hears what to do', async (t) => {
  const { world, a, b } = await pair();
  const member = announcementOf('c', { reads: { format: 9, generation: 1 } });
  for (const kind of ['member.admit', 'member.announce'] as const) {
    const error = await errorOf(world.settle(a.proposer.commit({ kind, member, atMs: 0 }, 5000)));
    t.is(error.code, 'peer_refused');
    t.regex(error.message, /peer c:1 .* upgrade the cluster to 0\.9\.0 first/);
  }
  t.deepEqual(b.consensus.proposed, []);
  await world.close();
});

test('commit: the leader lets a bounded number of peers join at a time', async (t) => {
  const { world, a, b, shared } = await pair();
  b.consensus.become({ role: 'leader' });
  const reads = { format: PREVIOUS_RELEASE.format, generation: 1 };
  const admit = async (...names: readonly string[]): Promise<string[]> => {
    const commits = names.map((name) =>
      a.proposer
        .commit({ kind: 'member.admit', member: announcementOf(name, { reads }), atMs: 0 }, 5000)
        .then(
          () => 'admitted',
          (error: unknown) => (error as RingloadError).code,
        ),
    );
    return world.settle(Promise.all(commits));
  };
  const storm = await admit(...Array.from({ length: 40 }, (_, at) => `p${at}`));
  t.is(storm.lastIndexOf('admitted'), JOINING_MAX_COUNT - 1);
  t.is(b.consensus.proposed.length, JOINING_MAX_COUNT);
  t.deepEqual(await admit('p0', 'p20'), ['admitted', 'overloaded'], 'a retry keeps its turn');
  shared.state = stateOf([memberOf('p0'), memberOf('p1', { state: 'joining' })], {
    format: reads.format,
  });
  t.deepEqual(await admit('p20', 'p21'), ['admitted', 'overloaded']);
  await world.until('turns to end', () => world.clock.nowMs() > 16_000);
  t.deepEqual(await admit('p21'), ['admitted'], 'dead joiners block nobody for long');
  await world.close();
});
