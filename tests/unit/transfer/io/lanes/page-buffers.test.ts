import test from 'ava';
import { KIB, MIB } from '../../../../../src/base/units.ts';
import {
  PageBuffers,
  SHARED_MAX_BYTES,
} from '../../../../../src/transfer/io/lanes/page-buffers.ts';

test('page buffers: many bodies share a bounded memory, however long they are', (t) => {
  const buffers = new PageBuffers();
  const taken = Array.from({ length: 1000 }, () => buffers.takeShared(1024 * MIB));
  const sumBytes = taken.reduce((sum, { length }) => sum + length, 0);
  t.is(taken[0]?.length, MIB);
  t.true(sumBytes <= 2 * SHARED_MAX_BYTES + taken.length * 64 * KIB, `${sumBytes} bytes`);
  buffers.giveBack(taken[0]!);
  t.is(buffers.takeShared(1024 * MIB), taken[0]!, 'a large one is used again when it is free');
});

test('page buffers: those of a busy thread are cut from one piece', (t) => {
  const buffers = new PageBuffers('many');
  const taken = Array.from({ length: 512 }, () => buffers.takeShared(8 * MIB));
  t.is(new Set(taken.map(({ buffer }) => buffer)).size, 1);
});
