/**
 * Sends a planned response, segment by segment: from this cache or from the segment's owner. Where neither
 * has the bytes, the main thread names the sources of the rest: it knows all of them, and what to do about
 * damage.
 */
import { fromWireError, toRingloadError, type RingloadError } from '../../../../../base/errors.ts';
import type { PeerConnections } from '../../../../../load/fill/io/peer-connections.ts';
import type { PeerRead } from '../../../../../load/fill/io/peer-read.ts';
import type {
  StreamedPlan,
  LocalPart,
  RemotePart,
  PeerFailure,
  RangeOrder,
} from '../../../../read-plan.ts';
import { RangeSender } from '../sending/range-sender.ts';
import { BodyWriter, writeHead, type ClientResponse } from '../http/plain-response.ts';
import { postToMainThread as tell } from '../thread-messages.ts';
import { PieceSender, type PieceParts } from './piece-sender.ts';

export interface StreamedReadParts extends PieceParts {
  readonly peers: PeerConnections;
  /** Longest wait for the head of a peer's response, in milliseconds. */
  readonly shortMaxMs: number;
}

/** The least that the main thread waits for a body that stands still. */
const BODY_PATIENCE_MS = 2000;

/** The run of a plan calls exactly one of both, once. */
export interface ReadEnds {
  /** No byte has left. @param failure of the sources that the main thread has named */
  onFailed(failure?: RingloadError): void;
  /** The response is complete, or the client is gone. */
  onOver(): void;
}

export class StreamedRead extends BodyWriter {
  readonly #plan: StreamedPlan;
  readonly #parts: StreamedReadParts;
  readonly #uses: ReadEnds;
  #part: LocalPart | undefined;
  #sender: { stop(): void } | undefined;
  #release: (() => void) | undefined;
  /** The response is complete, the client is gone, or the plan has failed. */
  #isOver = false;

  constructor(
    response: ClientResponse,
    plan: StreamedPlan,
    parts: StreamedReadParts,
    uses: ReadEnds,
  ) {
    super(response, plan, plan.body?.length ?? 0, parts.writeStallMs);
    this.#plan = plan;
    this.#parts = parts;
    this.#uses = uses;
  }

  start(): void {
    const { body, bytes } = this.#plan;
    const { response } = this;
    response.once('close', () => {
      if (this.#isOver) return;
      this.#end();
      this.#uses.onOver();
    });
    if (body) {
      this.#release = body.keep();
      if (body.first) this.#send(body.first);
      else this.#order(body.rest(0));
      return;
    }
    writeHead(response, this.#plan);
    response.end(bytes);
  }

  #end(): void {
    this.#isOver = true;
    this.#sender?.stop();
    this.#part?.close();
    this.#release?.();
  }

  #order(order: RangeOrder): void {
    const { exchanges } = this.#parts;
    const id = exchanges.add({
      hear: (message) => {
        if (message.kind === 'piece') pieces.send(message.piece);
        else if (message.kind === 'failed') {
          this.#end();
          this.#uses.onFailed(fromWireError(message.error));
        } else this.response.destroy();
      },
    });
    const pieces = new PieceSender(id, this, this.#parts);
    this.#sender = {
      stop: () => {
        pieces.stop();
        exchanges.end(id);
      },
    };
    tell({ kind: 'range', id, order, isBegun: this.sentBytes > 0 });
  }

  #send(part: LocalPart | RemotePart): void {
    if ('range' in part) this.#sendOwn(part);
    else void this.#relay(part);
  }

  /**
   * Sends the bytes of another peer on as they arrive. The peer has checked them. One that is slow to
   * begin, or stands still, is given up soon: the main thread knows other sources. Never rejects.
   */
  async #relay({ peer, request, onSent }: RemotePart): Promise<void> {
    const { peers, shortMaxMs } = this.#parts;
    const gone = new AbortController();
    const asked = peer.begin();
    let read: PeerRead | undefined;
    const stop = (): void => {
      asked.ended();
      read?.drop();
      gone.abort();
    };
    const end = (failure?: PeerFailure): void => {
      if (gone.signal.aborted) return;
      this.#sender = undefined;
      if (failure) {
        stop();
        peer.onFailed(failure);
      } else {
        asked.ended();
        onSent();
      }
      this.#goOn(!failure);
    };
    this.#sender = { stop };
    const late = setTimeout(() => end('slow'), shortMaxMs);
    try {
      const { endpoint, token } = peer;
      const bodyPatienceMs = Math.max(BODY_PATIENCE_MS, shortMaxMs);
      read = await peers.open({ endpoint, token, request, bodyPatienceMs }, gone.signal);
    } catch (thrown) {
      end(toRingloadError(thrown).code === 'peer_unreachable' ? 'broken' : 'refused');
      return;
    } finally {
      clearTimeout(late);
    }
    if (gone.signal.aborted) read.drop();
    else if (read.lengthBytes !== request.length) end('broken');
    else read.sendTo(this, (failure) => end(failure && 'broken'));
  }

  #sendOwn(part: LocalPart): void {
    this.#part = part;
    const sender = new RangeSender(this, { range: part.range }, this.#parts, (end) => {
      this.#part = undefined;
      part.close();
      if (end.kind === 'sent') part.onSent();
      this.#goOn(end.kind === 'sent');
    });
    this.#sender = sender;
    sender.start();
  }

  #goOn(isWhole: boolean): void {
    const { body } = this.#plan;
    const { sentBytes } = this;
    if (this.#isOver || !body || this.isComplete) return;
    const next = isWhole ? body.next(sentBytes) : undefined;
    if (next) this.#send(next);
    else this.#order(body.rest(sentBytes));
  }
}
