/**
 * One request that a serving thread has forwarded, and its response, as the main thread sees them. A body
 * goes in pieces, and the thread reports how each of them ended.
 */
import { StopController, type StopSignal } from '../../../base/stop-signal.ts';
import type { MessagePort } from 'node:worker_threads';
import { fromWireError, type RingloadError } from '../../../base/errors.ts';
import type { Field } from '../../../base/http/header-map.ts';
import type { Logger } from '../../../base/logger.ts';
import type { UserMark } from '../../../base/net/own-user.ts';
import type { PlacedSegment } from '../../../cache/segment-cache.ts';
import { GONE, RemoteChunks } from '../../../transfer/io/store-thread/chunk-port.ts';
import { logCut, pairsOf, servedRange, type ThreadResponse } from '../../read-plan.ts';
import { failureOf } from './placed-reads.ts';
import {
  portOf,
  type FromThread,
  type PieceEnd,
  type SentPiece,
  type ToThread,
  type WholeResponse,
} from './threads/thread-messages.ts';

export interface ThreadRequest extends UserMark {
  readonly method: string;
  /** As received. */
  readonly target: string;
  readonly headers: readonly Field[];
  /** Absent where the request has none. A stream ends early with an error when the client leaves. */
  readonly body?: Uint8Array | AsyncIterable<Uint8Array>;
  /** Aborts when the response was sent, or the client has closed its side. */
  readonly gone: StopSignal;
}

export interface ExchangeUses {
  readonly post: (message: ToThread) => void;
  readonly logger: Logger;
}

type Head = Pick<ThreadResponse, 'status' | 'headers'>;

export class ThreadExchange {
  readonly request: ThreadRequest;
  /** Called once, when the response was sent or the client is gone. */
  onOver: () => void = () => undefined;
  readonly #id: number;
  readonly #uses: ExchangeUses;
  /** Goes with the next piece. Absent: the thread has it. */
  #head: (WholeResponse & { readonly length: number }) | undefined;
  readonly #gone = new StopController();
  #isOver = false;
  /** Waits for the end of the piece that was given out. */
  #onEnd: ((end: PieceEnd | 'gone') => void) | undefined;

  constructor(message: Extract<FromThread, { kind: 'request' }>, uses: ExchangeUses) {
    const { id, method, target, isOwnUser, hasBody, bytes } = message;
    this.#id = id;
    this.#uses = uses;
    const handOver = (port: MessagePort): void => {
      this.#post({ kind: 'body', id, port });
    };
    const body = bytes ?? (hasBody ? new RemoteChunks(handOver, GONE) : undefined);
    const headers = pairsOf(message.headers);
    this.request = { method, target, headers, isOwnUser, gone: this.#gone, ...(body && { body }) };
  }

  ended(end: PieceEnd): void {
    this.#onEnd?.(end);
  }

  /** The client has closed its side. It may still read the response. */
  left(): void {
    this.#gone.abort(GONE);
  }

  over(): void {
    this.#isOver = true;
    this.left();
    this.#onEnd?.('gone');
    this.onOver();
  }

  /** @param responding never rejects */
  async respondWith(responding: Promise<ThreadResponse>): Promise<void> {
    const response = await responding;
    if (response.rest) {
      this.#post({ kind: 'begin', id: this.#id, response: plainOf(response) });
      this.finish(await response.rest);
    } else this.sendWhole(response);
  }

  sendWhole(response: ThreadResponse): void {
    this.#post({ kind: 'response', id: this.#id, response: plainOf(response) });
  }

  /** Leaves the response to the thread. */
  read(named: unknown): void {
    this.#post({ kind: 'read', id: this.#id, named });
  }

  /**
   * Lets the thread make the body.
   * @throws the error of a source that fails before any byte has left. Later ones cut the connection.
   */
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

  /** Resolves when the system has taken the bytes, or the client is gone. */
  async write(bytes: Uint8Array): Promise<void> {
    await this.#send({ kind: 'chunk', bytes });
  }

  /** Sends a range of a resident segment. @returns why it was not sent whole */
  async sendPlaced(
    segment: PlacedSegment,
    from: number,
    length: number,
  ): Promise<RingloadError | undefined> {
    const end = await this.#send({ kind: 'place', range: servedRange(segment, from, length) });
    if (end === 'gone') return GONE;
    const { fault } = end;
    return fault?.kind === 'broken'
      ? fromWireError(fault.error)
      : fault && failureOf(segment, fault);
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

  /** @throws the error if no byte has left yet */
  #fail(error: RingloadError, sentBytes: number): void {
    if (this.#isOver) return;
    if (sentBytes === 0) throw error;
    logCut(this.#uses.logger, error);
    this.cut();
  }

  #send(piece: SentPiece): Promise<PieceEnd | 'gone'> {
    const ended = this.#nextEnd();
    this.#post({ kind: 'piece', id: this.#id, piece, ...(this.#head && { head: this.#head }) });
    this.#head = undefined;
    return ended;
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
  return { status, headers: headers.flat(), ...(body && { body }) };
}
