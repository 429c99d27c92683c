/**
 * One request of a client and its response: the head waits for the first bytes, pieces follow one
 * another, and whatever cannot be completed costs the client its connection.
 */
import type { IncomingMessage } from 'node:http';
import type { MessagePort } from 'node:worker_threads';
import { RingloadError, toRingloadError, toWireError } from '../../../../../base/errors.ts';
import {
  ChunkReceiver,
  ChunkSender,
  GONE,
  INTERRUPTED,
} from '../../../../../load/fill/io/store-thread/chunk-port.ts';
import type { Resumed } from '../../../../../load/fill/pieces.ts';
import type { GuestClient, ProducedBody, RequestHead, ServedRange } from '../../../../read-plan.ts';
import {
  portOf,
  tellMainThread as tell,
  type PieceEnd,
  type WholeResponse,
  type SentPiece,
  type ToThread,
} from '../thread-messages.ts';
import type { PeerRead } from '../../../../../load/fill/io/peer-read.ts';
import { BodyWriter, type ClientResponse } from '../http/plain-response.ts';
import { RangeSender, type SenderParts } from '../sending/range-sender.ts';

export interface ExchangeParts extends SenderParts {
  readonly writeStallMs: number;
  /** A client is cut off when the body of its request stands still for this time while it is read. */
  readonly bodyStallMs: number;
  readonly heldOf: (heldId: number) => PeerRead | undefined;
  readonly produce: (order: unknown, guest: GuestClient | undefined) => ProducedBody;
  readonly onOver: (exchange: ForwardedExchange) => void;
}

/** A request that the main thread has to respond to. */
export interface ForwardedRequest {
  readonly head: RequestHead;
  readonly body?: IncomingMessage | undefined;
  readonly response: ClientResponse;
  /** Whether the client waits for `100 Continue`. */
  readonly isAsked?: boolean;
  /** A part of the response was sent: the main thread sends the rest. */
  readonly resumed?: Resumed | undefined;
  readonly guest?: GuestClient | undefined;
  readonly isInner?: boolean | undefined;
}

/** Most bytes of an unwanted body that are thrown away before the client is cut off. */
const UNWANTED_MAX_BYTES = 64 * 1024 * 1024;

/** How long a response that closes its connection waits for the rest of the request. */
const CLOSING_MAX_MS = 1_000;

const BLANK = Buffer.from(' ');
const BLANK_INTERVAL_MS = 1_000;

type Chunks = (Iterable<Uint8Array> | AsyncIterable<Uint8Array>) &
  Partial<Pick<ProducedBody, 'recycle'>>;

export class ForwardedExchange {
  readonly id: number;
  /** The request, where it has a body. */
  readonly #body: IncomingMessage | undefined;
  readonly #response: ClientResponse;
  readonly #guest: GuestClient | undefined;
  readonly #parts: ExchangeParts;
  #writer: BodyWriter | undefined;
  /** Ends what is being sent. */
  #stop: (() => void) | undefined;
  /** Passes the body on to the thread that reads it. */
  #sender: ChunkSender | undefined;
  /** The whole body of a client that has left before the main thread asked for it. */
  #leftBody: Buffer | undefined;
  #unwantedBytes = 0;
  #wantsBody: boolean;
  /** The response is given: what still comes is thrown away. */
  #isAnswered = false;
  #isOver = false;

  constructor(id: number, exchange: ForwardedRequest, parts: ExchangeParts) {
    this.id = id;
    const { head, body, resumed, guest, isInner } = exchange;
    this.#guest = guest;
    this.#body = body;
    this.#response = exchange.response;
    this.#parts = parts;
    this.#wantsBody = exchange.isAsked !== true;
    this.#response.once('close', () => {
      this.#over();
    });
    const { method, target, headers } = head;
    const hasBody = body !== undefined;
    tell({ kind: 'request', id, method, target, headers, hasBody, resumed, guest, isInner });
    if (body) this.#takeBody(body);
  }

  hear(message: Extract<ToThread, { readonly id: number }>): void {
    if (this.#leftBody) {
      if (message.kind === 'body') this.#sender = new ChunkSender(message.port, ignore);
      else portOf(message)?.close();
      this.#end();
    }
    if (this.#isOver) return;
    switch (message.kind) {
      case 'answer':
        this.#answer(message.answer);
        break;
      case 'begin':
        this.#begin(message.answer);
        break;
      case 'finish':
        this.#stop?.();
        this.#response.end(message.bytes);
        break;
      case 'piece':
        if (message.head) this.#writer = this.#writerOf(message.head, message.head.length);
        if (this.#writer) this.#send(message.piece, this.#writer);
        break;
      case 'produce':
        this.#writer = this.#writerOf(message.head, Infinity);
        void this.#sendAll(() => this.#parts.produce(message.order, this.#guest), this.#writer);
        break;
      case 'cut':
        this.#response.destroy();
        break;
      case 'body':
        this.#connectBody(message.port);
    }
  }

  #writerOf(head: WholeResponse, length: number): BodyWriter {
    return new BodyWriter(this.#response, head, length, this.#parts.writeStallMs);
  }

  /** The body waits until a reader is connected. */
  #takeBody(request: IncomingMessage): void {
    request.on('error', ignore);
    request.on('data', (bytes: Buffer) => {
      if (this.#isAnswered) this.#throwAway(bytes.length);
      else this.#sender?.write(bytes);
      if (this.#sender?.hasRoom !== true) this.#adjustFlow();
    });
    request.once('end', () => {
      if (!this.#isAnswered) this.#response.socket?.setTimeout(0);
      this.#sender?.end();
    });
    request.pause();
  }

  #connectBody(port: MessagePort): void {
    this.#sender = new ChunkSender(port, () => {
      this.#adjustFlow();
    });
    if (this.#isAnswered) this.#sender.end(GONE);
    else if (this.#body?.readableEnded !== false) this.#sender.end();
    this.#adjustFlow();
  }

  /** Receives the body while its reader has room. Only then does the client's time run. */
  #adjustFlow(): void {
    const body = this.#body;
    if (!body || body.readableEnded || this.#isAnswered || this.#isOver) return;
    if (!this.#wantsBody && this.#sender?.isWanted === true) {
      this.#wantsBody = true;
      this.#response.writeContinue();
    }
    const isFlowing = this.#wantsBody && this.#sender?.hasRoom === true;
    this.#response.socket?.setTimeout(isFlowing && !body.complete ? this.#parts.bodyStallMs : 0);
    if (isFlowing) body.resume();
    else body.pause();
  }

  #throwAway(bytes: number): void {
    this.#unwantedBytes += bytes;
    if (this.#unwantedBytes > UNWANTED_MAX_BYTES) this.#body?.destroy();
  }

  #answer({ status, headers, body }: WholeResponse): void {
    const response = this.#response;
    if (response.headersSent) return void response.destroy();
    this.#watch();
    const request = this.#body;
    this.#isAnswered = true;
    this.#sender?.end(GONE);
    if (!request || request.complete) {
      request?.resume();
      response.writeHead(status, headers as string[]);
      response.end(body);
      return;
    }
    // A client that waits for `100 Continue` may or may not send its body: the next bytes are unknown.
    const fields = this.#wantsBody ? headers : [...headers, 'connection', 'close'];
    response.writeHead(status, fields as string[]);
    if (!this.#wantsBody) {
      response.end(body);
      return;
    }
    // Some clients read the response only after they have sent the whole body. They would not see it
    // if the connection were closed before.
    if (body) response.write(body, ignore);
    request.once('end', () => response.end());
    request.resume();
    if (!headers.some((name, at) => /^connection$/i.test(name) && headers[at + 1] === 'close'))
      return;
    const timer = setTimeout(() => response.end(), CLOSING_MAX_MS);
    this.#stop = () => {
      clearTimeout(timer);
    };
  }

  #begin({ status, headers, body = BLANK }: WholeResponse): void {
    const response = this.#response;
    this.#watch();
    response.writeHead(status, headers as string[]);
    response.write(body, ignore);
    const blanks = setInterval(() => response.write(BLANK, ignore), BLANK_INTERVAL_MS);
    this.#stop = () => {
      clearInterval(blanks);
    };
  }

  #send(piece: SentPiece, writer: BodyWriter): void {
    this.#watch();
    if (piece.kind === 'place') this.#sendPlace(piece.range, writer);
    else if (piece.kind === 'held') this.#sendHeld(piece.heldId, writer);
    else if (piece.kind === 'chunk') void this.#sendAll(() => [piece.bytes], writer);
    else void this.#sendAll(() => new ChunkReceiver(piece.port, INTERRUPTED), writer);
  }

  #sendPlace(range: ServedRange, writer: BodyWriter): void {
    const sender = new RangeSender(writer, { range }, this.#parts, (end) => {
      const { sentBytes } = sender;
      this.#ended(end.kind === 'sent' ? { sentBytes } : { sentBytes, fault: end });
    });
    this.#stop = () => sender.stop();
    sender.start();
  }

  #sendHeld(heldId: number, writer: BodyWriter): void {
    const held = this.#parts.heldOf(heldId);
    this.#stop = () => held?.drop();
    if (held) held.sendTo(writer, (failure) => this.#ended(endOf(held.sentBytes, failure)));
    else
      this.#ended(
        endOf(0, new RingloadError('peer_unreachable', 'the answer of the peer is gone')),
      );
  }

  /** Sends chunks as one piece. Never rejects. */
  async #sendAll(open: () => Chunks, writer: BodyWriter): Promise<void> {
    let sentBytes = 0;
    try {
      const body = open();
      for await (const chunk of body) {
        if (!(await this.#sendChunk(chunk, sentBytes, writer))) return;
        sentBytes += chunk.length;
        body.recycle?.(chunk);
      }
      this.#ended({ sentBytes });
    } catch (thrown) {
      this.#ended(endOf(sentBytes, toRingloadError(thrown)));
    }
  }

  /** False: the client is gone. */
  #sendChunk(chunk: Uint8Array, earlierBytes: number, writer: BodyWriter): Promise<boolean> {
    if (this.#isOver) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#stop = () => resolve(false);
      this.#watch();
      writer.write(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length), (error) => {
        if (!writer.isComplete) this.#response.socket?.setTimeout(0);
        // The response closes next, and the main thread would take that for a client that has left.
        else if (!error) this.#ended({ sentBytes: earlierBytes + chunk.length });
        resolve(!error);
      });
    });
  }

  #ended(end: PieceEnd): void {
    this.#stop = undefined;
    // The wait for the next piece does not count against the client.
    if (this.#writer?.isComplete !== true) this.#response.socket?.setTimeout(0);
    tell({ kind: 'ended', id: this.id, end });
  }

  /** A client that takes nothing is cut off; Node sets the time of its own after the response. */
  #watch(): void {
    this.#response.socket?.setTimeout(this.#parts.writeStallMs);
  }

  /** A request that has arrived whole is carried out, even if its client has left. */
  #over(): void {
    this.#isOver = true;
    if (this.#body?.complete === true && !this.#isAnswered && !this.#response.headersSent) {
      const body = this.#body.removeAllListeners('data').pause();
      this.#leftBody = (body.read() as Buffer | null) ?? Buffer.alloc(0);
      if (!this.#sender) return;
    }
    this.#end();
  }

  #end(): void {
    const rest = this.#leftBody;
    if (rest && rest.length > 0 && this.#sender?.isClosed === false) this.#sender.write(rest);
    this.#sender?.end(rest ? undefined : GONE);
    this.#leftBody = undefined;
    this.#stop?.();
    this.#stop = undefined;
    tell({ kind: 'over', id: this.id });
    this.#parts.onOver(this);
  }
}

function endOf(sentBytes: number, failure: RingloadError | undefined): PieceEnd {
  return { sentBytes, ...(failure && { fault: { kind: 'broken', error: toWireError(failure) } }) };
}

function ignore(): void {
  // The error closes the connection, and the writer listens for that.
}
