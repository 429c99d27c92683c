import test from 'ava';
import { peerId } from '../../../../../src/base/ids.ts';
import {
  MARK_MAX_COUNT,
  RECENT_MAX_COUNT,
} from '../../../../../src/cluster/state/apply/apply-change.ts';
import { ChangesInForce } from '../../../../../src/versions/changes-in-force.ts';
import type { ChangeDraft } from '../../../../../src/cluster/state/records/changes.ts';
import { parseState, serializeState } from '../../../../../src/cluster/state/cluster-state.ts';
import type { Command } from '../../../../../src/cluster/state/commands.ts';
import { sampleOf } from '../../../../support/depth.ts';
import { World } from '../support.ts';

const A = 's3://b/d/a';

function group(changes: readonly ChangeDraft[]): Command {
  return { kind: 'changes.add', writer: peerId('p2'), generation: 1, changes };
}

const written = (...paths: string[]): ChangeDraft[] =>
  paths.map((path) => ({ kind: 'write', path }));

function open(): { world: World; changes: ChangesInForce } {
  const world = new World().found('p1', 'p2');
  const source = {
    get current() {
      return world.state;
    },
    onChange: () => () => undefined,
  };
  return { world, changes: new ChangesInForce(peerId('p1'), source) };
}

test('changes: a write outdates the names of earlier loads, and a removal does not', (t) => {
  const { world, changes } = open();
  world.value(world.submit('j', 's3://b'));
  const [{ createdAtMs } = { createdAtMs: NaN }] = world.state.jobs.values();
  const others: ChangeDraft[] = [
    { kind: 'removal', path: 's3://b/e/a' },
    { kind: 'write', path: 's3://b/t', isDeep: true },
  ];
  world.value(group([...written(A), ...others]));
  const paths = ['s3://b', 's3://b/d', A, 's3://b/d/b', 's3://b/e', 's3://b/t/u/v'];
  const outdated = (atMs: number) =>
    paths.filter((p) => changes.isWrittenSince({ afterChange: 0, submittedMs: atMs }, p));
  t.deepEqual(outdated(createdAtMs), ['s3://b', 's3://b/d', A, 's3://b/t/u/v']);
  t.deepEqual(outdated(createdAtMs + 1), []);
});

const WRITE_COUNT = sampleOf(1_000_000);

test('changes: very many writes leave a bounded state, which forgets none and spares other places', (t) => {
  const { world, changes } = open();
  // Most go to a few directories, and every 50th to one of its own.
  const pathOf = (n: number): string =>
    n % 50 === 0 ? `s3://b/runs/${n % 7}/${n}/out` : `s3://b/logs${n % 3 === 0 ? '' : '/x'}/${n}`;
  for (let first = 1; first <= WRITE_COUNT; first += 1000) {
    const paths = Array.from({ length: 1000 }, (_, at) => pathOf(first + at));
    world.value(group(written(...paths)));
  }
  const { last, recent, marks } = changes.log;
  t.is(last, WRITE_COUNT);
  t.true(recent.length <= RECENT_MAX_COUNT && marks.length <= MARK_MAX_COUNT);
  const text = serializeState(world.state);
  t.true(text.length < 650_000, `${text.length} bytes`);
  t.deepEqual(parseState(text).changes, changes.log);
  const forgotten = [];
  for (let n = 1; n <= last; n += 49) if (changes.numberOf(pathOf(n)) < n) forgotten.push(n);
  t.deepEqual(forgotten, []);
  for (const path of ['s3://b/data/a', 's3://b/a', 's3://b/logs/y/a'])
    t.is(changes.numberOf(path), 0);
});

test('changes: writes, removals and frees share one numbering', (t) => {
  const { world, changes } = open();
  world.value(group([{ kind: 'delete', path: A }]));
  t.deepEqual(world.value(world.free('s3://b/x')), { number: 2 });
  world.value(group([{ kind: 'removal', path: A, version: 'v' }]));
  const { recent } = changes.log;
  t.is(recent.map(({ kind, number }) => `${kind} ${number}`).join(), 'delete 1,free 2,removal 3');
  t.is(changes.standingOf({ path: 's3://b/x/a', afterChange: 1 }), 'freed');
  t.is(changes.standingOf({ path: 's3://b/x', afterFree: 2 }), 'holds');
  t.is(changes.standingOf({ path: A, afterChange: 2 }), 'doubted');
});
