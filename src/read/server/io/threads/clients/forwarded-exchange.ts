/** A request that the main thread responds to, and the body of that request. */
import type { IncomingMessage } from 'node:http';
import { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';
import { takeBuffered } from '../../../../../base/io/buffered-bytes.ts';
import { BodySender } from '../../../../../transfer/io/store-thread/body-blocks.ts';
import { GONE } from '../../../../../transfer/io/store-thread/chunk-port.ts';
import type { MainPortClient, ProducedBody, RequestHead } from '../../../../read-plan.ts';
import {
  portOf,
  postToMainThread as tell,
  type ToThread,
  type WholeResponse,
} from '../thread-messages.ts';
import { BodyWriter, type ClientResponse } from '../http/plain-response.ts';
import { PieceSender } from './piece-sender.ts';

export interface ExchangeParts {
  readonly writeStallMs: number;
  readonly exchanges: {
    /** @returns its id in the messages of both threads */
    add(exchange: ForwardedExchange): number;
    /** Also tells the main thread. */
    end(id: number): void;
  };
  /** Responds with the file that the route has named. */
  readonly read: (named: unknown, request: ForwardedRequest) => void;
  /** A client is cut off when the body of its request stands still for this time while it is read. */
  readonly bodyStallMs: number;
  readonly produce: (order: unknown) => ProducedBody;
}

/** A request that the main thread has to respond to. */
export interface ForwardedRequest {
  readonly head: RequestHead;
  readonly body?: IncomingMessage | undefined;
  readonly response: ClientResponse;
  /** Whether the client waits for `100 Continue`. */
  readonly isAsked?: boolean;
  readonly client?: MainPortClient | undefined;
}

/** Most bytes of an unwanted body that are thrown away before the client is cut off. */
export const UNWANTED_MAX_BYTES = 64 * 1024 * 1024;

/** A PUT up to this size goes to the main thread in one message, if its body has come with its head. */
const WHOLE_MAX_BYTES = 64 * 1024;

/** How long a response that closes its connection waits for the rest of the request. */
const CLOSING_MAX_MS = 1_000;

const BLANK = Buffer.from(' ');
const BLANK_INTERVAL_MS = 1_000;

export class ForwardedExchange {
  readonly id: number;
  readonly #request: ForwardedRequest;
  /** The request, where it has a body that the main thread does not have. */
  #body: IncomingMessage | undefined;
  readonly #response: ClientResponse;
  readonly #parts: ExchangeParts;
  #pieces: PieceSender | undefined;
  /** Ends what is being sent. */
  #stop: (() => void) | undefined;
  /** Passes the body on to the thread that reads it. */
  #sender: BodySender | undefined;
  /** The whole body of a client that has left before the main thread asked for it. */
  #leftBody: Buffer | undefined;
  #unwantedBytes = 0;
  #wantsBody: boolean;
  /** The response is given: what still comes is thrown away. */
  #hasResponded = false;
  #isForwarded = false;
  #isOver = false;

  constructor(exchange: ForwardedRequest, parts: ExchangeParts) {
    this.id = parts.exchanges.add(this);
    const { head, body } = exchange;
    this.#request = exchange;
    this.#body = body;
    this.#response = exchange.response;
    this.#parts = parts;
    this.#wantsBody = exchange.isAsked !== true;
    this.#response.once('close', () => {
      this.#over();
    });
    body?.on('error', ignore);
    const isSmall = Number(body?.headers['content-length']) <= WHOLE_MAX_BYTES;
    // The parser gives out the head first, and in the same turn what it has of the body.
    if (isSmall && head.method === 'PUT' && this.#wantsBody) setImmediate(this.#forward, true);
    else this.#forward();
  }

  readonly #forward = (mayBeWhole = false): void => {
    if (this.#isForwarded) return;
    this.#isForwarded = true;
    const { head, body, client } = this.#request;
    const { method, target, headers, isOwnUser } = head;
    const isWhole = mayBeWhole && body?.complete === true && body.readableLength > 0;
    // A copy, because a message would take all the memory along that the bytes are a part of.
    const bytes = isWhole ? new Uint8Array(takeBuffered(body)) : undefined;
    const hasBody = body !== undefined;
    const { id } = this;
    tell({ kind: 'request', id, method, target, headers, isOwnUser, hasBody, bytes, client });
    this.#tellEnd();
    if (bytes) {
      body?.resume();
      this.#body = undefined;
    } else if (body) this.#takeBody(body);
  };

  /** A write has to know that its client may have given up. */
  #tellEnd(): void {
    const { socket } = this.#response;
    if (!(socket instanceof Duplex)) return;
    const left = (): void => tell({ kind: 'left', id: this.id });
    if (socket.readableEnded) left();
    socket.once('end', left);
    this.#response.once('close', () => socket.off('end', left));
  }

  hear(message: Extract<ToThread, { readonly id: number }>): void {
    if (this.#leftBody) {
      if (message.kind === 'body') this.#sender = new BodySender(message.port, 0, ignore);
      else portOf(message)?.close();
      this.#end();
    }
    if (this.#isOver) return;
    switch (message.kind) {
      case 'response':
        this.#respond(message.response);
        break;
      case 'begin':
        this.#begin(message.response);
        break;
      case 'finish':
        this.#stop?.();
        this.#response.end(message.bytes);
        break;
      case 'piece':
        if (message.head) this.#pieces = this.#senderOf(message.head, message.head.length);
        void this.#pieces?.sendAll(() =>
          message.piece.kind === 'chunk' ? [message.piece.bytes] : [],
        );
        break;
      case 'produce':
        this.#pieces = this.#senderOf(message.head, Infinity);
        void this.#pieces.sendAll(() => this.#parts.produce(message.order));
        break;
      case 'read':
        this.#hasResponded = this.#isOver = true;
        this.#body?.resume();
        this.#parts.read(message.named, this.#request);
        this.#end();
        break;
      case 'cut':
        this.#response.destroy();
        break;
      case 'body':
        this.#connectBody(message.port);
    }
  }

  #senderOf(head: WholeResponse, length: number): PieceSender {
    const writer = new BodyWriter(this.#response, head, length, this.#parts.writeStallMs);
    return new PieceSender(this.id, writer, this.#parts.writeStallMs);
  }

  /** The body waits until a reader is connected. */
  #takeBody(request: IncomingMessage): void {
    request.on('data', (bytes: Buffer) => {
      if (this.#hasResponded) this.#throwAway(bytes.length);
      else this.#sender?.write(bytes);
      if (this.#sender?.hasRoom !== true) this.#adjustFlow();
    });
    request.once('end', () => {
      if (!this.#hasResponded) this.#response.socket?.setTimeout(0);
      this.#sender?.end();
    });
    request.pause();
  }

  #connectBody(port: MessagePort): void {
    const sizeBytes = Number(this.#body?.headers['content-length'] ?? Infinity);
    this.#sender = new BodySender(port, sizeBytes, () => {
      this.#adjustFlow();
    });
    if (this.#hasResponded) this.#sender.end(GONE);
    else if (this.#body?.readableEnded !== false) this.#sender.end();
    this.#adjustFlow();
  }

  /** Receives the body while its reader has room. Only then does the client's time run. */
  #adjustFlow(): void {
    const body = this.#body;
    if (!body || body.readableEnded || this.#hasResponded || this.#isOver) return;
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

  #respond({ status, headers, body }: WholeResponse): void {
    const response = this.#response;
    if (response.headersSent) return void response.destroy();
    this.#watch();
    const request = this.#body;
    this.#hasResponded = true;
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

  /** A client that takes nothing is cut off; Node sets the time of its own after the response. */
  #watch(): void {
    this.#response.socket?.setTimeout(this.#parts.writeStallMs);
  }

  /** A request that has arrived whole goes to the main thread, even if its client has left. */
  #over(): void {
    if (this.#isOver) return;
    this.#forward(true);
    this.#isOver = true;
    if (this.#body?.complete === true && !this.#hasResponded && !this.#response.headersSent) {
      const body = this.#body.removeAllListeners('data').pause();
      this.#leftBody = takeBuffered(body);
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
    this.#pieces?.stop();
    this.#parts.exchanges.end(this.id);
  }
}

function ignore(): void {
  // The error closes the connection, and the writer listens for that.
}
