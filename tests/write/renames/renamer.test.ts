import { setImmediate as turn } from 'node:timers/promises';
import test from 'ava';
import { peerId } from '../../../src/base/ids.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { EMPTY_STATE } from '../../../src/cluster/state/cluster-state.ts';
import { renamesAfter, type RenameCommand } from '../../../src/cluster/state/records/renames.ts';
import { Renamer } from '../../../src/write/renames/renamer.ts';
import { ReadWorld } from '../../read/engine/support.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';
import { byteWorkIn } from '../../../src/write/renames/byte-work.ts';

test('renames: a principal with all open renames keeps no other one out', async (t) => {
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
    state.current = { ...state.current, renames: renamesAfter(renames, command) ?? renames };
    for (const listener of [...listeners]) listener();
  };
  const stores = { mounts: ['s3://b'], storeOf: () => under };
  const renamer = new Renamer({
    onMoved: async () => undefined,
    shown: { isHidden: async () => false, async *publishedBelow() {} },
    isMixedSource: async () => false,
    async *cachedBelow() {},
    runner: { peer: peerId('peer-a'), generation: 1 },
    state,
    commit,
    catchUp: async () => true,
    // No rename gets further.
    writes: { begin: () => new Promise(() => undefined) },
    guard: { admitReplace: async () => undefined },
    stores,
    bytes: byteWorkIn(stores, new ManualClock()),
    clock: new ManualClock(),
    logger: silentLogger,
  });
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
