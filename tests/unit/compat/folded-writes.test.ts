/** What the state keeps of the writes that an earlier release has made on top of snapshots. */
import test from 'ava';
import { peerId } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { RECENT_MAX_COUNT } from '../../../src/cluster/state/apply/apply-change.ts';
import { DATA_SETS_FORMAT } from '../../../src/cluster/state/cluster-format.ts';
import type { Command } from '../../../src/cluster/state/commands.ts';
import type { ChangeDraft } from '../../../src/cluster/state/records/changes.ts';
import type { SnapshotRecord } from '../../../src/cluster/state/snapshots/snapshot-record.ts';
import { LATER_MAX_CHARS } from '../../../src/compat/later-writes/folded-writes.ts';
import { SnapshotWrites } from '../../../src/compat/later-writes/snapshot-writes.ts';
import { OLD_RULES } from '../../../src/compat/old-log.ts';
import { ChangesInForce } from '../../../src/versions/changes-in-force.ts';
import { World } from '../cluster/state/support.ts';

const A = 's3://b/d/a';

function group(changes: readonly ChangeDraft[]): Command {
  const empty = { sequence: 0, begun: [], open: [], closed: [], mounts: [] };
  return { kind: 'changes.add', writer: peerId('p2'), generation: 1, ...empty, changes };
}

const written = (...paths: string[]): ChangeDraft[] =>
  paths.map((path) => ({ kind: 'write', path }));

function give(world: World, command: Command): void {
  world.state = OLD_RULES.apply(world.state, command).state;
}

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

function withSnapshot(world: World, root: string): SnapshotRecord {
  const snapshot = {
    id: '1',
    number: 1,
    space: `@1.${root}`,
    holders: [],
  } as unknown as SnapshotRecord;
  const snapshots = world.state.snapshots.with({
    root,
    current: '1',
    snapshots: [snapshot],
  });
  world.state = { ...world.state, snapshots, lastSnapshot: 1 };
  return snapshot;
}

function flood(world: World, pathOf: (n: number) => string, count: number): void {
  for (let first = 0; first < count; first += 1000) {
    const paths = Array.from({ length: 1000 }, (_, at) => pathOf(first + at));
    give(world, group(written(...paths)));
  }
}

test('folded writes: a fold keeps exactly the files that were written below a snapshot', (t) => {
  const { world, changes } = open();
  const snapshot = withSnapshot(world, 's3://b/d');
  const writes = new SnapshotWrites(changes, silentLogger);
  give(world, group(written(A, `${A}-`, `${A}/below`)));
  flood(world, (n) => `s3://b/other/${n}`, 2 * RECENT_MAX_COUNT);
  t.is(changes.log.laterFiles.length, 3);
  t.true(writes.has(snapshot, A));
  t.false(writes.has(snapshot, 's3://b/d/b') || writes.has({ number: 2 }, A));
  t.deepEqual(writes.list(snapshot, { root: A, limit: 10 }).items, [
    { path: A },
    { path: `${A}/below` },
  ]);
  t.like(writes.list(snapshot, { root: 's3://b/d', after: A, limit: 1 }), {
    items: [{ path: `${A}-` }],
    end: `${A}-`,
  });
  give(world, { kind: 'snapshot.remove', root: 's3://b/d', force: false, atMs: 1 });
  t.deepEqual(changes.log.laterFiles, []);
});

test('folded writes: a write of this release, or one that a check has found, lies on no snapshot', (t) => {
  const { world, changes } = open();
  const snapshot = withSnapshot(world, 's3://b/d');
  give(world, group([{ kind: 'write', path: A, isSeen: true }]));
  t.false(new SnapshotWrites(changes, silentLogger).hasAny(snapshot, 's3://b/d'));
});

test('folded writes: the end of a snapshot without written files leaves the list of the others as it is', (t) => {
  const { world, changes } = open();
  for (const root of ['s3://b/d', 's3://b/e', 's3://b/f']) withSnapshot(world, root);
  give(world, group(written(A, 's3://b/e/a')));
  flood(world, (n) => `s3://b/other/${n}`, RECENT_MAX_COUNT);
  const { laterFiles } = changes.log;
  give(world, { kind: 'snapshot.remove', root: 's3://b/f', force: false, atMs: 1 });
  t.is(changes.log.laterFiles, laterFiles);
  give(world, { kind: 'snapshot.remove', root: 's3://b/e', force: false, atMs: 1 });
  t.deepEqual(changes.log.laterFiles, laterFiles.slice(0, 1));
});

test('folded writes: a folded write keeps its place before or after the listing of a snapshot, and its delete', (t) => {
  const { world, changes } = open();
  world.state = { ...world.state, format: DATA_SETS_FORMAT };
  withSnapshot(world, 's3://b/d');
  const writes = new SnapshotWrites(changes, silentLogger);
  const [lock, raced] = ['s3://b/d/lock', 's3://b/d/raced'];
  const add = (...drafts: ChangeDraft[]): number => {
    give(world, group(drafts));
    return world.state.changes.last;
  };
  const listed = { number: 1, afterChange: add(...written(A, lock)) };
  const result = { afterChange: listed.afterChange, file: null };
  add(...written(raced));
  add({ kind: 'delete', path: lock, result }, { kind: 'delete', path: raced, result });
  const seen = () => ({
    onTop: [A, lock, raced].filter((path) => writes.has(listed, path)),
    listed: writes.list(listed, { root: 's3://b/d', limit: 9 }).items.map(({ path }) => path),
    left: [lock, raced].map((path) => writes.leftAt(path)),
  });
  const expected = { onTop: [lock, raced], listed: [lock, raced], left: [null, undefined] };
  t.deepEqual(seen(), expected);
  flood(world, (n) => `s3://b/other/${n}`, 2 * RECENT_MAX_COUNT);
  t.is(changes.log.laterFiles.length, 3);
  t.deepEqual(seen(), expected);
  add(...written(lock));
  t.is(writes.leftAt(lock), undefined);
});

test('folded writes: beyond their limit, one directory stands for the written files of the fullest root', (t) => {
  const { world, changes } = open();
  const snapshot = withSnapshot(world, 's3://b/d');
  withSnapshot(world, 's3://b/full');
  const warned: unknown[] = [];
  const warn = (_: string, fields: unknown) => warned.push(fields);
  const writes = new SnapshotWrites(changes, { ...silentLogger, warn });
  const forgotten: string[] = [];
  changes.onChange(({ roots }) => forgotten.push(...roots));
  const pathOf = (n: number): string => `s3://b/full/out/${n % 9}/${String(n).padEnd(1000, 'x')}`;
  give(world, group(written(A)));
  flood(world, pathOf, LATER_MAX_CHARS / 1000 + RECENT_MAX_COUNT);
  t.deepEqual(changes.log.laterTrees, [['s3://b/full/out', 1]]);
  t.true(forgotten.includes('s3://b/full/out'), 'the serving threads hear of it');
  t.deepEqual(warned, [{ path: 's3://b/full/out' }]);
  t.true(writes.has(snapshot, pathOf(0)) && writes.has(snapshot, A));
  t.false(writes.has(snapshot, 's3://b/full/in') || writes.has(snapshot, 's3://b/d/b'));
});
