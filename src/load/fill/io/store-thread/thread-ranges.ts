/**
 * Reads past the caches. A store thread reads the range, and sends its bytes to the thread that serves
 * the client. It also charges reads and copies to the bandwidth limit, which the main thread keeps.
 */
import type { MessagePort } from 'node:worker_threads';
import { toRingloadError } from '../../../../base/errors.ts';
import { plainMemory, type RangeRequest } from '../../../../stores/range-reads.ts';
import type { UnderStores } from '../../../../stores/under-store.ts';
import type { BucketShare } from '../../limits/bandwidth-buckets.ts';
import type { BandwidthPass, Bandwidth, FillToLimit } from '../../limits/bandwidth.ts';
import { exactly, type Piece } from '../../pieces.ts';
import { ChunkSender, INTERRUPTED, RemoteChunks } from './chunk-port.ts';
import type { CallName, Spread, ThreadCalls } from './thread-calls.ts';

/** The event says that the first chunk has arrived. The reply is the port for the bytes. */
const READ: CallName<RangeRequest, void, true, MessagePort> = 'read';

/** The event admits the bytes. The reply says that they have arrived. */
const ADMIT: CallName<FillToLimit, void, BucketShare | undefined, true> = 'admit';

/** Reads a range in any thread. Only the first one spools files whose server ignores `Range`. */
export function inAnyThread<Result>(
  range: RangeRequest,
  read: (range: RangeRequest, spread?: Spread) => Promise<Result>,
): Promise<Result> {
  return read({ ...range, refusesSpool: true }, {}).catch((thrown: unknown) => {
    if (toRingloadError(thrown).details['needsSpool'] !== true) throw thrown;
    return read({ ...range, refusesSpool: false });
  });
}

function openRead(threads: ThreadCalls, range: RangeRequest, signal: AbortSignal) {
  return inAnyThread(range, (asked, spread) => threads.open(READ, asked, { signal, spread }));
}

/** The half of the reader. Resolves when the first chunk has arrived. @throws ufs_*, cancelled */
export async function openThreadRange(
  thread: ThreadCalls,
  range: RangeRequest,
  signal: AbortSignal,
): Promise<Piece> {
  const call = await openRead(thread, range, signal);
  const chunks = new RemoteChunks((port) => {
    if (!call.reply(port, [port])) port.close();
  }, INTERRUPTED);
  return { length: range.length, chunks: () => chunks[Symbol.asyncIterator](), close: call.cancel };
}

/** For the main thread: connects the reads of a serving thread with the store thread. */
export function relayRanges(reader: ThreadCalls, storeThreads: ThreadCalls): void {
  reader.handle(READ, async (range, { signal, emit, reply }) => {
    const call = await openRead(storeThreads, range, signal);
    emit(true);
    const port = await reply;
    if (port && !call.reply(port, [port])) port.close();
    await call.result;
  });
}

/** The main thread's half of {@link admitOnMainThread}. */
export function handleAdmissions(thread: ThreadCalls, bandwidth: Bandwidth): void {
  thread.handle(ADMIT, async (fill, { signal, emit, reply }) => {
    const admission = await bandwidth.admit(fill, signal);
    emit(admission?.buckets);
    if (admission) await reply;
    admission?.done();
  });
}

/** {@link Bandwidth.admit} for the store thread. */
export function admitOnMainThread(
  main: ThreadCalls,
  admissionOf: (buckets: BucketShare) => BandwidthPass,
): Bandwidth['admit'] {
  return async (fill, signal) => {
    const { event: buckets, reply } = await main.open(ADMIT, fill, { signal });
    return buckets && { ...admissionOf(buckets), done: () => void reply(true) };
  };
}

/** The half of the store thread. @param onRead gets the bytes that each read took from its store */
export function handleRanges(
  main: ThreadCalls,
  stores: () => Promise<UnderStores>,
  onRead: (bytes: number) => void,
): void {
  main.handle(READ, async (range, { signal, emit, reply }) => {
    const body = (await stores())
      .storeOf(range.path)
      .readRange({ ...range, lend: plainMemory(true) }, signal);
    let wake = (): void => undefined;
    let sender: ChunkSender | undefined;
    let failure: unknown;
    let readBytes = 0;
    signal.addEventListener('abort', () => {
      sender?.end(signal.reason);
    });
    try {
      for await (const chunk of exactly(range.length, body)) {
        readBytes += chunk.length;
        if (!sender) {
          emit(true);
          const port = await reply;
          if (!port) return;
          sender = new ChunkSender(port, () => {
            wake();
          });
        }
        signal.throwIfAborted();
        // Chunks in a port that is never read would keep it from closing.
        while (!sender.isClosed && !(sender.isWanted && sender.hasRoom)) {
          await new Promise<void>((resolve) => (wake = resolve));
        }
        if (sender.isClosed) return;
        // The store may still use the memory of its chunk.
        sender.writeCopy(chunk);
      }
    } catch (thrown) {
      failure = thrown;
      throw thrown;
    } finally {
      onRead(readBytes);
      sender?.end(failure);
    }
  });
}
