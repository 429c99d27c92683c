import test from 'ava';
import { DigestSum } from '../../../../../src/cache/digest.ts';
import { ListedRanges } from '../../../../../src/load/job/leader/schedules/listed-ranges.ts';
import { JOB_DEFAULTS } from '../../../../../src/load/job/spec/spec.ts';
import type { UfsObject } from '../../../../../src/stores/under-store.ts';

const spec = { ...JOB_DEFAULTS, path: 's3://b/d', segmentSizeBytes: 100 };
const pathOf = (number: number): string => `s3://b/d/${String(number).padStart(6, '0')}`;
const objectOf = (number: number): UfsObject => ({
  path: pathOf(number),
  version: 'v1',
  sizeBytes: 3,
  mtimeMs: 0,
});

function listed(into: ListedRanges, objects: readonly UfsObject[]): ListedRanges {
  into.add({ objects, done: true });
  into.end();
  return into;
}

test('the ranges of a long listing are few, and only those with a change differ', (t) => {
  const objects = Array.from({ length: 70_000 }, (_, number) => objectOf(2 * number));
  const last = listed(new ListedRanges(spec), objects);
  t.true(last.ranges.length <= 4096);
  t.like(last.total, { fileCount: 70_000, bytes: 210_000 });

  const now = objects.toSpliced(60_000, 1).toSpliced(30_000, 0, objectOf(59_999));
  now[5] = { ...objectOf(10), version: 'v2' };
  now.push(objectOf(999_999));
  last.markDifferences(listed(last.forComparison(), now));
  t.deepEqual(
    last.ranges.filter(({ hasChanged }) => hasChanged),
    [10, 59_999, 120_000, 999_999].map((number) => last.rangeOf(pathOf(number))),
  );

  const again = now.filter(({ path }) => last.rangeOf(path).hasChanged);
  t.true(again.length <= 4 * 32 + 2);
  const whole = listed(new ListedRanges(spec), now);
  t.true(listed(last.withoutChanged(), again).total.isSameAs(whole.total));
});

test('a digest that is subtracted from a sum leaves the others', (t) => {
  for (const digest of ['0000000000000000', 'ffffffffffffffff', '00000001ffffffff']) {
    const sum = new DigestSum('8000000000000001');
    sum.add(digest);
    sum.subtract(digest);
    t.is(sum.toString(), '8000000000000001');
  }
});
