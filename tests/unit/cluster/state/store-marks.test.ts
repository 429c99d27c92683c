import test from 'ava';
import { marksOfStore } from '../../../../src/cluster/state/store-marks.ts';
import { World } from './support.ts';

test('store marks: they spare the stores inside, and name no whole scheme', (t) => {
  const world = new World().found('p1');
  for (const name of ['out', 'inner/data']) world.value(world.submit(name, `s3://b/${name}`));
  const marked = (store: string, ...others: string[]): string[] =>
    marksOfStore(world.state, store, [store, ...others]).map(({ path }) => path);
  t.deepEqual(marked('s3://b', 's3://c'), ['s3://b']);
  t.deepEqual(marked('s3://b', 's3://b/inner'), ['s3://b/out']);
  t.deepEqual(marked('s3://b/out/live', 's3://b/out/live/inner'), ['s3://b/out/live']);
  t.deepEqual(marked('s3://'), ['s3://b/out', 's3://b/inner/data']);
});
