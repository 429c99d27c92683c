import { setImmediate as turn } from 'node:timers/promises';
import test from 'ava';
import { toRingloadError } from '../../../../src/base/errors.ts';
import { peerId } from '../../../../src/base/ids.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { StallWatch } from '../../../../src/base/stall-watch.ts';
import { EMPTY_STATE } from '../../../../src/cluster/state/cluster-state.ts';
import {
  LISTED_FORMAT,
  renamesAfter,
  type RenameCommand,
} from '../../../../src/cluster/state/records/renames.ts';
import { Pauses } from '../../../../src/write/once/pauses.ts';
import { Renamer, type RenamerOptions } from '../../../../src/write/renames/renamer.ts';
import { ReadWorld } from '../../read/engine/support.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';
import { byteWorkIn } from '../../../../src/write/renames/byte-work.ts';

function open(format = LISTED_FORMAT) {
  const { under } = new ReadWorld();
  under.takeWrites();
  const listeners = new Set<() => void>();
  const state = {
    current: EMPTY_STATE,
    onChange: (listener: () => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
  const commit = async (command: RenameCommand) => {
    const { renames } = state.current;
    state.current = {
      ...state.current,
      renames: renamesAfter(renames, command, format) ?? renames,
    };
    for (const listener of [...listeners]) listener();
    return true;
  };
  const stores = { mounts: ['s3://b'], storeOf: () => under };
  const clock = new ManualClock();
  const stalls = new StallWatch(
    clock,
    () => undefined,
    () => undefined,
  );
  /** The next process of the only peer. */
  const start = (generation: number, more: Partial<RenamerOptions> = {}) =>
    new Renamer({
      onMoved: async () => undefined,
      async *cachedBelow() {},
      runner: { peer: peerId('peer-a'), generation },
      state,
      commit,
      catchUp: async () => true,
      currency: { isCutOff: false, check: () => undefined },
      writes: { add: async () => undefined },
      queue: { barrier: async () => true },
      pauses: new Pauses({ clock, stalls, onRefused: () => undefined }),
      stores,
      bytes: byteWorkIn(stores, clock),
      clock,
      logger: silentLogger,
      ...more,
    });
  /** Lets time pass until the work has ended. */
  const during = async <T>(work: Promise<T>): Promise<T> => {
    const ended = work.then(
      () => true,
      () => true,
    );
    while (!(await Promise.race([ended, turn()]))) clock.advance(50);
    return work;
  };
  return { under, state, commit, clock, start, during };
}

const DIRECTORY = { id: 'id', source: 's3://b/tmp', target: 's3://b/step' };
const LATER_MS = 60_000;

/** A checkpoint in `tmp`. As on S3, the version of a file follows from its bytes. */
function withCheckpoint(format?: number) {
  const world = open(format);
  const put = (key: string, text: string, mtimeMs = 0) =>
    world.under.put(`s3://b/${key}`, Buffer.from(text), mtimeMs, text);
  for (const name of ['config', 'kept', 'model']) put(`tmp/${name}`, `${name}-1`);
  /** Without the cluster. `config` has the same bytes again. */
  const writeNext = (): void => {
    put('tmp/config', 'config-1', LATER_MS);
    for (const name of ['model', 'new']) put(`tmp/${name}`, `${name}-2`, LATER_MS);
  };
  const keys = async (): Promise<string> => {
    const { objects } = await world.under.list(
      { root: 's3://b', limit: 99 },
      new AbortController().signal,
    );
    return objects.map(({ path }) => path.slice('s3://b/'.length)).join(' ');
  };
  /** Runs the fault at such a call of the store, after so many others. */
  const at = (operation: string, fault: () => Promise<void> | void, passedCount = 0) =>
    new Promise<void>((resolve) => {
      world.under.onCall = (call) => {
        if (call.operation !== operation || passedCount-- > 0) return;
        world.under.onCall = undefined;
        resolve();
        return fault();
      };
    });
  const outcomeOf = async (renamer: Renamer, rename = DIRECTORY): Promise<string> => {
    try {
      while (!(await world.during(renamer.rename(rename))).isDone);
      return 'done';
    } catch (thrown) {
      return toRingloadError(thrown).code;
    }
  };
  return { ...world, writeNext, keys, at, outcomeOf };
}

const LATER = 'tmp/config tmp/model tmp/new';

for (const [operation, format, outcome, left] of [
  ['write', LISTED_FORMAT, 'partially_failed', `step/kept ${LATER}`],
  ['delete', LISTED_FORMAT, 'done', `step/config step/kept step/model ${LATER}`],
  ['write', LISTED_FORMAT - 1, 'cancelled', 'tmp/config tmp/kept tmp/model tmp/new'],
] as const) {
  test(`renames: after a crash at a ${operation}, no later file moves in format ${format}`, async (t) => {
    const { start, at, writeNext, keys, outcomeOf } = withCheckpoint(format);
    const first = start(1);
    const crashed = at(operation, () => first.close());
    void outcomeOf(first);
    await crashed;
    await turn();
    writeNext();
    const next = start(2);
    t.teardown(() => next.close());
    t.is(await outcomeOf(next), outcome);
    t.is(await keys(), left);
  });
}

test('renames: a peer that wakes from a pause deletes no file that was written again', async (t) => {
  const { start, at, clock, writeNext, keys, outcomeOf } = withCheckpoint();
  const renamer = start(1);
  t.teardown(() => renamer.close());
  void at('delete', () => {
    clock.stall(LATER_MS);
    writeNext();
  });
  t.is(await outcomeOf(renamer), 'done');
  t.is(await keys(), `step/config step/kept step/model ${LATER}`);
});

test('renames: the rename of a file ends with a pause of its peer', async (t) => {
  const { start, at, clock, writeNext, keys, outcomeOf } = withCheckpoint();
  const renamer = start(1);
  t.teardown(() => renamer.close());
  void at('delete', () => {
    clock.stall(LATER_MS);
    writeNext();
  });
  const file = { ...DIRECTORY, source: 's3://b/tmp/config', version: 'config-1' };
  t.is(await outcomeOf(renamer, file), 'cancelled');
  t.is(await keys(), 'step tmp/config tmp/kept tmp/model tmp/new');
});

for (const operation of ['write', 'delete']) {
  test(`renames: after a crash at the last ${operation}, a deleted copy is not made again`, async (t) => {
    const { under, start, at, during, keys, outcomeOf } = withCheckpoint();
    const first = start(1);
    const crashed = at(operation, () => new Promise(() => undefined), 2);
    void first.rename(DIRECTORY).catch(() => null);
    await crashed;
    await turn();
    first.close();
    for (const name of ['config', 'kept', 'model']) under.delete(`s3://b/step/${name}`);
    const before = await during(keys());
    const next = start(2);
    t.teardown(() => next.close());
    t.is(await outcomeOf(next), 'partially_failed');
    t.is(await keys(), before);
    t.regex(before, /tmp\/model$/);
  });
}

for (const cause of ['a pause', 'its client has left']) {
  test(`renames: after ${cause}, the source of a deleted copy stays`, async (t) => {
    const { under, start, at, clock, keys, outcomeOf, state, during } = withCheckpoint();
    const renamer = start(1);
    t.teardown(() => renamer.close());
    const client = new AbortController();
    void at('delete', () => {
      if (cause === 'a pause') clock.stall(LATER_MS);
      else client.abort();
      for (const name of ['config', 'kept', 'model']) under.delete(`s3://b/step/${name}`);
    });
    await during(renamer.rename(DIRECTORY, undefined, client.signal).catch(() => null));
    t.is(await outcomeOf(renamer), 'partially_failed');
    t.is(await keys(), 'tmp/config tmp/kept tmp/model');
    t.is(state.current.renames.records[0]?.copies, undefined);
  });
}

for (const [operation, left] of [
  ['stat', ''],
  ['write', ''],
  ['delete', 'step '],
] as const) {
  test(`renames: that of a file ends when its client leaves at a ${operation}`, async (t) => {
    const { start, at, keys, during } = withCheckpoint();
    const renamer = start(1);
    t.teardown(() => renamer.close());
    const client = new AbortController();
    void at(operation, () => client.abort());
    const file = { ...DIRECTORY, source: 's3://b/tmp/config', version: 'config-1' };
    await t.throwsAsync(during(renamer.rename(file, undefined, client.signal)));
    t.is(await keys(), `${left}tmp/config tmp/kept tmp/model`);
  });
}

test('renames: a store that renames directories by itself takes no later file along', async (t) => {
  const { under, start, writeNext, keys, outcomeOf } = withCheckpoint();
  const first = start(1);
  const crashed = Promise.withResolvers<undefined>();
  let callCount = 0;
  Object.assign(under.writer!, {
    renameDirectory: async () => {
      if (++callCount > 1) return true;
      first.close();
      crashed.resolve(undefined);
      return new Promise(() => undefined);
    },
  });
  void outcomeOf(first);
  await crashed.promise;
  writeNext();
  const next = start(2);
  t.teardown(() => next.close());
  t.is(await outcomeOf(next), 'partially_failed');
  t.deepEqual([callCount, await keys()], [1, `step/kept ${LATER}`]);
});

test('renames: none begins after its client has stopped asking', async (t) => {
  const { start, at, clock, state, during, outcomeOf } = withCheckpoint();
  const renamer = start(1);
  t.teardown(() => renamer.close());
  const listing = Promise.withResolvers<undefined>();
  void at('list', () => listing.promise);
  await during(renamer.rename(DIRECTORY));
  clock.advance(LATER_MS);
  listing.resolve(undefined);
  await turn();
  t.is(state.current.renames.last, 0);
  t.deepEqual([await outcomeOf(renamer), await outcomeOf(renamer)], ['deadline_exceeded', 'done']);
});

test('renames: all peers know of the rename, and have forgotten its target, before the store changes', async (t) => {
  const { start, during, keys } = withCheckpoint();
  const [before, steps] = [await keys(), [] as string[]];
  const note = async (step: string): Promise<true> => {
    if ((await keys()) === before) steps.push(step);
    return true;
  };
  const renamer = start(1, {
    queue: { barrier: () => note('barrier') },
    writes: { add: (paths) => note(paths.join()).then(() => undefined) },
    async *cachedBelow(directory) {
      yield [`${directory}/stale`];
    },
  });
  t.teardown(() => renamer.close());
  while (!(await during(renamer.rename(DIRECTORY))).isDone);
  t.deepEqual(steps, ['barrier', 's3://b/step/stale']);
});

test('renames: a principal with all open renames keeps no other one out', async (t) => {
  const { under, state, commit, start } = open();
  // No rename gets further.
  const renamer = start(1, { queue: { barrier: () => new Promise(() => undefined) } });
  t.teardown(() => renamer.close());
  const rename = async (name: string, count: number) => {
    for (let at = 0; at < count; at++) {
      const source = `s3://b/${name}/${at}`;
      under.put(source, Buffer.from('1'));
      const { version } = await under.stat(source, new AbortController().signal);
      renamer
        .rename({ id: 'id', source, target: `${source}.new`, version }, name)
        .catch(() => null);
    }
    await turn();
  };
  const openOf = (name: string) =>
    state.current.renames.records.filter(({ source, end }) => !end && source.includes(name));
  await rename('ann', 70);
  await rename('bob', 20);
  t.deepEqual([openOf('ann').length, openOf('bob').length], [64, 16]);
  await commit({ kind: 'rename.end', number: openOf('bob')[0]!.number, attempt: 1 });
  await turn();
  t.deepEqual([openOf('ann').length, openOf('bob').length], [64, 16]);
  t.is(state.current.renames.last, 81, 'the end of a rename gives its place to the next one');
});
