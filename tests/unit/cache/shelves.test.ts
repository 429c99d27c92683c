import test from 'ava';
import { Shelves } from '../../../src/cache/sums/shelves.ts';
import { MemoryFileCatalog } from '../../support/memory/memory-file-catalog.ts';
import { recordOf } from './file-catalog-suite.ts';

async function counting(names: readonly string[], options = {}) {
  const catalog = new MemoryFileCatalog();
  await catalog.putAll(names.map((name) => recordOf(name)));
  let readCount = 0;
  const shelves = new Shelves({
    ...options,
    scan: (request) => catalog.scan(request),
    sumOf: ({ length }) => ((readCount += length), length),
  });
  catalog.onChange((changed) => shelves.forget(changed));
  const countOf = async (root: string) => {
    let count = (readCount = 0);
    for await (const { sum } of shelves.below(root)) count += sum;
    return { count, readCount };
  };
  return { catalog, countOf };
}

for (const length of [1000, 10_000]) {
  test(`shelves: after a change among ${length} records, one shelf is read`, async (t) => {
    const { catalog, countOf } = await counting(Array.from({ length }, (_, at) => `r/${at}`));
    t.deepEqual(await countOf('r'), { count: length, readCount: length });
    t.deepEqual(await countOf('r'), { count: length, readCount: 0 });
    await catalog.delete('r/500');
    t.deepEqual(await countOf('r'), { count: length - 1, readCount: 255 });
  });
}

test('shelves: nested roots count exactly their names', async (t) => {
  const below = ['r/a', 'r/a/', 'r/a/\u{10ffff}x'];
  const { countOf } = await counting([...below, 'r/a!', 'r/a.\u{10ffff}x', 'r/a0', 'r0']);
  const counts = [];
  for (const root of ['r/a', 'r', '', 'r/a', 'r/a/', 'r']) counts.push((await countOf(root)).count);
  t.deepEqual(counts, [3, 6, 7, 3, 2, 6]);
});

test('shelves: a sum that a change has overtaken is not kept', async (t) => {
  const { catalog, countOf } = await counting(['r/a']);
  const scan = catalog.scan.bind(catalog);
  catalog.scan = (request) => scan(request).finally(() => catalog.putAll([recordOf('r/b')]));
  t.is((await countOf('r/')).count, 1);
  t.is((await countOf('r/')).count, 2);
});

test('shelves: requests that come together read each record once', async (t) => {
  const { countOf } = await counting(Array.from({ length: 1000 }, (_, at) => `r/${at}`));
  const all = await Promise.all(['r', 'r', 'r'].map(countOf));
  for (const each of all) t.deepEqual(each, { count: 1000, readCount: 1000 });
});

test('shelves: requests for a single name that come together read it once', async (t) => {
  const { countOf } = await counting(['r'], { keepsSingle: true });
  const all = await Promise.all(['r', 'r', 'r'].map(countOf));
  for (const each of all) t.deepEqual(each, { count: 1, readCount: 1 });
});
