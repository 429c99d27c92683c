/**
 * One link from its handshake to its end: requests with deadlines, responses, messages, pings, and an
 * orderly end. Knows neither sockets nor other links.
 *
 * Invariant: every sent request settles exactly once: by its response, its deadline, or the end of
 * the link. Both tables of open requests are bounded.
 */
import type { Timer } from '../../../base/clock.ts';
import { fromWireError, RingloadError, toWireError } from '../../../base/errors.ts';
import type { RequestHandler } from '../../../base/calls/peer-call.ts';
import { ERROR_MESSAGE_MAX_CHARS, type Frame } from '../frames/frame.ts';
import type { LinkPurpose, RemotePeer, Wire, WireEnd } from '../frames/wire.ts';
import {
  linkEnded,
  noHandler,
  overloaded,
  type SessionContext,
  type SessionRole,
} from './session-context.ts';

export interface SessionOptions extends SessionRole {
  readonly wire: Wire;
  readonly remote: RemotePeer;
  readonly context: SessionContext;
  /**
   * Called before the first frame is handled; the frame shows that the other side uses the link.
   */
  readonly onFirstFrame: (session: LinkSession) => void;
  /** Called when the other side is heard `delayMs` later than pings allow on a healthy link. */
  readonly onDelay: (delayMs: number, nowMs: number) => void;
  readonly onEnd: (session: LinkSession, reason: WireEnd) => void;
}

/**
 * While other frames pass in both directions, only every tenth ping is sent, to measure the round
 * trip.
 */
const PINGS_SPARED_MAX = 10;

interface WaitingRequest {
  readonly resolve: (payload: unknown) => void;
  readonly reject: (error: RingloadError) => void;
  readonly timer: Timer;
}

export class LinkSession {
  readonly remote: RemotePeer;
  readonly purpose: LinkPurpose;
  readonly dialledBySelf: boolean;
  readonly dialNumber: number;
  readonly openedMs: number;
  readonly #options: SessionOptions;
  readonly #context: SessionContext;
  readonly #waiting = new Map<number, WaitingRequest>();
  readonly #handling = new Set<number>();
  #nextId = 1;
  #lastHeardMs: number;
  /**
   * Starts at -Infinity so that the first ping is always sent: it tells the other side that the
   * link is up.
   */
  #lastSentMs = -Infinity;
  #suspectedMs: number | undefined;
  #roundTripMs: number | undefined;
  #ping: { readonly sequence: number; readonly sentMs: number } | undefined;
  #pingSequence = 0;
  #pingsSpared = 0;
  #retiringSinceMs: number | undefined;
  #byeSent = false;
  #byeReceived = false;
  #heardFrame = false;
  #ended = false;

  constructor(options: SessionOptions) {
    this.remote = options.remote;
    this.purpose = options.purpose;
    this.dialledBySelf = options.dialledBySelf;
    this.dialNumber = options.dialNumber;
    this.#options = options;
    this.#context = options.context;
    this.openedMs = options.context.clock.nowMs();
    this.#lastHeardMs = this.openedMs;
    options.wire.bind({
      onFrame: (frame) => {
        this.#receive(frame);
      },
      onHeard: () => {
        const nowMs = this.#context.clock.nowMs();
        // One ping may have been spared.
        const delayMs = nowMs - this.#lastHeardMs - 2 * this.#context.limits.pingIntervalMs;
        this.#lastHeardMs = nowMs;
        if (delayMs > 0) options.onDelay(delayMs, nowMs);
      },
      onEnd: (reason) => {
        this.#end(reason);
      },
    });
  }

  get lastHeardMs(): number {
    return this.#lastHeardMs;
  }

  get usesTls(): boolean {
    return this.#options.wire.usesTls === true;
  }

  /** Round trip of the latest ping; only the dialler measures it. */
  get roundTripMs(): number | undefined {
    return this.#roundTripMs;
  }

  /** Whether a request of either side is open. */
  get isBusy(): boolean {
    return this.#waiting.size + this.#handling.size > 0;
  }

  request(type: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    const { limits, counters, clock } = this.#context;
    if (this.#ended) return Promise.reject(linkEnded(this.remote.id, 'closed'));
    if (this.#waiting.size >= limits.outboundRequestsMax) {
      counters.sendsDropped++;
      return Promise.reject(
        overloaded(this.remote.id, `${this.#waiting.size} requests wait already`),
      );
    }
    const id = this.#nextId;
    return new Promise((resolve, reject) => {
      if (!this.#send({ kind: 'request', id, type, payload })) {
        counters.sendsDropped++;
        reject(overloaded(this.remote.id, 'the send buffer is full'));
        return;
      }
      this.#nextId++;
      counters.requestsSent++;
      const timer = clock.setTimer(deadlineMs, () => {
        this.#settle(id)?.reject(
          new RingloadError(
            'deadline_exceeded',
            `wait for ${type} from peer ${this.remote.id}: no answer within ${deadlineMs} ms`,
          ),
        );
      });
      this.#waiting.set(id, { resolve, reject, timer });
    });
  }

  /** Sends a message, best effort; returns false when nothing was sent. */
  send(type: string, payload: unknown): boolean {
    if (this.#ended) return false;
    const sent = this.#send({ kind: 'message', type, payload });
    if (!sent) this.#context.counters.sendsDropped++;
    return sent;
  }

  /**
   * Sends a ping if the link was idle lately. Only the dialler pings; the response proves the link
   * for both sides.
   */
  ping(): void {
    if (this.#ended || !this.dialledBySelf) return;
    const nowMs = this.#context.clock.nowMs();
    if (this.#isActive(nowMs) && ++this.#pingsSpared < PINGS_SPARED_MAX) return;
    this.#pingsSpared = 0;
    const sequence = ++this.#pingSequence;
    this.#ping = { sequence, sentMs: nowMs };
    this.#sendUrgent({ kind: 'ping', sequence });
  }

  /** Whether frames have passed in both directions within the last ping interval. */
  #isActive(nowMs: number): boolean {
    const sinceMs = nowMs - this.#context.limits.pingIntervalMs;
    return this.#lastHeardMs > sinceMs && this.#lastSentMs > sinceMs;
  }

  /**
   * Returns the reason why the link must end now, or undefined. Called once per ping interval.
   *
   * Silence ends a link only when two checks in a row find it: after a pause of this process,
   * frames that the other side sent meanwhile are still unread.
   * @param graceMs silence that does not count.
   */
  overdueAs(nowMs: number, graceMs: number): WireEnd | undefined {
    const { deadAfterMs, pingIntervalMs, callMaxMs, drainMaxMs } = this.#context.limits;
    const silentMs = nowMs - this.#lastHeardMs - graceMs;
    const suspectedBefore =
      this.#suspectedMs !== undefined && this.#suspectedMs > this.#lastHeardMs;
    if (silentMs > deadAfterMs && suspectedBefore) return 'silent';
    this.#suspectedMs = silentMs > deadAfterMs - pingIntervalMs ? nowMs : undefined;
    if (this.purpose === 'call' && nowMs - this.openedMs > callMaxMs) return 'closed';
    if (this.isBusy && this.#retiringSinceMs !== undefined) this.#retiringSinceMs = nowMs;
    if (nowMs - (this.#retiringSinceMs ?? nowMs) > drainMaxMs) return 'drained';
    return undefined;
  }

  /**
   * Starts no more requests on this link; the link ends when both sides have retired it and are
   * idle.
   */
  retire(): void {
    this.#retiringSinceMs ??= this.#context.clock.nowMs();
    this.#sayBye();
  }

  /** Ends the link now; open requests fail with `peer_unreachable`. */
  close(reason: WireEnd): void {
    if (this.#ended) return;
    this.#options.wire.close(reason);
    this.#end(reason);
  }

  #send(frame: Frame): boolean {
    const sent = this.#options.wire.send(frame, 'normal');
    if (sent) this.#noteSent();
    return sent;
  }

  #noteSent(): void {
    this.#context.counters.framesSent++;
    this.#lastSentMs = this.#context.clock.nowMs();
  }

  /**
   * Closes the link if even the reserved part of the send buffer is full, because the other side is
   * not reading.
   */
  #sendUrgent(frame: Frame): void {
    if (this.#ended) return;
    if (this.#options.wire.send(frame, 'urgent')) this.#noteSent();
    else this.close('backlog');
  }

  #receive(frame: Frame): void {
    if (this.#ended) return;
    this.#context.counters.framesReceived++;
    if (!this.#heardFrame) {
      this.#heardFrame = true;
      this.#options.onFirstFrame(this);
      if (this.#hasEnded()) return;
    }
    switch (frame.kind) {
      case 'request':
        this.#receiveRequest(frame.id, frame.type, frame.payload);
        return;
      case 'response':
        this.#settleOrCount(frame.id)?.resolve(frame.payload);
        return;
      case 'error':
        this.#settleOrCount(frame.id)?.reject(fromWireError(frame.error));
        return;
      case 'message':
        this.#receiveMessage(frame.type, frame.payload);
        return;
      case 'ping':
        this.#sendUrgent({ kind: 'pong', sequence: frame.sequence });
        return;
      case 'pong':
        this.#receivePong(frame.sequence);
        return;
      case 'bye':
        this.#byeReceived = true;
        this.#closeWhenDone();
        return;
    }
  }

  #receiveRequest(id: number, type: string, payload: unknown): void {
    const { counters, limits, requestHandlers } = this.#context;
    // Why: an error response would settle the first request with the same id.
    if (this.#handling.has(id)) {
      counters.duplicateRequests++;
      return;
    }
    counters.requestsReceived++;
    if (this.#handling.size >= limits.inboundRequestsMax) {
      counters.requestsShed++;
      this.#respondWithError(
        id,
        new RingloadError('overloaded', `${this.#handling.size} requests of this link are open`),
      );
      return;
    }
    if (!this.#options.mayRequest(type)) {
      this.#respondWithError(
        id,
        new RingloadError('forbidden', `request ${type} is not open to this caller`),
      );
      return;
    }
    const handler = requestHandlers.get(type);
    if (!handler) {
      this.#respondWithError(id, noHandler(type));
      return;
    }
    this.#handling.add(id);
    void this.#handle(id, type, handler, payload);
  }

  async #handle(
    id: number,
    type: string,
    handler: RequestHandler,
    payload: unknown,
  ): Promise<void> {
    try {
      const response = await handler(this.remote.id, payload);
      this.#sendUrgent({ kind: 'response', id, payload: response });
    } catch (error) {
      if (!(error instanceof RingloadError)) {
        this.#context.onHandlerFault(this.remote.id, type, error);
      }
      this.#respondWithError(id, error);
    } finally {
      this.#handling.delete(id);
      this.#closeWhenDone();
    }
  }

  #respondWithError(id: number, thrown: unknown): void {
    const error = toWireError(thrown);
    try {
      const message = error.message.slice(0, ERROR_MESSAGE_MAX_CHARS);
      this.#sendUrgent({ kind: 'error', id, error: { ...error, message } });
    } catch {
      // Why: the details of an error may not be JSON; the caller still gets the error code.
      this.#sendUrgent({ kind: 'error', id, error: { code: error.code, message: 'unprintable' } });
    }
  }

  #receiveMessage(type: string, payload: unknown): void {
    if (!this.#options.mayMessage) {
      this.#breach();
      return;
    }
    try {
      this.#context.messageHandlers.get(type)?.(this.remote.id, payload);
    } catch (error) {
      this.#context.onHandlerFault(this.remote.id, type, error);
    }
  }

  #receivePong(sequence: number): void {
    if (this.#ping?.sequence !== sequence) return;
    this.#roundTripMs = this.#context.clock.nowMs() - this.#ping.sentMs;
    this.#ping = undefined;
  }

  #settleOrCount(id: number): WaitingRequest | undefined {
    const waiting = this.#settle(id);
    if (!waiting) this.#context.counters.lateResponses++;
    return waiting;
  }

  #settle(id: number): WaitingRequest | undefined {
    const waiting = this.#waiting.get(id);
    if (!waiting) return undefined;
    this.#waiting.delete(id);
    waiting.timer.cancel();
    this.#sayBye();
    return waiting;
  }

  #sayBye(): void {
    if (
      this.#retiringSinceMs === undefined ||
      this.#byeSent ||
      this.#ended ||
      this.#waiting.size > 0
    )
      return;
    this.#byeSent = true;
    this.#sendUrgent({ kind: 'bye' });
    this.#closeWhenDone();
  }

  #closeWhenDone(): void {
    if (this.#byeSent && this.#byeReceived && this.#handling.size === 0) this.close('drained');
  }

  #breach(): void {
    this.#context.counters.badFrames++;
    this.close('bad_frame');
  }

  #hasEnded(): boolean {
    return this.#ended;
  }

  #end(reason: WireEnd): void {
    if (this.#ended) return;
    this.#ended = true;
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const request of waiting) {
      request.timer.cancel();
      request.reject(linkEnded(this.remote.id, reason));
    }
    this.#options.onEnd(this, reason);
  }
}
