/**
 * One request that this thread serves by itself, segment by segment: from this cache or from the
 * segment's owner. What cannot be sent the main thread sends, from the byte that was reached: it
 * knows other sources, and what to do about damage.
 */
import { toRingloadError } from '../../../../../base/errors.ts';
import type { PeerConnections } from '../../../../../load/fill/io/peer-connections.ts';
import type { PeerRead } from '../../../../../load/fill/io/peer-read.ts';
import type { Resumed } from '../../../../../load/fill/pieces.ts';
import type { StreamedPlan, LocalPart, RemotePart, PeerFailure } from '../../../../read-plan.ts';
import { RangeSender, type SenderParts } from '../sending/range-sender.ts';
import { BodyWriter, type ClientResponse } from '../http/plain-response.ts';

interface StreamedReadParts extends SenderParts {
  readonly writeStallMs: number;
  readonly peers: PeerConnections;
  /** Longest wait for the head of a peer's response, in milliseconds. */
  readonly shortMaxMs: number;
}

/** The least that the main thread waits for a body that stands still. */
const BODY_PATIENCE_MS = 2000;

/** An exchange calls exactly one of both, once. */
export interface ReadEnds {
  /** The main thread is to respond. @param resumed present if a part was sent */
  readonly onForward: (resumed?: Resumed) => void;
  readonly onOver: () => void;
}

export class StreamedRead extends BodyWriter {
  readonly #plan: StreamedPlan;
  readonly #parts: StreamedReadParts;
  readonly #uses: ReadEnds;
  #part: LocalPart | undefined;
  #sender: { stop(): void } | undefined;
  /** The response is complete, the client is gone, or the main thread has taken over. */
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
    const { status, headers, body, bytes } = this.#plan;
    const { response } = this;
    response.once('close', () => {
      if (this.#isOver) return;
      this.#isOver = true;
      this.#sender?.stop();
      this.#part?.close();
      this.#uses.onOver();
    });
    if (body) {
      this.#send(body.first);
      return;
    }
    response.writeHead(status, headers as string[]);
    response.end(bytes);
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
    if (next) {
      this.#send(next);
      return;
    }
    this.#isOver = true;
    this.#uses.onForward(sentBytes > 0 ? { sentBytes, version: body.version } : undefined);
  }
}
