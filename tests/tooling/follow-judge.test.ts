import test from 'ava';
import { ABSENT } from '../support/history/contents.ts';
import { AGE_MAX_MS, FollowJudge, RETURN_NOTICED_MS } from '../support/history/follow-judge.ts';

const [OLD, BACK] = ['recent state', 'no step back'];

/** The store has had #1, and has just got the given values, one after the other. */
function open(...values: number[]) {
  const broken: string[] = [];
  let nowMs = 0;
  const judge = new FollowJudge(
    () => nowMs,
    (promise, isHeld, message) => {
      if (!isHeld) broken.push(`${promise}: ${message()}`);
    },
  );
  const pass = (ms: number): number => (nowMs += ms);
  const store = (value: number, mtimeMs = 0): void => judge.store('f', { value, mtimeMs });
  const begin = (peer: number, way: 'read' | 'list' = 'read') => {
    const answer = judge[way](peer, 'f');
    return (value: number, { mtimeMs = 0, isCutOff = false } = {}): string | undefined => {
      answer({ value, mtimeMs }, isCutOff);
      return broken.pop()?.split(':')[0];
    };
  };
  store(1);
  pass(10 * AGE_MAX_MS);
  for (const value of values) store(value);
  return { judge, pass, store, begin, read: (value: number) => begin(0)(value) };
}

test('follow judge: a replaced or deleted state may be served for a minute, also by a cut-off peer', (t) => {
  for (const value of [2, ABSENT]) {
    const { pass, begin, read } = open(value);
    pass(AGE_MAX_MS - 1);
    t.is(read(1), undefined);
    const slow = begin(1);
    pass(2);
    t.deepEqual([slow(1), read(1), begin(2)(1, { isCutOff: true })], [undefined, OLD, OLD]);
    t.deepEqual([read(7), read(value)], [OLD, undefined]);
  }
});

test('follow judge: a shown state binds the later reads of its peer, and no other read', (t) => {
  const { begin, read } = open(2, ABSENT);
  const earlier = begin(0);
  t.deepEqual([read(2), earlier(1), begin(1)(1)], [undefined, undefined, undefined]);
  t.deepEqual([read(1), begin(0)(1, { isCutOff: true })], [BACK, BACK]);
  t.deepEqual([read(ABSENT), read(2)], [undefined, BACK]);
});

test('follow judge: bytes that the store has twice stand for the oldest state that fits', (t) => {
  const { read } = open(2, 1);
  t.deepEqual([1, 2, 1, 2].map(read), [undefined, undefined, undefined, BACK]);
});

test('follow judge: a later second of the same bytes is a new state, and an earlier one is not', (t) => {
  const { store, pass, begin } = open();
  const read = (peer: number, seconds: number) => begin(peer)(1, { mtimeMs: 1000 * seconds });
  store(1, 20_000);
  t.deepEqual([read(0, 0), read(0, 20), read(0, 0)], [undefined, undefined, BACK]);
  store(1, 10_000);
  store(1, 10_999);
  pass(AGE_MAX_MS + 1);
  t.deepEqual(
    [0, 30, 20, 10].map((seconds) => read(1, seconds)),
    [OLD, OLD, undefined, undefined],
  );
});

test('follow judge: an outage excuses only its own peer, until that can have noticed the end', (t) => {
  const { judge, pass, begin, read } = open(2);
  pass(AGE_MAX_MS + 1);
  const before = begin(0);
  const end = judge.beginOutage(0);
  t.deepEqual([before(1), read(1), begin(1)(1)], [undefined, undefined, OLD]);
  end();
  pass(RETURN_NOTICED_MS);
  t.is(read(1), undefined);
  pass(1);
  t.is(read(1), OLD);
  judge.beginOutage();
  t.deepEqual([read(1), begin(1)(1)], [undefined, undefined]);
});

test('follow judge: what an excused read has shown binds once the excuse has ended', (t) => {
  const { judge, pass, store, read } = open(2);
  judge.setExempt('f', true);
  t.deepEqual([read(2), read(1)], [undefined, undefined]);
  judge.setExempt('f', false);
  t.is(read(1), BACK);
  store(3);
  const end = judge.beginOutage();
  t.deepEqual([read(3), read(2)], [undefined, undefined]);
  end();
  pass(RETURN_NOTICED_MS + 1);
  t.is(read(2), BACK);
});

test('follow judge: only a peer that has been cut off since then may miss the end of a rule', (t) => {
  const { judge, pass, begin } = open(2);
  judge.setExempt('f', true);
  pass(AGE_MAX_MS + 1);
  t.deepEqual([begin(0)(1), begin(1)(1)], [undefined, undefined]);
  pass(1);
  judge.setExempt('f', false);
  t.is(begin(1)(2), undefined);
  t.deepEqual(
    [0, 1].map((peer) => begin(peer)(1, { isCutOff: true })),
    [undefined, OLD],
  );
});

test('follow judge: a listing is recent, may be older than a read, and binds by the names that it has', (t) => {
  const { pass, begin, read } = open(2, ABSENT);
  const list = (value: number) => begin(0, 'list')(value);
  t.deepEqual([list(2), list(1), read(1)], [undefined, undefined, BACK]);
  t.deepEqual([list(ABSENT), read(2)], [undefined, undefined]);
  pass(AGE_MAX_MS + 1);
  t.is(list(2), OLD);
});
