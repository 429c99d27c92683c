import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../../src/base/errors.ts';
import { PortCalls } from '../../../../src/transfer/io/store-thread/thread-calls.ts';
import { ANYONE as principal } from '../../../../src/read/rights/principal.ts';
import { handleWrites, writesOver } from '../../../../src/write/objects/io/thread-writes.ts';
import { ObjectWrites } from '../../../../src/write/objects/object-writes.ts';
import { etagOf } from '../../../../src/write/objects/writes.ts';
import { PAYLOAD_TOOLS } from '../../http/s3/support.ts';
import { ReadWorld } from '../../read/engine/support.ts';
import { ManualClock } from '../../../support/memory/manual-clock.ts';

class FailingThread extends PortCalls {
  readonly spreads: unknown[] = [];

  override call: PortCalls['call'] = (name, value, options) => {
    this.spreads.push(options?.spread);
    return super.call(name, value, options);
  };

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
  handleWrites(new PortCalls(port2), async (notices) => new ObjectWrites({ ...parts, notices }));
  const writes = writesOver(thread, {
    ...parts,
    notices: {
      requireWanted: async () => undefined,
      begin: async () => undefined,
      end: async () => undefined,
    },
  });
  return { under, thread, writes };
}

test('thread writes: if the thread fails, the client may retry', async (t) => {
  const { under, thread, writes } = open(t);
  under.onCall = () => {
    thread.fail();
  };
  await t.throwsAsync(writes.delete('s3://b/k', { principal }), { code: 'ufs_unavailable' });
});

test('thread writes: parts go to any thread, and the changes of a path to one', async (t) => {
  const { thread, writes } = open(t);
  const [path, body] = ['s3://b/k', { bytes: Buffer.from('small'), sizeBytes: 5 }];
  const uploadId = await writes.beginUpload(path, { principal });
  const part = await writes.write(path, body, { principal, part: { uploadId, partNumber: 1 } });
  await writes.completeUpload(path, [{ partNumber: 1, etag: etagOf(part) }], {
    principal,
    uploadId,
  });
  // This one is small and has no condition, so it needs no thread.
  await writes.write(path, body, { principal });
  await writes.write(path, body, { principal, keep: true });
  await writes.delete(path, { principal });
  const ofPath = { key: `write ${path}` };
  t.deepEqual(thread.spreads, [undefined, {}, ofPath, ofPath, ofPath]);
});
