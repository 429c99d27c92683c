/** The merge of two listings, and what a plan makes of it. */
import test from 'ava';
import * as fc from 'fast-check';
import type { FileChange } from '../../../src/base/model/reports/file-changes.ts';
import { PlannedChanges } from '../../../src/load/job/plan/planned-changes.ts';
import { JOB_DEFAULTS } from '../../../src/load/job/spec/spec.ts';
import { comparePaths } from '../../../src/stores/path.ts';
import { FileComparison } from '../../../src/versions/file-comparison.ts';
import { SEED } from '../../support/seed.ts';

const fileOf = (name: string, version = 'v', sizeBytes = 1) => ({
  path: `s3://b/${name}`,
  version,
  sizeBytes,
  mtimeMs: 0,
});
type File = ReturnType<typeof fileOf>;

async function* streamOf(pages: readonly File[][]): AsyncGenerator<File[]> {
  yield* pages;
}

/** The last two sort otherwise in UTF-16 than in UTF-8. */
const NAMES = ['a', 'a-b', 'a/', 'a/b', 'b', 'c', '\uFFFD', '😀'];
const pages = fc
  .tuple(
    fc.uniqueArray(
      fc.tuple(fc.constantFrom(...NAMES), fc.constantFrom('v', 'w'), fc.constantFrom(1, 2)),
      { selector: ([name]) => name },
    ),
    fc.array(fc.nat(3)),
  )
  .map(([drawn, lengths]) => {
    const files = drawn.map((it) => fileOf(...it)).sort((a, b) => comparePaths(a.path, b.path));
    return [...lengths.map((length) => files.splice(0, length)), files];
  });

test('file comparison: it names what two maps differ in, however the listings are paged', async (t) => {
  const property = fc.property(pages, pages, async (earlier, later) => {
    const comparison = new FileComparison(streamOf(earlier));
    const found: FileChange[] = [];
    for (const page of later) for await (const it of comparison.passOver(page)) found.push(...it);
    for await (const it of comparison.finish()) found.push(...it);
    const expected = NAMES.flatMap((name) => {
      const { path } = fileOf(name);
      const [old, now] = [earlier, later].map((all) => all.flat().find((it) => it.path === path));
      if (JSON.stringify(old) === JSON.stringify(now)) return [];
      return [[old ? (now ? 'replaced' : 'removed') : 'added', path, (now ?? old)?.sizeBytes]];
    });
    t.deepEqual(
      found.map(({ kind, path, sizeBytes }) => [kind, path, sizeBytes]),
      expected,
    );
    for (const [kind, { files }] of Object.entries(comparison.totals))
      t.is(files, expected.filter(([each]) => each === kind).length);
  });
  await fc.assert(property, { seed: SEED, numRuns: 300 });
});

const SPEC = { ...JOB_DEFAULTS, path: 's3://b', segmentSizeBytes: 1, exclude: ['*.tmp'] };

async function planned(shown: AsyncIterable<File[]>, listed: File[][], isInOrder = true) {
  const changes = new PlannedChanges(SPEC, { snapshot: '1', pages: shown });
  for (const [at, objects] of listed.entries())
    await changes.passOver({ objects, done: false, hasOwnOrder: !isInOrder && at > 0 });
  await changes.finish();
  return changes;
}

test('file comparison: a plan names ten files, and of an unsorted store only whether any differs', async (t) => {
  const [a, b, c] = [fileOf('a'), fileOf('b'), fileOf('c')];
  const many = Array.from({ length: 12 }, (_, at) => fileOf(`d${String(at + 10)}`));
  t.like((await planned(streamOf([[a]]), [[a, fileOf('b.tmp')], many])).found, {
    totals: { added: { files: 12 }, removed: { files: 0 } },
    examples: { length: 10 },
  });
  for (const [last, differs] of [
    [b, false],
    [fileOf('b', 'w'), true],
  ] as const) {
    const { found } = await planned(streamOf([[a], [b], [c]]), [[a, c], [last]], false);
    t.deepEqual(found, { snapshot: '1', complete: true, differs });
  }
});

test('file comparison: a plan that is cut, or lacks names of the snapshot, says so', async (t) => {
  async function* lost(): AsyncGenerator<File[]> {
    yield [fileOf('a')];
    throw new Error('names are lost');
  }
  const failed = await planned(lost(), [[fileOf('a')]]);
  t.is(failed.found, undefined);
  t.regex(failed.warning ?? '', /not known what readers would see change: .*names are lost/);
  const cut = new PlannedChanges(SPEC, { snapshot: '1', pages: lost() });
  cut.cut();
  await cut.finish();
  t.like(cut.found, { complete: false });
});
