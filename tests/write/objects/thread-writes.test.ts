import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../src/base/errors.ts';
import { PortCalls } from '../../../src/load/fill/io/store-thread/thread-calls.ts';
import { ANYONE as principal } from '../../../src/read/rights/principal.ts';
import { handleWrites, writesOver } from '../../../src/write/objects/io/thread-writes.ts';
import { ObjectWrites } from '../../../src/write/objects/object-writes.ts';
import { PAYLOAD_TOOLS } from '../../http/s3/support.ts';
import { ReadWorld } from '../../read/engine/support.ts';
import { ManualClock } from '../../support/memory/manual-clock.ts';

class FailingThread extends PortCalls {
  fail(): void {
    this.endAll(new RingloadError('ufs_unavailable', 'the store thread has failed'));
  }
}

function open(t: ExecutionContext) {
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => {
    port1.close();
  });
  const { under } = new ReadWorld();
  under.takeWrites();
  const stores = { mounts: ['s3://b'], storeOf: () => under };
  const parts = { stores, ...PAYLOAD_TOOLS, clock: new ManualClock() };
  const thread = new FailingThread(port1);
  const seen = { threadCount: 0, ends: [] as string[] };
  handleWrites(new PortCalls(port2), async (notices) => {
    seen.threadCount++;
    return new ObjectWrites({ ...parts, notices });
  });
  const writes = writesOver(thread, {
    ...parts,
    notices: {
      begin: async (_paths, kind) => ({
        end: async (outcome) =>
          seen.ends.push(`${kind} ${typeof outcome === 'object' ? 'confirmed' : outcome}`) > 0,
      }),
    },
  });
  return { under, thread, seen, writes };
}

test('thread writes: if the thread fails, the client may retry and the path counts as written', async (t) => {
  const { under, thread, seen, writes } = open(t);
  under.onCall = () => {
    thread.fail();
  };
  await t.throwsAsync(writes.delete('s3://b/k', { principal }), { code: 'ufs_unavailable' });
  t.deepEqual(seen.ends, ['delete true']);
});

test('thread writes: a small write costs no message, unless it has a condition or is one of a crowd', async (t) => {
  const { seen, writes } = open(t);
  const body = { bytes: Buffer.from('small'), sizeBytes: 5 };
  const writeAll = (count: number) =>
    Promise.all(
      Array.from({ length: count }, (_, at) => writes.write(`s3://b/${at}`, body, { principal })),
    );
  await writeAll(16);
  t.is(seen.threadCount, 0);
  await writeAll(20);
  t.is(seen.threadCount, 4);
  await writes.write('s3://b/new', body, { principal, ifNoneMatch: '*' });
  t.is(seen.threadCount, 5);
  t.deepEqual(seen.ends, Array<string>(37).fill('write confirmed'));
});
