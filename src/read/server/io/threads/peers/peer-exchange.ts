/**
 * One request at the data port and its response. What this thread does not find by itself, the main
 * thread decides; see `thread-messages.ts`.
 */
import type { Socket } from 'node:net';
import { RingloadError, toWireError } from '../../../../../base/errors.ts';
import { sendLastResponse } from '../../../../../base/http/closing.ts';
import { isBatchRequest } from '../../../../../transfer/peers/batch-request.ts';
import { isFileRequest } from '../../../../../transfer/peers/file-request.ts';
import {
  CHECKED_BY_HEADER,
  CHECKED_BY_RECEIVER,
  COPY_PURPOSE,
  PREVIOUS_TOKEN_HEADER,
  PURPOSE_HEADER,
  TAIL_BYTES,
} from '../../../../../transfer/peers/segment-request.ts';
import type { RequestHead, ServedRange } from '../../../../read-plan.ts';
import { BodyWriter, type PlainResponse, statusLine } from '../http/plain-response.ts';
import { RangeSender } from '../sending/range-sender.ts';
import type { SendEnd, Sender } from '../sending/sender.ts';
import type { ServingTurns, Turns } from '../sending/serving-turns.ts';
import { BatchSender, framesBytes } from './batch-sender.ts';
import { CopySender } from './copy-sender.ts';
import { FillFollower, type FollowedFill, type FollowerParts } from './fill-follower.ts';
import type { OwnRange, OwnSegments } from './own-segments.ts';
import type { FromThread, ToThread } from '../thread-messages.ts';

export interface PeerExchangeParts extends FollowerParts {
  readonly turns: Pick<ServingTurns, 'readers' | 'copies'>;
  readonly writeStallMs: number;
  readonly own: OwnSegments;
  readonly newId: () => number;
  readonly post: (message: FromThread) => void;
  /** The exchanges that the main thread knows of, by their ids. */
  readonly asking: Map<number, PeerExchange>;
}

export interface PeerRequest {
  readonly target: string;
  /** `Bearer TOKEN`, or `Bearer TOKEN,PREVIOUS` while the secret of the cluster changes. */
  readonly authorization: string;
  /** No reader waits for the bytes: they are loaded ahead, or moved. */
  readonly isCopy: boolean;
  readonly receiverChecks: boolean;
}

/** Made once: an error takes as long as a response. */
const UNKNOWN = new RingloadError('not_found', 'these bytes are not in one segment here');
const UNKNOWN_BODY = Buffer.from(JSON.stringify(toWireError(UNKNOWN)));

/** Undefined: the request has two authorizations. */
export function peerRequestOf({ target, headers }: RequestHead): PeerRequest | undefined {
  let token: string | undefined;
  let previous = '';
  let isCopy = false;
  let receiverChecks = false;
  for (let at = 0; at < headers.length; at += 2) {
    const name = headers[at]?.toLowerCase();
    const value = headers[at + 1] ?? '';
    if (name === 'authorization' && token !== undefined) return undefined;
    if (name === 'authorization') token = value;
    else if (name === PREVIOUS_TOKEN_HEADER) previous = `,${value}`;
    else if (name === PURPOSE_HEADER) isCopy = value === COPY_PURPOSE;
    else if (name === CHECKED_BY_HEADER) receiverChecks = value === CHECKED_BY_RECEIVER;
  }
  return {
    target,
    authorization: token === undefined ? '' : token + previous,
    isCopy,
    receiverChecks,
  };
}

/** Sends an error as the last response of a connection. */
export function refuseConnection(socket: Socket, error: RingloadError): void {
  const body = JSON.stringify(toWireError(error));
  const fields = `content-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}`;
  const text = `${statusLine(error.httpStatus)}${fields}\r\nconnection: close\r\n\r\n${body}`;
  const refuse = (): void => {
    sendLastResponse(socket, text);
  };
  socket.on('error', () => undefined).on('data', refuse);
  refuse();
}

export class PeerExchange {
  readonly #request: PeerRequest;
  readonly #response: PlainResponse;
  readonly #parts: PeerExchangeParts;
  /** Set when the main thread knows of the request. */
  #id: number | undefined;
  #sender: Sender | undefined;
  /** Gives back what this thread found by itself. */
  #release: (() => void) | undefined;

  constructor(request: PeerRequest, response: PlainResponse, parts: PeerExchangeParts) {
    this.#request = request;
    this.#response = response;
    this.#parts = parts;
  }

  start(): void {
    this.#response.once('close', () => {
      this.#over();
    });
    if (isBatchRequest(this.#request.target)) {
      this.#serveBatch();
      return;
    }
    const own = this.#parts.own.find(this.#request);
    if (!own) this.#ask();
    else if ('refusalHeaders' in own) this.#refuseUnknown(own.refusalHeaders);
    else this.#serveOwn(own);
  }

  /** Takes a message of the main thread about this request. */
  receive(message: Extract<ToThread, { readonly id: number }>): void {
    if (message.kind === 'piece' && message.piece.kind === 'place') {
      this.#serve(message.id, message.piece.range, message.head?.headers ?? []);
    } else if (message.kind === 'produce') {
      this.#follow(message.order as FollowedFill, message.head.headers);
    } else if (message.kind === 'finish' && this.#sender instanceof FillFollower) {
      this.#sender.judged(Buffer.from(message.bytes).toString('latin1'));
    } else if (message.kind === 'response')
      this.#refuse(message.response.status, message.response.body);
  }

  /** A fill may take as long as it has to: the main thread has its deadlines. */
  #ask(): void {
    const { asking, newId, post } = this.#parts;
    const { target, authorization } = this.#request;
    this.#id = newId();
    asking.set(this.#id, this);
    const headers = ['authorization', authorization];
    post({ kind: 'request', id: this.#id, method: 'GET', target, headers, hasBody: false });
  }

  /** Leaves damage and errors to the main thread, which drops the copy. */
  #serveOwn(own: OwnRange): void {
    if (!own.range) {
      this.#response.writeHead(200, own.headers);
      this.#response.end();
      return;
    }
    this.#release = own.close;
    this.#sendRange(own.range, own.headers, ({ kind }) => {
      if (kind === 'sent') {
        own.onSent();
      } else if (this.#response.headersSent) {
        if (kind === 'damaged' && own.key) this.#parts.post({ kind: 'corrupt', key: own.key });
        this.#response.destroy();
      } else {
        this.#release = undefined;
        own.close();
        if (isFileRequest(this.#request.target)) this.#refuseUnknown([]);
        else this.#ask();
      }
    });
  }

  #serveBatch(): void {
    const segments = this.#parts.own.findBatch(this.#request);
    if (!segments) {
      const error = new RingloadError('invalid_argument', 'the request names no segments');
      this.#refuse(error.httpStatus, Buffer.from(JSON.stringify(toWireError(error))));
      return;
    }
    this.#release = () => {
      for (const segment of segments) segment?.close();
    };
    const batch = { segments, turns: this.#turns };
    this.#sender = new BatchSender(
      this.#writerOf(framesBytes(segments)),
      batch,
      this.#parts,
      ({ kind }) => {
        if (kind !== 'sent') this.#response.destroy();
      },
    );
    this.#sender.start();
  }

  #serve(id: number, range: ServedRange, headers: readonly string[]): void {
    this.#sendRange(range, headers, (end) => {
      if (end.kind === 'sent') return;
      this.#parts.post({ kind: 'ended', id, end: { sentBytes: 0, fault: end } });
      if (this.#response.headersSent) this.#response.destroy();
    });
  }

  #follow(fill: FollowedFill, headers: readonly string[]): void {
    const turns = this.#parts.turns.copies;
    const writer = this.#writerOf(fill.lengthBytes - fill.from + TAIL_BYTES, headers);
    const follower = new FillFollower(writer, { fill, turns }, this.#parts, ({ kind }) => {
      if (kind === 'sent') this.#parts.post({ kind: 'followed', ...follower.counts });
      else this.#response.destroy();
    });
    this.#sender = follower;
    follower.start();
  }

  /** Readers go before copies. */
  get #turns(): Turns {
    return this.#request.isCopy ? this.#parts.turns.copies : this.#parts.turns.readers;
  }

  #sendRange(range: ServedRange, headers: readonly string[], onEnd: (end: SendEnd) => void): void {
    const wanted = { range, turns: this.#turns, isCopy: this.#request.isCopy };
    const Kind = this.#request.receiverChecks ? CopySender : RangeSender;
    this.#sender = new Kind(this.#writerOf(range.length, headers), wanted, this.#parts, onEnd);
    this.#sender.start();
  }

  #writerOf(length: number, others: readonly string[] = []): BodyWriter {
    const head = { status: 200, headers: ['content-length', String(length), ...others] };
    return new BodyWriter(this.#response, head, length, this.#parts.writeStallMs);
  }

  #refuseUnknown(headers: readonly string[]): void {
    this.#refuse(UNKNOWN.httpStatus, UNKNOWN_BODY, headers);
  }

  #refuse(status: number, json: Uint8Array | undefined, headers: readonly string[] = []): void {
    const response = this.#response;
    // After the head, a failure can only be shown by cutting the connection.
    if (response.headersSent) {
      response.destroy();
      return;
    }
    this.#sender?.stop();
    response.socket.setTimeout(this.#parts.writeStallMs);
    response.writeHead(status, ['content-type', 'application/json', ...headers]);
    response.end(json);
  }

  /** The response was sent, or the peer is gone. */
  #over(): void {
    this.#sender?.stop();
    this.#release?.();
    if (this.#id === undefined) return;
    this.#parts.asking.delete(this.#id);
    this.#parts.post({ kind: 'over', id: this.#id });
  }
}
