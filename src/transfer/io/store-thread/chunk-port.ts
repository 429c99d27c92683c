/**
 * A stream of bytes from one thread to another, through a message channel of its own. The main thread
 * creates the channel and hands out its ends, so the bytes do not pass it.
 *
 * The sender posts chunks, then the end. The receiver posts how many bytes it has taken, first 0. At most
 * a window of bytes is in transit. A port that closes before the end is an error for the receiver.
 *
 * The receiver may post the memory of a chunk back. Fresh memory for each chunk makes both threads collect
 * garbage all the time, which costs more than the bytes.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { fromWireError, toWireError, RingloadError, type WireError } from '../../../base/errors.ts';

export const WINDOW_BYTES = 1024 * 1024;
const LARGE_CHUNK_BYTES = 256 * 1024;

/** The end of a request's body that did not arrive whole. */
export const GONE = new RingloadError('cancelled', 'the client went away');
/** The end of a range whose sender has stopped. */
export const INTERRUPTED = new RingloadError(
  'ufs_unavailable',
  'the read of the store was interrupted',
);

type ToReceiver = Uint8Array | { readonly error: WireError | undefined };

export class ChunkSender {
  readonly #port: MessagePort;
  readonly #spares: ArrayBuffer[] = [];
  #untakenBytes = 0;
  #isWanted = false;
  #isClosed = false;

  /** @param onChange called when the receiver takes bytes, and when the port closes */
  constructor(port: MessagePort, onChange: () => void) {
    this.#port = port;
    port.on('message', (message: number | ArrayBuffer) => {
      this.#isWanted = true;
      if (typeof message === 'number') this.#untakenBytes -= message;
      else this.#spares.push(message);
      onChange();
    });
    port.once('close', () => {
      this.#isClosed = true;
      onChange();
    });
  }

  /** Whether the receiver has begun to read. */
  get isWanted(): boolean {
    return this.#isWanted;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get hasRoom(): boolean {
    return !this.#isClosed && this.#untakenBytes < WINDOW_BYTES;
  }

  writeCopy(bytes: Uint8Array): void {
    const copy = this.memoryFor(bytes.length);
    copy.set(bytes);
    this.post(copy);
  }

  protected memoryFor(length: number): Uint8Array {
    const spare = this.#spares.pop();
    const fits = spare && spare.byteLength >= length;
    return new Uint8Array(fits ? spare : new ArrayBuffer(length), 0, length);
  }

  /** Takes the memory of `bytes` away from the caller. */
  protected post(bytes: Uint8Array): void {
    this.#untakenBytes += bytes.length;
    this.#port.postMessage(bytes, [bytes.buffer as ArrayBuffer]);
  }

  /** Only the first call counts. */
  end(error?: unknown): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#port.postMessage({ error: error === undefined ? undefined : toWireError(error) });
    this.#port.close();
  }
}

export class ChunkReceiver implements AsyncIterableIterator<Uint8Array> {
  readonly #port: MessagePort;
  readonly #lost: RingloadError;
  readonly #chunks: Uint8Array[] = [];
  #isBegun = false;
  #end: { readonly error: RingloadError | undefined } | undefined;
  #wake: () => void = () => undefined;

  /** @param lost the error if the sender's port closes before the end */
  constructor(port: MessagePort, lost: RingloadError) {
    this.#port = port;
    this.#lost = lost;
    port.on('message', (message: ToReceiver) => {
      if (message instanceof Uint8Array) this.#chunks.push(message);
      else this.#end ??= { error: message.error && fromWireError(message.error) };
      this.#wake();
    });
    port.once('close', () => {
      this.#end ??= { error: lost };
      this.#wake();
    });
  }

  /** Joins small chunks that are waiting: a slow consumer then needs fewer system calls. */
  async next(): Promise<IteratorResult<Uint8Array>> {
    if (!this.#isBegun) this.#port.postMessage(0);
    this.#isBegun = true;
    while (this.#chunks.length === 0) {
      if (this.#end?.error) throw this.#end.error;
      if (this.#end) return { done: true, value: undefined };
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    const [first, second] = this.#chunks;
    const isAlone = first && (!second || first.length >= LARGE_CHUNK_BYTES);
    const value = isAlone ? first : Buffer.concat(this.#chunks);
    this.#chunks.splice(0, isAlone ? 1 : Infinity);
    this.taken?.(value);
    this.#port.postMessage(value.length);
    return { done: false, value };
  }

  /** Sees each chunk before the sender gets room for the next one. */
  protected taken?(chunk: Uint8Array): void;

  /** Gives the memory of a chunk back to the sender. Joined chunks are not the sender's. */
  recycle(chunk: Uint8Array): void {
    if (!Buffer.isBuffer(chunk))
      this.#port.postMessage(chunk.buffer, [chunk.buffer as ArrayBuffer]);
  }

  /** Stops reading. A waiting `next` fails. */
  return(): Promise<IteratorResult<Uint8Array>> {
    this.#end ??= { error: this.#lost };
    this.#port.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/** Bytes that another thread has. Either read them here, or connect a third thread; only once. */
export class RemoteChunks implements AsyncIterable<Uint8Array> {
  readonly #handOver: (port: MessagePort) => void;
  readonly #lost: RingloadError;

  /** @param handOver gives the port to the sender, or closes it if the sender is gone */
  constructor(handOver: (port: MessagePort) => void, lost: RingloadError) {
    this.#handOver = handOver;
    this.#lost = lost;
  }

  /** The receiver's port. Post it in this turn of the event loop: later it may be closed. */
  connect(): MessagePort {
    const { port1, port2 } = new MessageChannel();
    this.#handOver(port1);
    return port2;
  }

  [Symbol.asyncIterator](): ChunkReceiver {
    return new ChunkReceiver(this.connect(), this.#lost);
  }
}
