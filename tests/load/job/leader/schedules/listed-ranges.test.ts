import test from 'ava';
import { DigestSum } from '../../../../../src/cache/digest.ts';
import { ListedRanges } from '../../../../../src/load/job/leader/schedules/listed-ranges.ts';
import { JOB_DEFAULTS } from '../../../../../src/load/job/spec/spec.ts';
import type { UfsObject } from '../../../../../src/stores/under-store.ts';
import { LEFT_OUT_MAX_BYTES } from '../../../../../src/load/job/listing/left-out.ts';
import { unlistedFilter } from '../../../../../src/load/job/listing/unlisted-filter.ts';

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

test('a pass inherits the left-out files of unchanged ranges as the check has seen them', (t) => {
  const objects = Array.from({ length: 40 }, (_, number) => objectOf(number));
  const last = listed(new ListedRanges({ ...spec, exclude: ['*01', '*39'] }), objects);
  const now = objects.map((each, at) =>
    at === 1 || at === 38 ? { ...each, version: 'v2' } : each,
  );
  last.markDifferences(listed(last.forComparison(), now));
  t.deepEqual(last.unchangedLeftOut, { count: 1, files: [now[1]] });
});

test('left-out files are named only if they are few, and no excluded path may hide further ones', (t) => {
  const filtered = { ...spec, exclude: ['*'] };
  const many = Array.from({ length: LEFT_OUT_MAX_BYTES / 64 }, (_, number) => objectOf(number));
  t.deepEqual(listed(new ListedRanges(filtered), many).unchangedLeftOut, { count: many.length });
  const leftOutWith = (isExcluded: boolean, linksWithin?: string[]) => {
    const error = { code: 'ufs_forbidden', message: '' } as const;
    const page = {
      objects: [],
      unlisted: [{ path: pathOf(1), error, isExcluded, isFile: true }],
      done: true,
    };
    const ranges = new ListedRanges(filtered);
    ranges.add(unlistedFilter({ ...filtered, linksWithin })(page));
    return ranges.unchangedLeftOut;
  };
  t.deepEqual(leftOutWith(true), { count: 1, files: [] });
  t.deepEqual([leftOutWith(false), leftOutWith(true, [spec.path])], [{ count: 1 }, { count: 1 }]);
});

test('a digest that is subtracted from a sum leaves the others', (t) => {
  for (const digest of ['0000000000000000', 'ffffffffffffffff', '00000001ffffffff']) {
    const sum = new DigestSum('8000000000000001');
    sum.add(digest);
    sum.subtract(digest);
    t.is(sum.toString(), '8000000000000001');
  }
});
