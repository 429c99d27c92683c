/** Sends the chunks of a forwarded request's response, and reports how each of them ended. */
import { toRingloadError, toWireError } from '../../../../../base/errors.ts';
import type { ProducedBody } from '../../../../read-plan.ts';
import type { BodyWriter } from '../http/plain-response.ts';
import { postToMainThread as tell, type PieceEnd } from '../thread-messages.ts';

type Chunks = (Iterable<Uint8Array> | AsyncIterable<Uint8Array>) &
  Partial<Pick<ProducedBody, 'recycle'>>;

export class PieceSender {
  readonly #id: number;
  readonly #writer: BodyWriter;
  readonly #stallMs: number;
  /** Ends what is being sent. */
  #stop: (() => void) | undefined;
  #isOver = false;

  constructor(id: number, writer: BodyWriter, stallMs: number) {
    this.#id = id;
    this.#writer = writer;
    this.#stallMs = stallMs;
    this.#time(0);
  }

  stop(): void {
    this.#isOver = true;
    this.#stop?.();
    this.#stop = undefined;
  }

  /** Sends chunks as one piece. Never rejects. */
  async sendAll(open: () => Chunks): Promise<void> {
    let sentBytes = 0;
    try {
      const body = open();
      for await (const chunk of body) {
        if (!(await this.#sendChunk(chunk, sentBytes))) return;
        sentBytes += chunk.length;
        body.recycle?.(chunk);
      }
      this.#ended({ sentBytes });
    } catch (thrown) {
      const error = toWireError(toRingloadError(thrown));
      this.#ended({ sentBytes, fault: { kind: 'broken', error } });
    }
  }

  /** False: the client is gone. */
  #sendChunk(chunk: Uint8Array, earlierBytes: number): Promise<boolean> {
    if (this.#isOver) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#stop = () => resolve(false);
      this.#time(this.#stallMs);
      this.#writer.write(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length), (error) => {
        if (!this.#writer.isComplete) this.#time(0);
        // The response closes next, and the main thread would take that for a client that has left.
        else if (!error) this.#ended({ sentBytes: earlierBytes + chunk.length });
        resolve(!error);
      });
    });
  }

  #ended(end: PieceEnd): void {
    this.#stop = undefined;
    // The wait for the next piece does not count against the client.
    if (!this.#writer.isComplete) this.#time(0);
    tell({ kind: 'ended', id: this.#id, end });
  }

  /** A client that takes nothing for this time is cut off; 0: never. */
  #time(ms: number): void {
    this.#writer.response.socket?.setTimeout(ms);
  }
}
