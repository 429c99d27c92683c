/**
 * A response that stays in this thread: one file of a body that the thread produces. It is written like
 * the response to a client, so each file of a batch has the sources and the checks of a single read.
 */
import { RingloadError } from '../../../../../base/errors.ts';
import type { InnerResponse, PlannedHead } from '../../../../read-plan.ts';
import type { ClientResponse } from '../http/plain-response.ts';
import { SEND_MAX_BYTES, SendBuffers } from '../sending/send-buffers.ts';

/** Fresh memory for each file would cost more than its bytes. A batch reads up to 16 MiB ahead. */
const buffers = new SendBuffers(32 * 1024 * 1024);
const lent = new WeakMap<ArrayBufferLike, Buffer>();

/** A copy, because the writer uses its memory again. */
function copyOf(bytes: Uint8Array): Uint8Array {
  if (bytes.length > SEND_MAX_BYTES) return Buffer.from(bytes);
  const buffer = buffers.take(bytes.length);
  lent.set(buffer.buffer, buffer);
  buffer.set(bytes);
  return buffer.subarray(0, bytes.length);
}

/** To be called at most once for a chunk of an inner response, when its memory may be used again. */
export function recycleInner(chunk: Uint8Array): void {
  const buffer = lent.get(chunk.buffer);
  if (buffer) buffers.giveBack(buffer);
}

export class InnerWriter implements ClientResponse {
  readonly socket = null;
  /** Resolves with the first bytes. Never rejects. */
  readonly response: Promise<InnerResponse>;
  #resolve: (response: InnerResponse) => void = () => undefined;
  #head: PlannedHead | undefined;
  #isBegun = false;
  /** Each waits for the reader before more is written. */
  readonly #chunks: { readonly bytes: Uint8Array; readonly done: () => void }[] = [];
  #state: 'open' | 'ended' | 'cut' = 'open';
  #failure: RingloadError | undefined;
  #wake: () => void = () => undefined;
  readonly #onClose: (() => void)[] = [];

  constructor() {
    this.response = new Promise((resolve) => (this.#resolve = resolve));
  }

  get headersSent(): boolean {
    return this.#head !== undefined;
  }

  writeHead(status: number, headers: string[]): void {
    this.#head = { status, headers };
  }

  write(bytes: Uint8Array, done: () => void): void {
    this.#chunks.push({ bytes: copyOf(bytes), done });
    this.#begin(this.#reader);
  }

  end(bytes?: Uint8Array, done?: () => void): void {
    const last = bytes ? [copyOf(bytes)] : [];
    if (this.#isBegun && last[0]) this.#chunks.push({ bytes: last[0], done: () => undefined });
    this.#begin(() => last);
    // As with a socket, writers are called back after their call has returned.
    queueMicrotask(() => {
      done?.();
      this.#close('ended');
    });
  }

  noteFailure(failure: RingloadError): void {
    this.#failure = failure;
  }

  destroy(): void {
    this.#close('cut');
    this.#begin(this.#reader);
  }

  once(_event: 'close', listener: () => void): void {
    this.#onClose.push(listener);
  }

  writeContinue(): void {
    // Its request has no body.
  }

  #begin(chunks: () => InnerResponse['chunks']): void {
    this.#wake();
    if (this.#isBegun) return;
    this.#isBegun = true;
    this.#resolve({ status: 0, headers: [], ...this.#head, chunks: chunks() });
  }

  #close(state: 'ended' | 'cut'): void {
    if (this.#state !== 'open') return;
    this.#state = state;
    this.#wake();
    for (const listener of this.#onClose) listener();
  }

  /** No generator: one that was never started would not notice `return`. */
  readonly #reader = (): AsyncIterable<Uint8Array> => ({
    [Symbol.asyncIterator]: () => ({
      next: () => this.#next(),
      return: () => {
        this.destroy();
        return Promise.resolve({ done: true, value: undefined });
      },
    }),
  });

  async #next(): Promise<IteratorResult<Uint8Array>> {
    for (;;) {
      if (this.#state === 'cut') {
        throw this.#failure ?? new RingloadError('cancelled', 'the request has ended');
      }
      const chunk = this.#chunks.shift();
      chunk?.done();
      if (chunk) return { done: false, value: chunk.bytes };
      if (this.#state === 'ended') return { done: true, value: undefined };
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }
}
