/**
 * Sends a planned response, segment by segment: from this cache or from the segment's owner. Where neither
 * has the bytes at hand, the rest comes piece by piece from any source (`flow-sender.ts`).
 */
import { toRingloadError, type RingloadError } from '../../../../../base/errors.ts';
import type { Wait } from '../../../../../base/waits/wait-meter.ts';
import type { Logger } from '../../../../../base/logger.ts';
import type { PeerConnections } from '../../../../../transfer/io/peer-connections.ts';
import type { PeerRead } from '../../../../../transfer/io/peer-read.ts';
import {
  logCut,
  type StreamedPlan,
  type LocalPart,
  type RemotePart,
  type PeerFailure,
  type PlannedBody,
} from '../../../../read-plan.ts';
import { FlowSender } from '../sending/flow-sender.ts';
import { RangeSender, type SenderParts } from '../sending/range-sender.ts';
import { BodyWriter, writeHead, type ClientResponse } from '../http/plain-response.ts';
import type { ShortTimers } from '../../../../../base/short-timers.ts';

export interface StreamedReadParts extends SenderParts {
  readonly writeStallMs: number;
  readonly logger: Logger;
  readonly peers: PeerConnections;
  /** Longest wait for the head of a peer's response, in milliseconds. */
  readonly timers: ShortTimers;
}

/** The run of a plan calls exactly one of both, once. */
export interface ReadEnds {
  readonly wait?: Wait | undefined;
  /** No byte has left. @param failure of the last source */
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
      else this.#sendRest(body);
      return;
    }
    writeHead(response, this.#plan);
    response.end(bytes);
  }

  /** The client does not wait while it has bytes to take. */
  override write(...[bytes, done, room]: Parameters<BodyWriter['write']>): void {
    const { wait } = this.#uses;
    if (this.sentBytes + bytes.length === this.#plan.body?.length) {
      super.write(bytes, done, room);
      wait?.end();
      return;
    }
    const taken: typeof done = (error) => {
      wait?.resume();
      done(error);
    };
    super.write(bytes, taken, room);
    wait?.pause();
  }

  #end(): void {
    this.#isOver = true;
    this.#sender?.stop();
    this.#part?.close();
    this.#release?.();
  }

  #sendRest(body: PlannedBody): void {
    const sender = new FlowSender(this, this.#parts.writeStallMs);
    this.#sender = sender;
    sender.send(body.rest(this.sentBytes)).catch((thrown: unknown) => {
      if (this.#isOver) return;
      const failure = toRingloadError(thrown);
      if (this.sentBytes > 0) {
        this.#uses.wait?.fail(failure);
        logCut(this.#parts.logger, failure);
        this.response.noteFailure?.(failure);
        this.response.destroy();
        return;
      }
      this.#end();
      this.#uses.onFailed(failure);
    });
  }

  #send(part: LocalPart | RemotePart): void {
    if ('range' in part) this.#sendOwn(part);
    else void this.#relay(part);
  }

  /**
   * Sends the bytes of another peer on as they arrive. The peer has checked them. One that is slow to
   * begin, or stands still, is given up soon: there are other sources. Never rejects.
   */
  async #relay({ peer, request, onSent }: RemotePart): Promise<void> {
    const { peers, timers } = this.#parts;
    const gone = new AbortController();
    const asked = peer.begin();
    const wait = this.#uses.wait?.ask('peer', peer.endpoint);
    let read: PeerRead | undefined;
    const stop = (): void => {
      wait?.end();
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
        wait?.end();
        asked.ended();
        onSent();
      }
      this.#goOn(!failure);
    };
    this.#sender = { stop };
    const late = setTimeout(() => end('slow'), timers.shortRangeMs);
    try {
      const { endpoint, token } = peer;
      const bodyPatienceMs = timers.sourceMinMs;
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
    else this.#sendRest(body);
  }
}
