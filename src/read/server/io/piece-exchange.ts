/**
 * A body that a serving thread sends, as the main thread sees it. It goes in pieces, which the thread reads,
 * checks and sends; a piece keeps its place until the thread reports how it ended.
 */
import type { MessagePort } from 'node:worker_threads';
import {
  fromWireError,
  RingloadError,
  toRingloadError,
  toWireError,
} from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import type { PlacedSegment } from '../../../cache/segment-cache.ts';
import { GONE } from '../../../load/fill/io/store-thread/chunk-port.ts';
import { exactly } from '../../../load/fill/pieces.ts';
import type { HeldReads, Piece, PieceFlow, PieceReport } from '../../../load/fill/pieces.ts';
import { servedRange } from '../../read-plan.ts';
import {
  portOf,
  type PieceEnd,
  type SentPiece,
  type ToThread,
  type WholeResponse,
} from './threads/thread-messages.ts';

export interface ExchangeUses {
  readonly post: (message: ToThread) => void;
  readonly via: HeldReads;
  readonly logger: Logger;
}

export class PieceExchange {
  /** Called once, when the response was sent or the client is gone. */
  onOver: () => void = () => undefined;
  protected readonly id: number;
  protected readonly uses: ExchangeUses;
  /** Goes with the next piece. Absent: the thread has it. */
  protected head: (WholeResponse & { readonly length: number }) | undefined;
  #isOver = false;
  /** Waits for the end of the piece that was given out. */
  #onEnd: ((end: PieceEnd | 'gone') => void) | undefined;

  constructor(id: number, uses: ExchangeUses) {
    this.id = id;
    this.uses = uses;
  }

  ended(end: PieceEnd): void {
    this.#onEnd?.(end);
  }

  over(): void {
    this.#isOver = true;
    this.#onEnd?.('gone');
    this.onOver();
  }

  /**
   * Gives the thread the pieces of a range that it has ordered. Never rejects.
   * @param isBegun earlier bytes of the response have left
   */
  async sendOrdered(opening: Promise<PieceFlow>, length: number, isBegun: boolean): Promise<void> {
    try {
      await this.sendPieces(await opening, length);
    } catch (thrown) {
      if (isBegun) this.cutFor(toRingloadError(thrown));
      else this.post({ kind: 'failed', id: this.id, error: toWireError(thrown) });
    }
  }

  /** Resolves when the system has taken the bytes. False: the client is gone. */
  async write(bytes: Uint8Array): Promise<boolean> {
    const ended = this.nextEnd();
    this.#send({ kind: 'chunk', bytes });
    return (await ended) !== 'gone';
  }

  cut(): void {
    this.post({ kind: 'cut', id: this.id });
  }

  /** Sends a range of a resident segment as the next part of the body. */
  sendPlaced(
    { segment, from }: NonNullable<Piece['placed']>,
    length: number,
  ): Promise<PieceReport> {
    return this.#sendInThread(
      { kind: 'place', range: servedRange(segment, from, length) },
      segment,
    );
  }

  /** @throws the error of a source that fails before any byte has left. Later ones cut the connection. */
  protected async sendPieces(pieces: PieceFlow, length: number): Promise<void> {
    let sentBytes = 0;
    try {
      let report: PieceReport | undefined;
      for (;;) {
        const step = await pieces.next(report);
        if (step.done || this.#isOver) break;
        report = await this.#sendPiece(step.value);
        sentBytes += report.sentBytes;
      }
      if (sentBytes !== length) throw new RingloadError('internal', 'the range ended early');
    } catch (thrown) {
      this.fail(toRingloadError(thrown), sentBytes);
    } finally {
      await pieces.return();
    }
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
    const ended = this.nextEnd();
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
  protected fail(error: RingloadError, sentBytes: number): void {
    if (sentBytes === 0 && !this.#isOver) throw error;
    this.cutFor(error);
  }

  protected cutFor({ code, message }: RingloadError): void {
    if (this.#isOver) return;
    this.uses.logger.warn('cut an answer off: its source failed', { code, error: message });
    this.cut();
  }

  #send(piece: SentPiece): void {
    this.post({ kind: 'piece', id: this.id, piece, ...(this.head && { head: this.head }) });
    this.head = undefined;
  }

  protected post(message: ToThread): void {
    if (this.#isOver) portOf(message)?.close();
    else this.uses.post(message);
  }

  protected nextEnd(): Promise<PieceEnd | 'gone'> {
    if (this.#isOver) return Promise.resolve('gone');
    return new Promise((resolve) => {
      this.#onEnd = (end) => {
        this.#onEnd = undefined;
        resolve(end);
      };
    });
  }
}
