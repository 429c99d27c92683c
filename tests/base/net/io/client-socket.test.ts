import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { DecipheredReads } from '../../../../src/base/net/io/client-socket.ts';

/** A reader with one buffer that it uses again and again. */
function open(targetBytes: number, wantsMore: boolean) {
  const socket = new PassThrough();
  const target = Buffer.alloc(targetBytes);
  const pieces: string[] = [];
  const reads = new DecipheredReads(socket, {
    target: () => target,
    read: (bytes) => {
      pieces.push(bytes.toString());
      return wantsMore;
    },
    gathers: () => true,
    closed: () => pieces.push('(closed)'),
  });
  const send = async (...records: readonly string[]): Promise<void> => {
    await nextTurn();
    for (const record of records) socket.write(record);
    await nextTurn();
  };
  return { socket, reads, pieces, send };
}

test('deciphered reads: the records of one turn are read together', async (t) => {
  const { pieces, send } = open(5, true);
  await send('ab', 'cd', 'efg');
  t.deepEqual(pieces, ['abcde', 'fg']);
});

test('deciphered reads: a pause holds the socket, and loses no byte', async (t) => {
  const { socket, reads, pieces, send } = open(3, false);
  await send('ab', 'cd');
  await send('ef');
  t.deepEqual(pieces, ['abc']);
  t.is(socket.readableLength, 2);
  reads.resume();
  reads.resume();
  await send();
  t.deepEqual(pieces, ['abc', 'd', 'ef']);
});

test('deciphered reads: the last records are read before others hear of the end', async (t) => {
  const { socket, pieces } = open(8, true);
  const atEnd = new Promise((resolve) => socket.once('end', () => resolve([...pieces])));
  socket.end('last');
  t.deepEqual(await atEnd, ['last', '(closed)']);
});

test('deciphered reads: an end during a pause waits behind the records', async (t) => {
  const { socket, reads, pieces, send } = open(2, false);
  socket.end('abcde');
  await send();
  // A socket of Node does so when the other side has ended, also while it is paused.
  socket.read(0);
  await send();
  t.true(socket.destroyed);
  reads.resume();
  reads.resume();
  t.deepEqual(pieces, ['ab', 'cd', 'e', '(closed)']);
});
