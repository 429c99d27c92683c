/** Sends the pieces of a range to a client, and tells their sources how each of them ended. */
import { RingloadError, toRingloadError } from '../../../../../base/errors.ts';
import {
  exactly,
  type Piece,
  type PieceFlow,
  type PieceReport,
} from '../../../../../transfer/pieces.ts';
import type { BodyWriter } from '../http/plain-response.ts';

export class FlowSender {
  readonly #writer: BodyWriter;
  readonly #stallMs: number;
  #flow: PieceFlow | undefined;
  #isLeft = false;

  /** @param stallMs a client that takes no bytes for this time is cut off */
  constructor(writer: BodyWriter, stallMs: number) {
    this.#writer = writer;
    this.#stallMs = stallMs;
  }

  /** May never settle after {@link stop}. @throws the error of the last source */
  async send(opening: Promise<PieceFlow>): Promise<void> {
    this.#time(0);
    const flow = (this.#flow = await opening);
    try {
      for (let report: PieceReport | undefined; !this.#isLeft;) {
        const step = await flow.next(report);
        if (step.done || this.#hasLeft()) break;
        report = await this.#sendPiece(step.value);
        this.#time(0);
      }
      if (!this.#writer.isComplete) throw new RingloadError('internal', 'the range ended early');
    } finally {
      await flow.return();
    }
  }

  /** The response has closed. */
  stop(): void {
    const leave = (): void => {
      this.#isLeft = true;
      void this.#flow?.return();
    };
    // A whole response closes before the report of its last piece has reached the source.
    if (this.#writer.isComplete) setImmediate(leave);
    else leave();
  }

  #hasLeft(): boolean {
    return this.#isLeft;
  }

  async #sendPiece(piece: Piece): Promise<PieceReport> {
    if (piece.sendTo) {
      this.#time(this.#stallMs);
      return piece.sendTo(this.#writer);
    }
    let sentBytes = 0;
    try {
      const chunks = piece.chunks();
      for await (const chunk of exactly(piece.length, chunks)) {
        if (this.#isLeft) break;
        await this.#write(chunk);
        sentBytes += chunk.length;
        chunks.recycle?.(chunk);
      }
      return { sentBytes };
    } catch (thrown) {
      return { sentBytes, failure: toRingloadError(thrown) };
    }
  }

  /** Never settles if the client is gone. */
  #write(chunk: Uint8Array): Promise<void> {
    this.#time(this.#stallMs);
    return new Promise((resolve) => {
      this.#writer.write(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length), (error) => {
        this.#time(0);
        if (!error) resolve();
      });
    });
  }

  /** 0: the wait for a source does not count against the client. The next request has its own time. */
  #time(ms: number): void {
    if (!this.#writer.isComplete) this.#writer.response.socket?.setTimeout(ms);
  }
}
