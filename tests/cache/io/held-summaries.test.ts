import test from 'ava';
import { jobId, type JobId } from '../../../src/base/ids.ts';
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

test('held summaries: a pass that has inherited follows changes and reads no record', async (t) => {
  const [first, second, third] = [jobId('a/1.1'), jobId('b/1.1'), jobId('c/1.1')];
  const held = (path: string, ...heldBy: JobId[]) => ({ record: recordOf(path), heldBy });
  const entries = [held('r/a', first), held('r/b', first)];
  let scanCount = 0;
  const summaries = new HeldSummaries(() => {
    scanCount += 1;
    return Promise.resolve(entries.map(({ record, heldBy }) => ({ ...record, heldBy })));
  });
  const change = (at: number, after: (typeof entries)[number]): void => {
    summaries.forget([after.record.path]);
    summaries.follow([{ before: entries[at], after }]);
    entries[at] = after;
  };
  await summaries.inventory(first, 'r');
  summaries.inherit(second, first);
  change(1, held('r/b'));
  t.false(summaries.holdsAll(second, 'r'));
  change(1, { record: { ...recordOf('r/b'), version: 'next' }, heldBy: [second] });
  summaries.inherit(third, second);
  change(2, held('r/c', third));
  const followed = await summaries.inventory(third, 'r');
  t.deepEqual([followed.recordCount, summaries.holdsAll(third, 'r'), scanCount], [3, true, 1]);
  summaries.forgetAll();
  t.deepEqual([await summaries.inventory(third, 'r'), scanCount], [followed, 2]);
});
