import { MessageChannel } from 'node:worker_threads';
import test from 'ava';
import { RingloadError } from '../../../../src/base/errors.ts';
import { HeaderMap } from '../../../../src/base/http/header-map.ts';
import { PortCalls } from '../../../../src/load/fill/io/store-thread/thread-calls.ts';
import type { Call } from '../../../../src/http/s3/authenticator.ts';
import { handleWrites, ThreadWrites } from '../../../../src/http/s3/io/thread-writes.ts';
import { parseTarget } from '../../../../src/http/s3/target.ts';

class FailingThread extends PortCalls {
  fail(): void {
    this.endAll(new RingloadError('ufs_unavailable', 'the store thread has failed'));
  }
}

test('thread writes: if the thread fails, the client may retry and the path counts as written', async (t) => {
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => {
    port1.close();
  });
  const thread = new FailingThread(port1);
  handleWrites(new PortCalls(port2), async (notices) => ({
    respond: async () => {
      await notices.begin(['s3://b/k']);
      thread.fail();
      return new Promise(() => undefined);
    },
  }));
  const ends: boolean[] = [];
  const writes = new ThreadWrites(thread, {
    begin: async () => ({ end: async (mayHaveChanged) => void ends.push(mayHaveChanged) }),
  });
  const call: Call = {
    ...{ method: 'DELETE', target: parseTarget('/b/k'), headers: new HeaderMap([]) },
    ...{ caller: { kind: 'unverified' }, body: undefined },
  };
  await t.throwsAsync(writes.respond(call, { name: 'b', mounts: [] }), {
    code: 'ServiceUnavailable',
  });
  t.deepEqual(ends, [true]);
});
