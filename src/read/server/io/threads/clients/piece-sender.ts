/** Sends the pieces of a body that the main thread names, and reports how each of them ended. */
import { RingloadError, toRingloadError, toWireError } from '../../../../../base/errors.ts';
import type { PeerRead } from '../../../../../load/fill/io/peer-read.ts';
import { ChunkReceiver, INTERRUPTED } from '../../../../../load/fill/io/store-thread/chunk-port.ts';
import type { ProducedBody, ServedRange } from '../../../../read-plan.ts';
import type { BodyWriter } from '../http/plain-response.ts';
import { RangeSender, type SenderParts } from '../sending/range-sender.ts';
import {
  postToMainThread as tell,
  type PieceEnd,
  type SentPiece,
  type ToThread,
} from '../thread-messages.ts';

export type ExchangeMessage = Extract<ToThread, { readonly id: number }>;

/** What has an id in the messages of both threads. */
export interface Exchange {
  hear(message: ExchangeMessage): void;
}

export interface PieceParts extends SenderParts {
  readonly writeStallMs: number;
  readonly heldOf: (heldId: number) => PeerRead | undefined;
  readonly exchanges: {
    /** @returns its id */
    add(exchange: Exchange): number;
    /** Also tells the main thread. */
    end(id: number): void;
  };
}

type Chunks = (Iterable<Uint8Array> | AsyncIterable<Uint8Array>) &
  Partial<Pick<ProducedBody, 'recycle'>>;

export class PieceSender {
  readonly #id: number;
  readonly #writer: BodyWriter;
  readonly #parts: PieceParts;
  /** Ends what is being sent. */
  #stop: (() => void) | undefined;
  #isOver = false;

  constructor(id: number, writer: BodyWriter, parts: PieceParts) {
    this.#id = id;
    this.#writer = writer;
    this.#parts = parts;
    this.#time(0);
  }

  stop(): void {
    this.#isOver = true;
    this.#stop?.();
    this.#stop = undefined;
  }

  send(piece: SentPiece): void {
    this.#time(this.#parts.writeStallMs);
    if (piece.kind === 'place') this.#sendPlace(piece.range);
    else if (piece.kind === 'held') this.#sendHeld(piece.heldId);
    else if (piece.kind === 'chunk') void this.sendAll(() => [piece.bytes]);
    else void this.sendAll(() => new ChunkReceiver(piece.port, INTERRUPTED));
  }

  #sendPlace(range: ServedRange): void {
    const sender = new RangeSender(this.#writer, { range }, this.#parts, (end) => {
      const { sentBytes } = sender;
      this.#ended(end.kind === 'sent' ? { sentBytes } : { sentBytes, fault: end });
    });
    this.#stop = () => sender.stop();
    sender.start();
  }

  #sendHeld(heldId: number): void {
    const held = this.#parts.heldOf(heldId);
    this.#stop = () => held?.drop();
    if (held) held.sendTo(this.#writer, (failure) => this.#ended(endOf(held.sentBytes, failure)));
    else
      this.#ended(
        endOf(0, new RingloadError('peer_unreachable', 'the response of the peer is gone')),
      );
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
      this.#ended(endOf(sentBytes, toRingloadError(thrown)));
    }
  }

  /** False: the client is gone. */
  #sendChunk(chunk: Uint8Array, earlierBytes: number): Promise<boolean> {
    if (this.#isOver) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#stop = () => resolve(false);
      this.#time(this.#parts.writeStallMs);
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

function endOf(sentBytes: number, failure: RingloadError | undefined): PieceEnd {
  return { sentBytes, ...(failure && { fault: { kind: 'broken', error: toWireError(failure) } }) };
}
