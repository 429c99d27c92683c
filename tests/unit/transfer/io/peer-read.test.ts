import test from 'ava';
import { ReadBudget } from '../../../../src/cache/read-budget.ts';
import type { HttpConnection } from '../../../../src/base/net/io/http-connection.ts';
import { PeerRead, type OpenedResponse } from '../../../../src/transfer/io/peer-read.ts';
import { SendBuffers } from '../../../../src/read/server/io/threads/sending/send-buffers.ts';

const KIB = 1024;

test('peer read: all that came with the head is sent on, also while slow readers hold the memory', (t) => {
  const room = new ReadBudget();
  room.take(64 * KIB * KIB);
  const first = Buffer.alloc(79 * KIB, 'what came with the head; ');
  const opened: OpenedResponse = {
    connection: { endpoint: 'http://127.0.0.1:1' } as HttpConnection,
    lease: {
      rest: () => undefined,
      resume: () => true,
      callBack: () => false,
      end: () => undefined,
    },
    lengthBytes: first.length,
    crc32c: 7,
    first,
  };
  const read = new PeerRead(
    opened,
    { buffers: new SendBuffers(), room, nowMs: () => 0 },
    {
      patienceMs: 1,
      askAgain: () => Promise.reject(new Error('it was asked again')),
      onRead: () => undefined,
      onEnd: () => undefined,
    },
  );
  const sent: Buffer[] = [];
  const ends: unknown[] = [];
  const write = (bytes: Buffer, done: () => void): void => {
    sent.push(Buffer.from(bytes));
    done();
  };
  read.sendTo({ write }, (failure) => ends.push(failure));
  t.true(Buffer.concat(sent).equals(first));
  t.deepEqual(ends, [undefined]);
});
