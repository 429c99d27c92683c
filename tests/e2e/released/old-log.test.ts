/** This version numbers a log of format 6, and applies the writes of earlier releases, as the previous release does. */
import { jobId, peerId } from '../../../src/base/ids.ts';
import { randomInt, SeededRandom } from '../../../src/base/random.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import { PREVIOUS_RELEASE, startsOf } from '../../../src/cluster/state/cluster-format.ts';
import { serializeState, type ClusterState } from '../../../src/cluster/state/cluster-state.ts';
import type { Change } from '../../../src/cluster/state/records/changes.ts';
import type { Write } from '../../../src/compat/later-writes/later-write.ts';
import { writersOf, type IntentGroup } from '../../../src/compat/old-intents.ts';
import { OLD_RULES } from '../../../src/compat/old-log.ts';
import { World } from '../../unit/cluster/state/support.ts';
import { requires } from '../../support/requires.ts';
import { SEED } from '../../support/seed.ts';
import { missingFor, PREVIOUS, previousParts } from './releases.ts';

/** What peers tell each other, or decide by. */
function numbersOf({ changes, lastFree, frees, jobs, snapshots }: ClusterState) {
  const { revision, last, recent, marks, mounts } = changes;
  return {
    ...{ revision, last, mounts, lastFree, frees, jobs, snapshots: [...snapshots] },
    recent: recent.map(({ path, number, loadMs, afterSnapshot }: Change & Write) => {
      return { path, number, loadMs, afterSnapshot };
    }),
    marks: marks.map(({ path, number, isDeep }) => ({ path, number, isDeep })),
    writers: writersOf({ changes }).map(({ id, sequence, intents }) => ({ id, sequence, intents })),
  };
}

function drawCommand(world: World, state: ClusterState, random: SeededRandom, at: number): object {
  const any = <T>(items: readonly T[]): T => items[randomInt(random, items.length)]!;
  const [root, name] = [`s3://b/${any(['d', 'e'])}`, any(['p1', 'p2'])];
  const path = `${root}/${randomInt(random, 9)}`;
  const generation = state.members.get(peerId(name))!.generation;
  const job = any([...state.jobs.values()].filter((it) => it.endedAtMs === undefined));
  const finish = () => {
    const command = world.finish(job.id, job.run, 1, 'SUCCEEDED') as { checkpoint: object };
    const checkpoint = { ...command.checkpoint, kept: { unreached: any([[], [name]]) } };
    return { ...command, checkpoint, listed: { fileCount: 1, bytes: 1, digest: `${at}` } };
  };
  const group = () => ({
    ...{ kind: 'changes.order', writer: name, generation, sequence: at - any([0, 0, 9]) },
    ...{ begun: [{ id: at, paths: [path] }], open: any([[], [at]]), mounts: any([[], [root]]) },
    ...{ written: any([[], [path]]), removed: any([[], [path]]), trees: any([[], [], [root]]) },
  });
  const submit = (more: object) => {
    const command = world.submit(jobId(`j${at}`), root) as { spec: object };
    return { ...command, spec: { ...command.spec, ...more } };
  };
  const id = state.snapshots.get(root)?.snapshots[0]?.id ?? '';
  const member = { ...state.members.get(peerId(name)), generation: generation + 1 };
  return any([
    group,
    group,
    () => submit({ snapshot: true, keepSnapshots: 2 }),
    () => submit({ index: { path } }),
    (job as object | undefined) ? finish : group,
    () => ({ kind: 'cache.free', path: any([root, 's3://b']), evenPinned: random.next() < 0.2 }),
    () => ({ kind: 'cache.freed', peer: name, number: state.lastFree }),
    () => ({ kind: 'snapshot.rollback', root, id, atMs: at }),
    () => ({ kind: 'snapshot.remove', root, id: any([id, undefined]), force: true, atMs: at }),
    () => ({ kind: 'mount.add', mount: { path: 's3://m' } }),
    () => ({ kind: 'mount.remove', path: 's3://m', kept: [], atMs: at }),
    () => world.judge(name, any(['up', 'down'] as const), generation),
    () => ({ kind: 'member.announce', member, atMs: at }),
  ])();
}

requires(missingFor(PREVIOUS))(
  `old log: both versions give the same numbers, also after they have taken each other's state (seed ${SEED})`,
  async (t) => {
    const world = new World().found('p1', 'p2');
    world.value({
      kind: 'cluster.useFormat',
      format: 6,
      starts: startsOf(world.state),
      advice: '',
    });
    const random = new SeededRandom(SEED);
    const parts = await previousParts();
    const released = new parts.ReplicatedState(parts.OLD_RULES);
    const current = new ReplicatedState(OLD_RULES);
    for (const state of [released, current]) state.restore(serializeState(world.state));
    for (let at = 10; at < 1500; at++) {
      const text = JSON.stringify(drawCommand(world, released.current, random, at));
      t.deepEqual(current.apply(text), released.apply(text), text);
      if (at % 7 === 0) t.deepEqual(numbersOf(current.current), numbersOf(released.current), text);
      if (at % 200 === 50) current.restore(released.serialize());
      if (at % 200 === 150) released.restore(current.serialize());
    }
    const overtaken = {
      kind: 'changes.order',
      writer: 'p1',
      generation: 0,
      sequence: 0,
      mounts: ['s3://c'],
    };
    const none = { begun: [], open: [], written: [], removed: [], trees: [] };
    for (const state of [released, current]) state.apply(JSON.stringify({ ...overtaken, ...none }));
    t.deepEqual(numbersOf(current.current), numbersOf(released.current));
    const { changes, lastFree, lastSnapshot } = current.current;
    t.true(changes.last > 100 && lastFree > 50 && lastSnapshot > 10);
  },
);

/** Some groups are large, so that the log folds. Those with `isSeen` are as this version sends them. */
function drawGroup(
  { writer, generation, sequence, begun, open, mounts }: IntentGroup,
  random: SeededRandom,
): object {
  const path = begun[0]!.paths[0]!;
  const seen = random.next() < 0.3 && { isSeen: true };
  const count = random.next() < 0.1 ? 7000 : 1;
  const changes = [
    ...Array.from({ length: count }, (_, at) => ({
      kind: 'write',
      path: `${path}-${at % 50}`,
      ...seen,
    })),
    ...(random.next() < 0.1 ? [{ kind: 'write', path, isDeep: true }] : []),
  ];
  return {
    kind: 'changes.add',
    writer,
    generation,
    sequence,
    begun,
    open,
    closed: [],
    mounts,
    changes,
  };
}

requires(missingFor(PREVIOUS))(
  `old log: both versions keep the same intents, and the same writes on top of snapshots (seed ${SEED})`,
  async (t) => {
    const world = new World().found('p1', 'p2');
    const random = new SeededRandom(SEED);
    const parts = await previousParts();
    const released = new parts.ReplicatedState(parts.OLD_RULES);
    const current = new ReplicatedState(OLD_RULES);
    const first = serializeState({ ...world.state, format: PREVIOUS_RELEASE.format });
    for (const state of [released, current]) state.restore(first);
    let keptCount = 0;
    for (let at = 10; at < 1000; at++) {
      const drawn = drawCommand(world, released.current, random, at);
      const text = JSON.stringify(
        'begun' in drawn ? drawGroup(drawn as IntentGroup, random) : drawn,
      );
      for (const state of [released, current]) state.apply(text);
      const [own, theirs] = [current, released].map(({ current: { changes } }) => {
        return { ...changes, recent: changes.recent.slice(-3) };
      });
      t.deepEqual(own, theirs, text.slice(0, 300));
      keptCount += Math.sign(own!.laterFiles.length);
    }
    t.true(keptCount > 0, 'folded writes were kept');
  },
);
