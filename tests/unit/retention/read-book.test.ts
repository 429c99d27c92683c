/** Reads by principal and path: which path a file counts toward, and the bounds. */
import test from 'ava';
import { ReadTally, UsagePaths } from '../../../src/base/model/reports/read-tally.ts';
import { ReadBook } from '../../../src/retention/usage/read-book.ts';
import { Metrics } from '../../../src/admin/obs/metrics.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

const LIST = { named: ['s3://b/a', 's3://b/a/x', 's3://b/one'], mounts: ['s3://b', 'gs://'] };

test('usage paths: a file counts toward its innermost named path, else its first directory', (t) => {
  const paths = new UsagePaths(LIST);
  const expected = {
    's3://b/a/x/f': 's3://b/a/x',
    's3://b/a/xy/f': 's3://b/a',
    's3://b/one': 's3://b/one',
    's3://b/ab/c/f': 's3://b/ab',
    's3://b/f': 's3://b',
    'gs://bucket/d/f': 'gs://bucket',
    's3://bb/f': '',
  };
  for (const [file, path] of Object.entries(expected)) t.is(paths.of(file), path, file);
});

test('read tally: a report has one entry for a principal and path, however many files', (t) => {
  const tally = new ReadTally();
  tally.paths = new UsagePaths(LIST);
  for (let at = 0; at < 100; at++) tally.count('p', `s3://b/a/${at}/f`, 'hit', 10);
  tally.count('p', 's3://b/a/f', 'miss', 7);
  const counts = { hit: 100, peer: 0, miss: 1 };
  const bytes = { hit: 1000, peer: 0, miss: 7 };
  t.deepEqual(tally.take(), [{ principal: 'p', path: 's3://b/a', counts, bytes }]);
  t.deepEqual(tally.take(), []);
});

test('read tally: a read counts toward its own path and principal, whichever came before it', (t) => {
  const paths = new UsagePaths({ ...LIST, mounts: [...LIST.mounts, 's3://b/m/n'] });
  const keys = ['a/f', 'a/x/f', 'a/xy/f', 'ab/f', 'one', 'f', 'm/f', 'm/n/f', 'm/n/d/f'];
  const files = [...keys.map((key) => `s3://b/${key}`), 'gs://c', 'gs://c/f', 's3://bb/f'];
  for (const [first, second] of files.flatMap((a) => files.map((b) => [a, b] as const))) {
    for (const principal of ['p', 'q']) {
      const tally = new ReadTally();
      tally.paths = paths;
      tally.count('p', first, 'hit', 1);
      tally.count(principal, second, 'miss', 1);
      const missed = tally.take().find(({ counts }) => counts.miss > 0);
      t.like(missed, { principal, path: paths.of(second) }, `${second} after ${first}`);
    }
  }
});

test('read book: beyond the bounds on paths and labels no read is lost', async (t) => {
  const metrics = new Metrics('1');
  t.teardown(() => metrics.close());
  const book = new ReadBook(
    new ManualClock(),
    (reads) => metrics.principalReads(reads),
    () => false,
  );
  book.changePaths({ added: LIST.named, removed: [], mounts: LIST.mounts });
  for (let at = 0; at < 6000; at++) book.count(`p${at % 150}`, `s3://b/d${at}/f`, 'peer', 2);
  const all = book.all();
  t.is(all.length, 4096 + 150);
  t.is(
    all.reduce((sum, { hitBytes }) => sum + hitBytes, 0),
    12_000,
  );
  const names = new Set((await metrics.render()).match(/principal="[^"]*"/g));
  t.is(names.size, 101);
  t.is(await metrics.total('principal_requests_total', 'principal', ['(others)']), 2000);
});
