import test from 'ava';
import { jobId } from '../../../src/base/ids.ts';
import { HeldSummaries } from '../../../src/cache/io/catalogue/held-summaries.ts';
import { recordOf } from '../file-catalog-suite.ts';

test('held summaries: records are read again only after a change below the root', async (t) => {
  const holder = jobId('j/1.1');
  const entries = [{ ...recordOf('r/a'), heldBy: [holder] }];
  let scanCount = 0;
  const summaries = new HeldSummaries(() => {
    scanCount += 1;
    return Promise.resolve([...entries]);
  });
  const first = await summaries.inventory(holder, 'r');
  summaries.forget(['q/a', 's/a']);
  t.deepEqual([await summaries.inventory(holder, 'r'), scanCount], [first, 1]);
  t.deepEqual(
    ['r', 'r/a', 'r2', ''].map((root) => summaries.holdsAll(holder, root)),
    [true, true, false, false],
  );

  summaries.forget(['q/a', 'r/b']);
  const during = summaries.inventory(holder, 'r');
  entries.push({ ...recordOf('r/b'), heldBy: [] });
  summaries.forget(['r/b']);
  await during;
  t.false(summaries.holdsAll(holder, 'r'), 'a count that a change has overtaken is not kept');
  t.deepEqual([await summaries.inventory(holder, 'r'), scanCount], [first, 3]);
  t.false(summaries.holdsAll(holder, 'r'));
});
