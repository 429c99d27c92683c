/**
 * Reads past the caches. A store thread reads the range, and sends its bytes to the thread that serves
 * the client (`store-ports.ts`): a small range in the result of the call, and a larger one as a stream. It
 * also charges reads and copies to the bandwidth limit, which the main thread keeps.
 */
import type { MessagePort } from 'node:worker_threads';
import {
  fromWireError,
  toRingloadError,
  toWireError,
  type WireError,
} from '../../../base/errors.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { plainMemory, type RangeRequest } from '../../../stores/range-reads.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import type { BucketShare } from '../../limits/bandwidth-buckets.ts';
import type { BandwidthPass, Bandwidth, FillToLimit } from '../../limits/bandwidth.ts';
import { exactly, pieceInMemory, type Piece } from '../../pieces.ts';
import { ChunkSender, INTERRUPTED, RemoteChunks } from './chunk-port.ts';
import type { CallName, CallOptions, Spread, ThreadCalls } from './thread-calls.ts';

/** To copy so many bytes into a message costs less than a port for them. */
const SMALL_MAX_BYTES = 256 * 1024;

/** What the store has told with the first bytes. */
interface Told {
  attributes?: ObjectAttributes | undefined;
}

/** A body that has broken has the bytes before the error. */
interface SmallBody extends Told {
  readonly bytes: Uint8Array;
  readonly error?: WireError;
}

interface StartedRead {
  /** Resolves when the first chunk has arrived. */
  readonly piece: Promise<Piece>;
  /** Settles when the store thread has ended the read. */
  readonly ended: Promise<unknown>;
}

const READ_SMALL: CallName<RangeRequest, SmallBody> = 'read-small';

/** The event says that the first chunk has arrived. The reply is the port for the bytes. */
const READ: CallName<RangeRequest, void, Told, MessagePort> = 'read';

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

/** Reads a range in the thread that `calls` leads to. */
export function startRead(
  calls: ThreadCalls,
  range: RangeRequest,
  options: Pick<CallOptions<never>, 'signal' | 'spread'>,
): StartedRead {
  const { length } = range;
  if (length <= SMALL_MAX_BYTES) {
    const { result } = calls.call(READ_SMALL, range, { ...options, isGrouped: true });
    return { ended: result, piece: result.then((body) => smallPiece(length, body)) };
  }
  const { promise: begun, resolve: onEvent } = Promise.withResolvers<Told>();
  const call = calls.call(READ, range, { ...options, onEvent });
  const chunks = new RemoteChunks((port) => {
    if (!call.reply(port, [port])) port.close();
  }, INTERRUPTED);
  const piece = { length, chunks: () => chunks[Symbol.asyncIterator](), close: call.cancel };
  const opened = Promise.race([begun, call.result.then((): Told => ({}))]);
  return { ended: call.result, piece: opened.then(({ attributes }) => ({ attributes, ...piece })) };
}

function smallPiece(length: number, { attributes, bytes, error }: SmallBody): Piece {
  return { attributes, ...pieceInMemory(length, [bytes], error && fromWireError(error)) };
}

/** For the main thread's own reads. Resolves when the first chunk has arrived. @throws ufs_*, cancelled */
export function openThreadRange(
  threads: ThreadCalls,
  range: RangeRequest,
  signal: AbortSignal,
): Promise<Piece> {
  return inAnyThread(range, (asked, spread) => startRead(threads, asked, { signal, spread }).piece);
}

/** The main thread's half of {@link admitOnMainThread}. */
export function handleAdmissions(thread: ThreadCalls, bandwidth: Bandwidth): void {
  thread.handle(ADMIT, async (fill, { stop, emit, reply }) => {
    const admission = await bandwidth.admit(fill, stop);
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
    const { event: buckets, reply } = await main.open(ADMIT, fill, { signal, isGrouped: true });
    return buckets && { ...admissionOf(buckets), done: () => void reply(true) };
  };
}

/**
 * Runs in a store thread, and reads the requested ranges from their stores.
 * @param onRead gets the bytes that each read took from its store
 */
export function handleRanges(
  main: ThreadCalls,
  stores: () => Promise<UnderStores>,
  onRead: (bytes: number) => void,
): void {
  const bodyOf = async (range: RangeRequest, signal: AbortSignal) => {
    const store = (await stores()).storeOf(range.path);
    const told: Told = {};
    // The response for the rest of a broken body has no checksums.
    const onAttributes = (attributes: ObjectAttributes): void => {
      told.attributes ??= attributes;
    };
    const chunks = store.readRange({ ...range, lend: plainMemory(true), onAttributes }, signal);
    return { body: exactly(range.length, chunks), told };
  };
  main.handle(READ_SMALL, async (range, { signal }) => {
    const { body, told } = await bodyOf(range, signal);
    const bytes = new Uint8Array(range.length);
    let readBytes = 0;
    try {
      for await (const chunk of body) {
        bytes.set(chunk, readBytes);
        readBytes += chunk.length;
      }
      return { attributes: told.attributes, bytes };
    } catch (thrown) {
      if (readBytes === 0 || signal.aborted) throw thrown;
      const error = toWireError(thrown);
      return { attributes: told.attributes, bytes: bytes.subarray(0, readBytes), error };
    } finally {
      onRead(readBytes);
    }
  });
  main.handle(READ, async (range, { signal, emit, reply }) => {
    const { body, told } = await bodyOf(range, signal);
    let wake = (): void => undefined;
    let sender: ChunkSender | undefined;
    let failure: unknown;
    let readBytes = 0;
    signal.addEventListener('abort', () => {
      sender?.end(signal.reason);
    });
    try {
      for await (const chunk of body) {
        readBytes += chunk.length;
        if (!sender) {
          emit(told);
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
