/** What 0.8.0 stores for its loads stays while a peer can go back, and goes with cluster format 12. */
import test from 'ava';
import { silentLogger } from '../../../src/base/logger.ts';
import { WITNESS_SPACE, nameOf, type FileRecord } from '../../../src/cache/file-catalog.ts';
import { ReplicatedState } from '../../../src/cluster/membership/consensus/replicated-state.ts';
import { serializeState } from '../../../src/cluster/state/cluster-state.ts';
import { startsOf } from '../../../src/cluster/state/cluster-format.ts';
import { OLD_RULES } from '../../../src/compat/old-log.ts';
import { OldWitnesses } from '../../../src/compat/old-witnesses.ts';
import { World } from '../cluster/state/support.ts';
import { drainMicrotasks } from '../peer/support/fakes.ts';
import { MemoryFileCatalog } from '../../support/memory/memory-file-catalog.ts';

function open() {
  const world = new World().found('p1');
  const state = new ReplicatedState(OLD_RULES);
  state.restore(serializeState({ ...world.state, format: 11 }));
  const give = (command: object) => state.apply(JSON.stringify(command));
  const useFormat = () =>
    give({ kind: 'cluster.useFormat', format: 12, starts: startsOf(state.current), advice: '' });
  return { world, state, give, useFormat };
}

test('old loads: a record has a holding until format 12, and none afterwards', (t) => {
  const { world, state, give, useFormat } = open();
  const load = (id: string): void => {
    give(world.submit(id, `s3://b/${id}`));
    give(world.finish(id, 1, 1, 'SUCCEEDED'));
  };
  const haveHoldings = () => state.current.loadedPaths?.map((it) => 'held' in it);
  load('a');
  t.deepEqual(haveHoldings(), [true]);
  useFormat();
  load('b');
  t.deepEqual(haveHoldings(), [false, false]);
});

test('old loads: the records of witnesses go with format 12', async (t) => {
  const { state, useFormat } = open();
  const catalog = new MemoryFileCatalog();
  const plain = { path: 's3://b/0', version: '1' } as FileRecord;
  const witnessed = Array.from({ length: 1500 }, (_, at) => ({
    ...plain,
    path: `s3://b/${at}`,
    space: WITNESS_SPACE,
  }));
  await catalog.putAll([plain, ...witnessed]);
  const witnesses = new OldWitnesses({ cluster: { state }, catalog, logger: silentLogger });
  await drainMicrotasks();
  t.is(await catalog.count(), 1501);
  useFormat();
  await drainMicrotasks();
  await witnesses.close();
  t.deepEqual((await catalog.scan({ root: '', limit: 9 })).map(nameOf), [plain.path]);
});
