/** Both halves of a read past the caches, over a real message channel. */
import { setImmediate as turn } from 'node:timers/promises';
import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { RingloadError } from '../../../../../src/base/errors.ts';
import { MIB } from '../../../../../src/base/units.ts';
import { Bandwidth } from '../../../../../src/transfer/limits/bandwidth.ts';
import {
  ChunkReceiver,
  ChunkSender,
  INTERRUPTED,
  RemoteChunks,
} from '../../../../../src/transfer/io/store-thread/chunk-port.ts';
import { PortCalls } from '../../../../../src/transfer/io/store-thread/thread-calls.ts';
import {
  admitOnMainThread,
  handleAdmissions,
  handleRanges,
  openThreadRange,
} from '../../../../../src/transfer/io/store-thread/thread-ranges.ts';
import type { UnderStore } from '../../../../../src/stores/under-store.ts';
import { ManualClock } from '../../../../support/memory/manual-clock.ts';
import { waitFor } from '../../../../support/wait-for.ts';

const CHUNK_BYTES = 256 * 1024;

function threads(t: ExecutionContext) {
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => {
    port1.close();
  });
  return { toStores: new PortCalls(port1), toMain: new PortCalls(port2) };
}

/** A store that yields `chunkCount` chunks in one reused buffer, and then fails or ends. */
function stage(t: ExecutionContext, chunkCount: number, failure?: RingloadError) {
  const { toStores, toMain } = threads(t);
  const seen = { readCount: 0, isClosed: false, countedBytes: 0 };
  async function* readRange(): AsyncGenerator<Uint8Array> {
    const chunk = Buffer.alloc(CHUNK_BYTES);
    try {
      while (seen.readCount < chunkCount) yield chunk.fill(seen.readCount++);
      if (failure) throw failure;
    } finally {
      seen.isClosed = true;
    }
  }
  const store = { readRange } as unknown as UnderStore;
  handleRanges(
    toMain,
    () => Promise.resolve({ mounts: [], storeOf: () => store }),
    (bytes) => (seen.countedBytes += bytes),
  );
  const controller = new AbortController();
  const open = (count: number) => {
    const length = count * CHUNK_BYTES;
    const range = { path: 's3://b/f', version: 'v', sizeBytes: length, offset: 0, length };
    return openThreadRange(toStores, range, controller.signal);
  };
  const closed = () => waitFor(() => seen.isClosed, { what: 'the body to be closed' });
  return { seen, open, closed, controller };
}

async function collect(body: AsyncIterable<Uint8Array>, into: Uint8Array[] = []): Promise<Buffer> {
  for await (const chunk of body) into.push(chunk);
  return Buffer.concat(into);
}

test('thread ranges: the bytes arrive in order, and the store waits for a slow reader', async (t) => {
  const { seen, open } = stage(t, 40);
  const chunks = (await open(40)).chunks()[Symbol.asyncIterator]();
  const first = (await chunks.next()).value as Uint8Array;
  for (let count = 0; count < 50; count++) await turn();
  t.true(seen.readCount * CHUNK_BYTES <= 2 * MIB + CHUNK_BYTES, `${seen.readCount} chunks`);
  const bytes = await collect({ [Symbol.asyncIterator]: () => chunks }, [first]);
  const expected = Array.from({ length: 40 }, (_, index) => Buffer.alloc(CHUNK_BYTES, index));
  t.true(bytes.equals(Buffer.concat(expected)));
  t.is(seen.countedBytes, bytes.length);
});

test('thread ranges: memory that the reader gives back carries later chunks', async (t) => {
  const { port1, port2 } = new MessageChannel();
  let changeCount = 0;
  const sender = new ChunkSender(port1, () => changeCount++);
  const receiver = new ChunkReceiver(port2, INTERRUPTED);
  t.teardown(() => {
    sender.end();
  });
  const pass = async (bytes: Buffer): Promise<Uint8Array> => {
    sender.writeCopy(bytes);
    const chunk = (await receiver.next()).value as Uint8Array;
    t.true(bytes.equals(chunk));
    return chunk;
  };
  receiver.recycle(await pass(Buffer.alloc(CHUNK_BYTES, 1)));
  // The begin, the taken bytes, and the memory.
  await waitFor(() => changeCount === 3, { what: 'the memory to be back' });
  const short = await pass(Buffer.from('short'));
  t.is(short.buffer.byteLength, CHUNK_BYTES);
  receiver.recycle(short);
  await waitFor(() => changeCount === 5, { what: 'the memory to be back again' });
  await pass(Buffer.alloc(CHUNK_BYTES + 1, 2));
});

test('thread ranges: a failure before the first chunk is that of opening', async (t) => {
  const { open } = stage(t, 0, new RingloadError('ufs_changed', 'replaced'));
  await t.throwsAsync(open(3), { code: 'ufs_changed', message: 'replaced' });
});

for (const [what, chunkCount, code] of [
  ['fails after its last chunk', 3, 'ufs_corrupt'],
  ['sends too much', 4, 'ufs_bad_response'],
  ['sends too little', 2, 'ufs_bad_response'],
] as const) {
  test(`thread ranges: a reader never gets the whole length from a store that ${what}`, async (t) => {
    const failure = code === 'ufs_corrupt' ? new RingloadError(code, 'wrong sum') : undefined;
    const piece = await stage(t, chunkCount, failure).open(3);
    const received: Uint8Array[] = [];
    await t.throwsAsync(collect(piece.chunks(), received), { code });
    t.is(Buffer.concat(received).length, 2 * CHUNK_BYTES);
  });
}

test('thread ranges: the body is closed when the piece is, read or not', async (t) => {
  const unread = stage(t, 40);
  const piece = await unread.open(40);
  piece.close();
  await unread.closed();
  await t.throwsAsync(collect(piece.chunks()), { code: 'ufs_unavailable' });

  const left = stage(t, 40);
  const chunks = (await left.open(40)).chunks()[Symbol.asyncIterator]();
  await chunks.next();
  await chunks.return?.();
  await left.closed();

  const aborted = stage(t, 40);
  const rest = (await aborted.open(40)).chunks()[Symbol.asyncIterator]();
  await rest.next();
  aborted.controller.abort();
  await aborted.closed();
  await t.throwsAsync(collect({ [Symbol.asyncIterator]: () => rest }), { code: 'cancelled' });
});

test('thread ranges: a port whose sender is gone fails, also after it has moved on', async (t) => {
  const { toStores, toMain } = threads(t);
  const lost = new RingloadError('cancelled', 'gone');
  const port = new RemoteChunks((sender) => sender.close(), lost).connect();
  toMain.handle<typeof port, Buffer, never, never>('read', (moved) =>
    collect(new ChunkReceiver(moved, lost)),
  );
  await t.throwsAsync(toStores.call('read', port, { transfer: [port] }).result, {
    message: 'gone',
  });
});

test('thread ranges: the main thread admits reads within its limit, and counts them', async (t) => {
  const { toStores, toMain } = threads(t);
  const bandwidth = new Bandwidth(new ManualClock(), MIB);
  handleAdmissions(toStores, bandwidth);
  const admit = admitOnMainThread(toMain, (buckets) => ({
    buckets,
    pass: () => Promise.resolve(),
    done: () => undefined,
  }));
  const fill = { lengthBytes: MIB, isFromUfs: true, isPrefetch: false };
  const { signal } = new AbortController();
  const first = await admit(fill, signal);
  const second = admit(fill, signal);
  await waitFor(() => bandwidth.takeDemand().wasHeld, { what: 'the second read to wait' });
  first?.done();
  t.truthy(await second);
  t.is(bandwidth.takeDemand().usedBytes, MIB);
});
