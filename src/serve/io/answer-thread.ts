/**
 * One thread that answers clients, as the main thread sees it. Requests come here by message, answers go
 * back: short ones whole, ranges in pieces, which the thread reads, checks and sends; what it cannot read
 * itself is sent to it in chunks, one at a time. A piece keeps its place until the thread says how it
 * ended.
 */
import { STATUS_CODES } from 'node:http';
import { fromWireError, RingloadError, toRingloadError } from '../../base/errors.ts';
import { hotMemory } from '../hot-memory.ts';
import type { Piece, PieceFlow, PieceReport } from '../../data/pieces.ts';
import { pairsOf } from '../own-answers.ts';
import { servedRange } from '../served-range.ts';
import type { ThreadPlace } from '../thread-loads.ts';
import {
  HEAD_MAX_BYTES,
  type AnswerServerOptions,
  type ShortAnswer,
  type ThreadAnswer,
  type ThreadRequest,
  type ThreadShare,
} from './answer-options.ts';
import { RequestBody } from './request-body.ts';
import { ServingThread } from './serving-thread.ts';
import type {
  AnswerOptions,
  FromAnswering,
  PieceEnd,
  PlainAnswer,
  ToAnswering,
} from './threads/clients/answer-messages.ts';
import { ThreadReads } from './thread-reads.ts';

const WRITE_STALL_MAX_MS = 60_000;
const GONE = new RingloadError('cancelled', 'the client went away');

/** One request while it is answered. */
interface Call {
  readonly id: number;
  readonly request: ThreadRequest;
  readonly body: RequestBody | undefined;
  isOver: boolean;
  /** Waits for the end of the piece that was given out. */
  onEnd: ((end: PieceEnd | 'gone') => void) | undefined;
}

/** What a thread shares with the others that listen on its port. */
export interface ThreadTies {
  readonly place: ThreadPlace;
  /** The last news, for a thread that starts later. */
  readonly news: unknown;
  /** Of another thread that listens on the port; undefined: there is none. */
  readonly listenerFd: () => number | undefined;
  readonly onBusy: () => void;
  readonly onLost: () => void;
}

export class AnswerThread {
  readonly #options: AnswerServerOptions;
  readonly #ties: ThreadTies;
  readonly #share: ThreadShare | undefined;
  readonly #thread: ServingThread<ToAnswering, FromAnswering>;
  readonly #reads: ThreadReads;
  readonly #calls = new Map<number, Call>();
  #news: unknown;

  constructor(options: AnswerServerOptions, ties: ThreadTies) {
    this.#options = options;
    this.#ties = ties;
    this.#news = ties.news;
    const { host, bounds, openFileMaxCount, headersTimeoutMs, requestTimeoutMs } = options;
    const { writeStallMs = WRITE_STALL_MAX_MS, hot = hotMemory(0), logger, what } = options;
    const { token, ...peers } = options.peers;
    const share = (this.#share = options.thread?.share());
    const tooMany = plainOf(options.tooMany);
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    this.#thread = new ServingThread({
      what,
      file:
        options.thread?.file ??
        new URL(`./threads/clients/answer-worker.${extension}`, import.meta.url),
      workerData: (port): AnswerOptions => ({
        ...share?.data,
        place: ties.place,
        listenerFd: ties.listenerFd(),
        host,
        port,
        bounds,
        openFileMaxCount,
        headMaxBytes: HEAD_MAX_BYTES,
        headersTimeoutMs,
        requestTimeoutMs,
        writeStallMs,
        hot,
        tooMany,
        unreadable: {
          headTooLarge: rawText(options.headTooLarge),
          notHttp: rawText(options.notHttp),
        },
        peers,
        tls: options.tls,
        news: this.#news,
      }),
      hear: (message) => {
        this.#hear(message);
      },
      onLost: () => {
        this.#lost();
      },
      grace: options.grace,
      logger,
    });
    this.#reads = new ThreadReads(token, (message) => {
      this.#thread.post(message);
    });
  }

  /** Its descriptor of the socket on which it listens; undefined: it does not listen. */
  get listenerFd(): number | undefined {
    return this.#thread.listenerFd;
  }

  /** @throws address_in_use */
  start(port: number): Promise<number> {
    return this.#thread.start(port);
  }

  tell(news: unknown): void {
    this.#news = news;
    this.#thread.post({ kind: 'news', news });
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  #hear(message: FromAnswering): void {
    switch (message.kind) {
      case 'busy':
        this.#ties.onBusy();
        break;
      case 'turned-away':
        this.#options.onRefused();
        break;
      case 'request':
        void this.#take(message);
        break;
      case 'body':
        this.#calls.get(message.id)?.body?.push(message.bytes);
        break;
      case 'body-end':
        this.#calls.get(message.id)?.body?.end(message.isWhole ? undefined : GONE);
        break;
      case 'ended':
        this.#calls.get(message.id)?.onEnd?.(message.end);
        break;
      case 'over':
        this.#over(message.id);
        break;
      case 'read':
        this.#options.onOwnReads?.(message.reads);
        break;
      default:
        this.#reads.hear(message);
    }
  }

  async #take(message: Extract<FromAnswering, { kind: 'request' }>): Promise<void> {
    const { id, method, target, hasBody, resumed } = message;
    const taken = (bytes: number): void => {
      this.#thread.post({ kind: 'taken', id, bytes });
    };
    const body = hasBody ? new RequestBody(taken) : undefined;
    const headers = pairsOf(message.headers);
    const more = { ...(body && { body }), ...(resumed && { resumed }) };
    const request = { method, target, headers, via: this.#reads, ...more };
    const call: Call = { id, request, body, isOver: false, onEnd: undefined };
    this.#calls.set(id, call);
    const answer = await this.#options.answer(request);
    const ranged = answer.body && 'pieces' in answer.body ? answer.body : undefined;
    if (ranged && ranged.length > 0) await this.#sendRange(call, answer, ranged);
    else if (answer.rest) {
      if (!call.isOver) this.#thread.post({ kind: 'begin', id, answer: plainOf(answer) });
      const bytes = await answer.rest;
      if (!call.isOver) this.#thread.post({ kind: 'finish', id, bytes });
    } else if (!call.isOver) this.#post(id, answer);
    if (ranged?.length === 0) await ranged.pieces.return();
  }

  async #sendRange(
    call: Call,
    answer: ThreadAnswer,
    { length, pieces }: { readonly length: number; readonly pieces: PieceFlow },
  ): Promise<void> {
    const { id } = call;
    const { status, headers } = answer;
    let head: (PlainAnswer & { length: number }) | undefined = {
      status,
      headers: headers.flat(),
      length,
    };
    const send = (piece: Extract<ToAnswering, { kind: 'piece' }>['piece']): void => {
      this.#thread.post({ kind: 'piece', id, piece, ...(head && { head }) });
      head = undefined;
    };
    let sentBytes = 0;
    try {
      let report: PieceReport | undefined;
      for (;;) {
        const step = await pieces.next(report);
        if (step.done || call.isOver) break;
        const { value: piece } = step;
        report = await this.#sendPiece(call, piece, send);
        sentBytes += report.sentBytes;
      }
      if (sentBytes !== length) throw new RingloadError('internal', 'the range ended early');
    } catch (thrown) {
      if (!call.isOver) this.#fail(call, toRingloadError(thrown), sentBytes);
    } finally {
      await pieces.return();
    }
  }

  async #sendPiece(
    call: Call,
    piece: Piece,
    send: (piece: Extract<ToAnswering, { kind: 'piece' }>['piece']) => void,
  ): Promise<PieceReport> {
    const { placed, held } = piece;
    if (!placed && !held) return this.#sendChunks(call, piece, send);
    const ended = endOf(call);
    if (placed)
      send({ kind: 'place', range: servedRange(placed.segment, placed.from, piece.length) });
    else if (held) send({ kind: 'held', heldId: held.id });
    const end = await ended;
    if (end === 'gone') return { sentBytes: 0, failure: GONE };
    const { sentBytes, fault } = end;
    if (!fault) return { sentBytes };
    if (fault.kind === 'broken') return { sentBytes, failure: fromWireError(fault.error) };
    if (!placed) return { sentBytes };
    const failure =
      fault.kind === 'damaged'
        ? placed.segment.damaged()
        : placed.segment.unread(fault.systemCode, fault.message);
    return { sentBytes, failure };
  }

  /** The last chunk is held back until its source has ended, because the source may still fail. */
  async #sendChunks(
    call: Call,
    piece: Piece,
    send: (piece: { kind: 'chunk'; bytes: Uint8Array }) => void,
  ): Promise<PieceReport> {
    let sentBytes = 0;
    let takenBytes = 0;
    const chunks = piece.chunks()[Symbol.asyncIterator]();
    try {
      for (let step = await chunks.next(); !step.done;) {
        const chunk = step.value;
        takenBytes += chunk.length;
        let following: IteratorResult<Uint8Array> | undefined;
        if (takenBytes >= piece.length) following = await chunks.next();
        if (takenBytes > piece.length || following?.done === false) {
          throw new RingloadError('ufs_bad_response', 'a source sent more than was asked for');
        }
        const ended = endOf(call);
        send({ kind: 'chunk', bytes: chunk });
        if ((await ended) === 'gone') return { sentBytes, failure: GONE };
        sentBytes += chunk.length;
        this.#options.recycle?.(chunk);
        step = following ?? (await chunks.next());
      }
    } catch (thrown) {
      return { sentBytes, failure: toRingloadError(thrown) };
    }
    return { sentBytes };
  }

  /** Sends an error answer if no byte has left yet. After that it cuts the connection. */
  #fail(call: Call, error: RingloadError, sentBytes: number): void {
    const { code, message } = error;
    if (sentBytes === 0) {
      this.#post(call.id, this.#options.failed(error, call.request));
      return;
    }
    this.#options.logger.warn('cut an answer off: its source failed', { code, error: message });
    this.#thread.post({ kind: 'cut', id: call.id });
  }

  #post(id: number, answer: ThreadAnswer): void {
    this.#thread.post({ kind: 'answer', id, answer: plainOf(answer) });
  }

  #over(id: number): void {
    const call = this.#calls.get(id);
    if (!call) return;
    this.#calls.delete(id);
    call.isOver = true;
    call.body?.end(GONE);
    call.onEnd?.('gone');
  }

  #lost(): void {
    this.#ties.onLost();
    this.#share?.onLost?.();
    for (const id of [...this.#calls.keys()]) this.#over(id);
    this.#reads.lost();
  }
}

function endOf(call: Call): Promise<PieceEnd | 'gone'> {
  if (call.isOver) return Promise.resolve('gone');
  return new Promise((resolve) => {
    call.onEnd = (end) => {
      call.onEnd = undefined;
      resolve(end);
    };
  });
}

/** The answer as HTTP/1.1 text. */
function rawText({ status, headers, body }: ShortAnswer): string {
  const lines = headers.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  const text = body ? Buffer.from(body).toString() : '';
  return `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${lines}connection: close\r\n\r\n${text}`;
}

function plainOf({ status, headers, body }: ThreadAnswer): PlainAnswer {
  const bytes = body && !('pieces' in body) ? body : undefined;
  return { status, headers: headers.flat(), ...(bytes && { body: bytes }) };
}
