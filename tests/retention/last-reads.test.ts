import test from 'ava';
import { ReadTally, UsagePaths } from '../../src/base/model/read-tally.ts';
import { ReadBook } from '../../src/retention/usage/read-book.ts';
import { ManualClock } from '../support/memory/manual-clock.ts';

function open(...named: string[]) {
  const clock = new ManualClock();
  const book = new ReadBook(
    clock,
    () => undefined,
    () => false,
  );
  book.changePaths({ added: named, removed: [], mounts: ['s3://b'] });
  const thread = new ReadTally();
  thread.paths = new UsagePaths(book.paths.list);
  return { book, thread, nowMs: clock.nowMs() };
}

test('last reads: a read counts for its loaded path, and not for those below or beside it', (t) => {
  const { book, nowMs } = open('s3://b/team', 's3://b/team/set');
  for (const file of ['s3://b/top', 's3://b/team/other']) book.count('ann', file, 'hit', 1);
  t.is(book.lastReadOf('s3://b/team/set/f'), undefined);
  t.is(book.lastReadOf('s3://b/team/f'), nowMs);
});

test('last reads: a path that gets a name keeps the reads that were counted above it', (t) => {
  const { book, thread, nowMs } = open('s3://b/d', 's3://b/e');
  book.count('ann', 's3://b/d/sub/f', 'hit', 1);
  thread.count('ann', 's3://b/e/sub/f', 'hit', 1);
  book.changePaths({
    added: ['s3://b/d/sub', 's3://b/e/sub'],
    removed: ['s3://b/d'],
    mounts: ['s3://b'],
  });
  book.add(thread.take());
  t.deepEqual(
    ['d', 'e', 'unread'].map((name) => book.lastReadOf(`s3://b/${name}/sub/f`)),
    [nowMs, nowMs, undefined],
  );
});

test('last reads: a versioned path counts for all of its snapshot directory', (t) => {
  const { book, nowMs } = open('s3://b/d', 's3://b/d/pinned');
  book.count('ann', 's3://b/d/.snapshot/1-0123456789ab/pinned/f', 'hit', 1);
  t.is(book.lastReadOf('s3://b/d/pinned/f', 's3://b/d'), nowMs);
});

test('last reads: a place that was only lent has no time, and is no usage', (t) => {
  const { book, thread } = open('s3://b/d');
  thread.lend('ann', 's3://b/d/f');
  book.add(thread.take());
  t.deepEqual([book.lastReadOf('s3://b/d/f'), book.all()], [-Infinity, []]);
});

test('last reads: a path that the full table has dropped counts for every file', (t) => {
  const { book, nowMs } = open();
  for (let at = 0; at < 5000; at++) book.count('ann', `s3://b/${at}/f`, 'hit', 1);
  t.is(book.lastReadOf('s3://b/0/f'), nowMs);
});
