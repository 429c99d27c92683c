/** The intents that peers of 0.9.0 send, and the journal that they have stored. */
import test from 'ava';
import { peerId } from '../../../src/base/ids.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import { serializeState } from '../../../src/cluster/state/cluster-state.ts';
import { writersOf, type IntentGroup } from '../../../src/compat/old-intents.ts';
import { unorderedIn } from '../../../src/compat/old-journal.ts';
import { OLD_RULES } from '../../../src/compat/old-log.ts';
import { ChangesInForce } from '../../../src/versions/changes-in-force.ts';
import { World } from '../cluster/state/support.ts';

const [A, B] = ['s3://b/d/a', 's3://b/d/b'];
const WRITER = peerId('p2');
const BEGIN = { begun: [{ id: 1, paths: [A] }], open: [1] };

function group(sequence: number, parts: Partial<IntentGroup>): object {
  const empty = { begun: [], open: [], closed: [], changes: [], mounts: [] };
  return { kind: 'changes.add', writer: WRITER, generation: 1, sequence, ...empty, ...parts };
}

function open() {
  const world = new World().found('p1', 'p2');
  const state = new ReplicatedState(OLD_RULES);
  state.restore(serializeState(world.state));
  return {
    world,
    changes: new ChangesInForce(peerId('p1'), state),
    apply: (command: object) => state.apply(JSON.stringify(command)),
    openCount: () => writersOf(state.current).flatMap(({ intents }) => intents).length,
  };
}

test('old intents: a start that is committed again after the end opens nothing', (t) => {
  const { changes, apply, openCount } = open();
  apply(group(1, BEGIN));
  apply(group(2, BEGIN));
  t.deepEqual([openCount(), changes.log.last], [1, 0]);
  apply(group(3, { closed: [1], changes: [{ kind: 'write', path: A }] }));
  apply(group(1, BEGIN));
  t.deepEqual([openCount(), changes.log.last], [0, 1]);
});

const LOSSES: Record<string, (world: World) => object> = {
  'announces a new start': ({ state }) => ({
    kind: 'member.announce',
    member: { ...state.members.get(WRITER), generation: 2 },
    atMs: 9,
  }),
  'sends a group after an upgrade': () => group(0, { generation: 2 }),
  'is down': (world) => world.judge('p2', 'down'),
  'is removed': () => ({ kind: 'member.remove', id: WRITER, atMs: 9 }),
  'is a guest that is gone': () => ({ kind: 'guests.forget', ids: [WRITER] }),
};

for (const [loss, commandOf] of Object.entries(LOSSES)) {
  test(`old intents: one counts as written when its writer ${loss}`, (t) => {
    const { world, changes, apply, openCount } = open();
    apply(group(7, BEGIN));
    apply(world.judge('p2', 'suspect'));
    t.deepEqual([openCount(), changes.doubts({ path: A })], [1, false]);
    apply(commandOf(world));
    t.deepEqual([openCount(), changes.doubts({ path: A })], [0, true]);
  });
}

test('old journal: each write enters the log once, and none that its writer has entered', (t) => {
  const { changes, apply } = open();
  apply(group(5, { changes: [{ kind: 'write', path: A }] }));
  const origin = { writer: WRITER, generation: 1, sequence: 4, after: 0 };
  const journal = [
    ['written', [A, B], origin],
    ['written', [B]],
    ['trees', ['s3://c']],
  ] as const;
  t.deepEqual(unorderedIn(journal, changes), [
    { kind: 'write', path: B },
    { kind: 'write', path: 's3://c', isDeep: true },
  ]);
});
