import test from 'ava';
import { Checker } from '../support/history/checker.ts';
import { ABSENT, Contents } from '../support/history/contents.ts';
import { LoadChecker } from '../support/history/load-checker.ts';

function open() {
  const broken: string[] = [];
  const checker = new Checker((promise, isHeld) => {
    if (!isHeld) broken.push(promise);
  });
  const write = (peer: number, value: number, key = 'f'): void => {
    const acknowledged = checker.write(peer, key, value);
    checker.of(key).add(value);
    acknowledged();
  };
  const read = (peer: number, value: number, mayBeOld = false): string | undefined => {
    checker.read(peer, 'f')('', (state) => state === value, mayBeOld);
    return broken.pop();
  };
  write(0, 1);
  return { checker, broken, write, read };
}

test('checker: an acknowledged write or delete rules out the older state at every peer', (t) => {
  const { write, read } = open();
  write(0, 2);
  t.deepEqual([read(2, 2), read(2, 1), read(1, 7)], [undefined, 'no older state', 'one version']);
  write(1, ABSENT);
  t.deepEqual([read(0, ABSENT), read(0, 2)], [undefined, 'no older state']);
});

test('checker: a read that overlaps a write may get either state', (t) => {
  const { checker, broken, write } = open();
  const ends = [1, 2].map((value) => [value, checker.read(1, 'f')] as const);
  write(0, 2);
  for (const [value, end] of ends) end('', (state) => state === value);
  t.deepEqual(broken, []);
});

test('checker: a read that may be old may still invent nothing', (t) => {
  const { write, read } = open();
  write(0, 2);
  t.deepEqual(
    [read(1, 1, true), read(1, 1), read(1, 7, true)],
    [undefined, 'no older state', 'one version'],
  );
});

test('checker: a write that is not stored, and a copy of an outdated source, are found', (t) => {
  const { checker, broken, write } = open();
  checker.write(0, 'f', 2)();
  write(0, 3);
  const acknowledged = checker.copy(1, 'f', 'g');
  checker.of('g').add(1);
  acknowledged();
  t.deepEqual(broken, ['acknowledged is stored', 'acknowledged is stored']);
});

test('contents: a mix of two versions, or a part of one, is no value', (t) => {
  const contents = new Contents(16);
  const [one, other] = [contents.bytesOf(2), contents.bytesOf(17)];
  t.is(contents.valueIn(one), 2);
  t.is(contents.valueIn(Buffer.concat([one.subarray(0, 16), other.subarray(16)])), NaN);
  t.is(contents.valueIn(one.subarray(0, 16)), NaN);
});

/** The file is loaded as #1, and the store has #2. */
function openLoaded() {
  const broken: string[] = [];
  const checker = new LoadChecker(3, (promise, isHeld) => {
    if (!isHeld) broken.push(promise);
  });
  const read = (peer: number, value: number, isCutOff = false): string | undefined => {
    checker.read(peer, 'f')(value, isCutOff);
    return broken.pop();
  };
  checker.of('f').add(1);
  checker.load(['f'])('succeeded');
  checker.of('f').add(2);
  return { checker, read };
}

test('load checker: only a load that succeeds rules out a state, and not for a cut-off peer', (t) => {
  const { checker, read } = openLoaded();
  checker.load(['f'])('unfinished');
  t.is(read(0, 1), undefined);
  checker.of('f').add(ABSENT);
  checker.load(['f'])('succeeded');
  t.deepEqual(
    [read(0, 2), read(0, 2, true), read(0, 7, true)],
    ['a load stays true', undefined, 'one version'],
  );
});

test('load checker: a served version binds all members, unless a load is running', (t) => {
  const { checker, read } = openLoaded();
  t.deepEqual([read(0, 2), read(1, 1)], [undefined, 'no way back']);
  checker.of('f').add(3);
  checker.load(['f']);
  t.deepEqual([read(0, 3), read(1, 2)], [undefined, undefined]);
});

test('load checker: a peer that could not tell the log binds nobody, until the next load', (t) => {
  const { checker, read } = openLoaded();
  checker.giveUpOrder();
  checker.check(['f']);
  t.deepEqual([read(0, 2), read(1, 1)], [undefined, undefined]);
  checker.load(['f'])('succeeded');
  checker.of('f').add(3);
  checker.check(['f']);
  t.is(read(1, 2), 'a little late');
});
