/**
 * One request that a serving thread has forwarded, and its response, as the main thread sees them. Short
 * responses go back whole. A range goes in pieces, which the thread reads, checks and sends; a piece keeps
 * its place until the thread reports how it ended.
 */
import type { MessagePort } from 'node:worker_threads';
import { fromWireError, RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { Field } from '../../../base/http/header-map.ts';
import type { Logger } from '../../../base/logger.ts';
import type { PlacedSegment } from '../../../cache/segment-store.ts';
import { GONE, RemoteChunks } from '../../../load/fill/io/store-thread/chunk-port.ts';
import { exactly } from '../../../load/fill/pieces.ts';
import type { HeldReads, Piece, PieceFlow, PieceReport } from '../../../load/fill/pieces.ts';
import { pairsOf, servedRange, type ThreadResponse, type ThreadRead } from '../../read-plan.ts';
import {
  portOf,
  type FromThread,
  type PieceEnd,
  type WholeResponse,
  type SentPiece,
  type ToThread,
} from './threads/thread-messages.ts';

export interface ThreadRequest extends ThreadRead {
  readonly method: string;
  readonly headers: readonly Field[];
  /** Absent where the request has none. Ends early with an error when the client leaves. */
  readonly body?: AsyncIterable<Uint8Array>;
}

export interface ExchangeUses {
  readonly post: (message: ToThread) => void;
  readonly via: HeldReads;
  readonly logger: Logger;
}

export interface Responder {
  /** Never rejects. */
  readonly answer: (request: ThreadRequest) => Promise<ThreadResponse>;
  /** In place of a response whose body failed before a byte of it had left. */
  readonly failed: (error: RingloadError, request: ThreadRequest) => ThreadResponse;
}

type Head = Pick<ThreadResponse, 'status' | 'headers'>;

export class ThreadExchange {
  readonly request: ThreadRequest;
  /** It asks for a part of a body that the thread produces. */
  readonly isInner: boolean;
  /** Called once, when the response was sent or the client is gone. */
  onOver: () => void = () => undefined;
  readonly #id: number;
  readonly #uses: ExchangeUses;
  /** Goes with the next piece. */
  #head: (WholeResponse & { readonly length: number }) | undefined;
  #isOver = false;
  /** Waits for the end of the piece that was given out. */
  #onEnd: ((end: PieceEnd | 'gone') => void) | undefined;

  constructor(message: Extract<FromThread, { kind: 'request' }>, uses: ExchangeUses) {
    const { id, method, target, hasBody, resumed } = message;
    this.#id = id;
    this.isInner = message.isInner === true;
    this.#uses = uses;
    const handOver = (port: MessagePort): void => {
      this.#post({ kind: 'body', id, port });
    };
    const body = hasBody ? new RemoteChunks(handOver, GONE) : undefined;
    const more = { ...(body && { body }), ...(resumed && { resumed }) };
    this.request = { method, target, headers: pairsOf(message.headers), via: uses.via, ...more };
  }

  ended(end: PieceEnd): void {
    this.#onEnd?.(end);
  }

  over(): void {
    this.#isOver = true;
    this.#onEnd?.('gone');
    this.onOver();
  }

  /** Never rejects. */
  async respondWith({ answer, failed }: Responder): Promise<void> {
    const response = await answer(this.request);
    const { body, rest } = response;
    if (body && 'pieces' in body) {
      await this.sendRange(response, body).catch((thrown: unknown) => {
        this.sendWhole(failed(toRingloadError(thrown), this.request));
      });
    } else if (rest) {
      this.#post({ kind: 'begin', id: this.#id, answer: plainOf(response) });
      this.finish(await rest);
    } else this.sendWhole(response);
  }

  sendWhole(response: ThreadResponse): void {
    this.#post({ kind: 'answer', id: this.#id, answer: plainOf(response) });
  }

  /** @throws the error of a source that fails before any byte has left. Later ones cut the connection. */
  async sendRange(
    head: Head,
    { length, pieces }: { readonly length: number; readonly pieces: PieceFlow },
  ): Promise<void> {
    this.begin(head, length);
    let sentBytes = 0;
    try {
      if (length === 0) this.sendWhole(head);
      let report: PieceReport | undefined;
      for (;;) {
        const step = await pieces.next(report);
        if (step.done || this.#isOver) break;
        report = await this.#sendPiece(step.value);
        sentBytes += report.sentBytes;
      }
      if (sentBytes !== length) throw new RingloadError('internal', 'the range ended early');
    } catch (thrown) {
      this.#fail(toRingloadError(thrown), sentBytes);
    } finally {
      await pieces.return();
    }
  }

  /** Lets the thread make the body. @throws as {@link sendRange} */
  async produce(head: Head, order: unknown): Promise<void> {
    const ended = this.#nextEnd();
    this.#post({ kind: 'produce', id: this.#id, head: plainOf(head), order });
    const end = await ended;
    if (end === 'gone') return;
    if (end.fault?.kind === 'broken') this.#fail(fromWireError(end.fault.error), end.sentBytes);
    else this.finish();
  }

  /** The head leaves with the first bytes. @param length Infinity: the body ends with {@link finish} */
  begin(head: Head, length: number): void {
    this.#head = { status: head.status, headers: head.headers.flat(), length };
  }

  /** Resolves when the system has taken the bytes. False: the client is gone. */
  async write(bytes: Uint8Array): Promise<boolean> {
    const ended = this.#nextEnd();
    this.#send({ kind: 'chunk', bytes });
    return (await ended) !== 'gone';
  }

  finish(bytes: Uint8Array = new Uint8Array()): void {
    this.#post({ kind: 'finish', id: this.#id, bytes });
  }

  cut(): void {
    this.#post({ kind: 'cut', id: this.#id });
  }

  advise(advice: unknown): void {
    this.#uses.post({ kind: 'advice', advice });
  }

  /** Sends a range of a resident segment as the next part of the body, after {@link begin}. */
  sendPlaced(
    { segment, from }: NonNullable<Piece['placed']>,
    length: number,
  ): Promise<PieceReport> {
    return this.#sendInThread(
      { kind: 'place', range: servedRange(segment, from, length) },
      segment,
    );
  }

  #sendPiece(piece: Piece): Promise<PieceReport> {
    const { placed, held, remote } = piece;
    if (placed) return this.sendPlaced(placed, piece.length);
    if (held) return this.#sendInThread({ kind: 'held', heldId: held.id });
    if (remote)
      return this.#sendInThread({ kind: 'remote', port: remote.connect() as MessagePort });
    return this.#sendChunks(piece);
  }

  async #sendInThread(piece: SentPiece, segment?: PlacedSegment): Promise<PieceReport> {
    const ended = this.#nextEnd();
    this.#send(piece);
    const end = await ended;
    if (end === 'gone') return { sentBytes: 0, failure: GONE };
    const { sentBytes, fault } = end;
    if (!fault) return { sentBytes };
    if (fault.kind === 'broken') return { sentBytes, failure: fromWireError(fault.error) };
    if (!segment) return { sentBytes };
    const failure =
      fault.kind === 'damaged'
        ? segment.damaged()
        : segment.unread(fault.systemCode, fault.message);
    return { sentBytes, failure };
  }

  async #sendChunks(piece: Piece): Promise<PieceReport> {
    let sentBytes = 0;
    try {
      for await (const chunk of exactly(piece.length, piece.chunks())) {
        if (!(await this.write(chunk))) return { sentBytes, failure: GONE };
        sentBytes += chunk.length;
      }
    } catch (thrown) {
      return { sentBytes, failure: toRingloadError(thrown) };
    }
    return { sentBytes };
  }

  /** @throws the error if no byte has left yet */
  #fail(error: RingloadError, sentBytes: number): void {
    if (this.#isOver) return;
    if (sentBytes === 0) throw error;
    const { code, message } = error;
    this.#uses.logger.warn('cut an answer off: its source failed', { code, error: message });
    this.cut();
  }

  #send(piece: SentPiece): void {
    this.#post({ kind: 'piece', id: this.#id, piece, ...(this.#head && { head: this.#head }) });
    this.#head = undefined;
  }

  #post(message: ToThread): void {
    if (this.#isOver) portOf(message)?.close();
    else this.#uses.post(message);
  }

  #nextEnd(): Promise<PieceEnd | 'gone'> {
    if (this.#isOver) return Promise.resolve('gone');
    return new Promise((resolve) => {
      this.#onEnd = (end) => {
        this.#onEnd = undefined;
        resolve(end);
      };
    });
  }
}

function plainOf({ status, headers, body }: ThreadResponse): WholeResponse {
  const bytes = body && !('pieces' in body) ? body : undefined;
  return { status, headers: headers.flat(), ...(bytes && { body: bytes }) };
}
