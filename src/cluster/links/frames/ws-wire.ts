/**
 * A wire over one WebSocket. Long messages are sent in parts, with other frames between them.
 *
 * Without authentication, a text frame carries an encoded frame and a binary frame carries a part;
 * with authentication, all frames are binary. Any malformed frame closes this socket only.
 */
import type { RawData, WebSocket } from 'ws';
import type { Clock } from '../../../base/clock.ts';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import type { PeerCounters } from '../counters.ts';
import type { PeerLimits } from '../limits.ts';
import { decodeFrame, encodeFrame, type Frame } from './frame.ts';
import type { FrameForm, FrameSeal } from './seal.ts';
import { SendBudget, type SendUrgency, type Wire, type WireEnd, type WireEvents } from './wire.ts';

/**
 * Limit of part bytes that wait in the socket. With more, small frames would wait too long behind
 * them.
 */
const PARTS_AHEAD_BYTES = 512 * 1024;

/** How long the other side may take to respond to a close frame. */
const CLOSE_TIMEOUT_MS = 500;

/** Close codes of RFC 6455; codes above 4000 are Ringload's own. */
const CLOSE_CODES: Readonly<Record<WireEnd, number>> = {
  drained: 1000,
  closed: 1001,
  bad_frame: 1008,
  lost: 1011,
  replaced: 4001,
  silent: 4002,
  backlog: 4003,
};

export interface WsWireOptions {
  readonly socket: WebSocket;
  readonly seal: FrameSeal | undefined;
  readonly limits: PeerLimits;
  readonly counters: PeerCounters;
  readonly clock: Clock;
  readonly usesTls: boolean;
}

interface LongMessage {
  readonly cutter: PartCutter;
  readonly sizeBytes: number;
}

export class WsWire implements Wire {
  readonly usesTls: boolean;
  readonly #socket: WebSocket;
  readonly #seal: FrameSeal | undefined;
  readonly #limits: PeerLimits;
  readonly #counters: PeerCounters;
  readonly #clock: Clock;
  readonly #budget: SendBudget;
  readonly #joiner: PartJoiner;
  readonly #longMessages: LongMessage[] = [];
  #partBytesInSocket = 0;
  #streamId = 0;
  #ended = false;

  constructor({ socket, seal, limits, counters, clock, usesTls }: WsWireOptions) {
    this.usesTls = usesTls;
    this.#socket = socket;
    this.#seal = seal;
    this.#limits = limits;
    this.#counters = counters;
    this.#clock = clock;
    this.#budget = new SendBudget(limits);
    this.#joiner = new PartJoiner(limits.messageMaxBytes);
  }

  bind(events: WireEvents): void {
    this.#socket.on('message', (data, isBinary) => {
      if (!this.#ended) this.#receive(events, toBuffer(data), isBinary);
    });
    this.#socket.on('error', (error: NodeJS.ErrnoException) => {
      // Why: error codes of the `ws` library mean broken or oversized frames; other errors mean a
      // lost socket.
      if (error.code?.startsWith('WS_ERR_') === true) this.#counters.badFrames++;
    });
    this.#socket.on('close', (code) => {
      if (this.#ended) return;
      this.#ended = true;
      events.onEnd(endOf(code));
    });
  }

  send(frame: Frame, urgency: SendUrgency): boolean {
    const content = Buffer.from(encodeFrame(frame), 'utf8');
    this.#budget.checkSize(content.length);
    if (this.#ended || !this.#budget.fits(content.length, urgency)) return false;
    this.#budget.take(content.length);
    if (this.#budget.isLong(content.length)) {
      const cutter = new PartCutter(content, this.#streamId++, this.#limits.partBytes);
      this.#longMessages.push({ cutter, sizeBytes: content.length });
      this.#sendParts();
    } else {
      this.#write('text', content, () => {
        this.#budget.giveBack(content.length);
      });
    }
    return true;
  }

  close(reason: WireEnd): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#longMessages.length = 0;
    // Why: a silent peer does not respond to a close frame, and behind a full buffer the frame would
    // not be sent.
    if (reason === 'silent' || reason === 'backlog') {
      this.#socket.terminate();
      return;
    }
    const timer = this.#clock.setTimer(CLOSE_TIMEOUT_MS, () => {
      this.#socket.terminate();
    });
    this.#socket.once('close', () => {
      timer.cancel();
    });
    this.#socket.close(CLOSE_CODES[reason], reason);
  }

  #receive(events: WireEvents, data: Buffer, isBinary: boolean): void {
    this.#counters.bytesReceived += data.length;
    let frame: Frame | undefined;
    try {
      frame = this.#decode(data, isBinary);
    } catch {
      this.#counters.badFrames++;
      this.close('bad_frame');
      events.onEnd('bad_frame');
      return;
    }
    events.onHeard();
    if (frame) events.onFrame(frame);
  }

  #decode(data: Buffer, isBinary: boolean): Frame | undefined {
    const { form, content } = this.#seal
      ? this.#seal.open(data)
      : { form: isBinary ? ('part' as const) : ('text' as const), content: data };
    if (form === 'text') return decodeFrame(content.toString('utf8'), this.#limits.nestingMax);
    const message = this.#joiner.add(content);
    if (!message) return undefined;
    const text = Buffer.from(message.buffer, message.byteOffset, message.length).toString('utf8');
    return decodeFrame(text, this.#limits.nestingMax);
  }

  #sendParts(): void {
    while (!this.#ended && this.#partBytesInSocket < PARTS_AHEAD_BYTES) {
      const message = this.#longMessages[0];
      const part = message?.cutter.next();
      if (!message || !part) return;
      if (message.cutter.remainingBytes === 0) this.#longMessages.shift();
      const isLast = message.cutter.remainingBytes === 0;
      this.#partBytesInSocket += part.length;
      this.#write('part', part, () => {
        this.#partBytesInSocket -= part.length;
        if (isLast) this.#budget.giveBack(message.sizeBytes);
        this.#sendParts();
      });
    }
  }

  #write(form: FrameForm, content: Uint8Array, written: () => void): void {
    const data = this.#seal ? this.#seal.seal(form, content) : content;
    this.#counters.bytesSent += data.length;
    this.#socket.send(data, { binary: this.#seal !== undefined || form === 'part' }, written);
  }
}

/**
 * With the default binary type a message is always one buffer; the other forms only satisfy the
 * type.
 */
function toBuffer(data: RawData): Buffer {
  if (Buffer.isBuffer(data)) return data;
  return Array.isArray(data) ? Buffer.concat(data) : Buffer.from(data);
}

function endOf(code: number): WireEnd {
  const known = Object.entries(CLOSE_CODES).find(([, value]) => value === code);
  return known && known[0] !== 'bad_frame' ? (known[0] as WireEnd) : 'lost';
}

const HEADER_BYTES = 5;
/** Most unfinished messages of one link. The sender in this program has one at a time. */
const STREAMS_MAX = 4;

/**
 * Splits long messages into parts, so that a ping or a heartbeat never waits behind a long message.
 *
 * A part is `stream id (u32) | last (u8) | bytes`. Parts of different streams and whole frames may
 * be mixed; the parts of one stream arrive in order because the connection is ordered. Invariant: a
 * joiner never stores more than its limit, whatever the other side sends.
 *
 * Cuts one message into parts; `next` returns them in order.
 */
export class PartCutter {
  readonly #message: Uint8Array;
  readonly #streamId: number;
  readonly #partBytes: number;
  #offset = 0;

  constructor(message: Uint8Array, streamId: number, partBytes: number) {
    this.#message = message;
    this.#streamId = streamId >>> 0;
    this.#partBytes = partBytes;
  }

  get remainingBytes(): number {
    return this.#message.length - this.#offset;
  }

  /** Undefined after the last part. */
  next(): Uint8Array | undefined {
    if (this.remainingBytes === 0) return undefined;
    const end = Math.min(this.#message.length, this.#offset + this.#partBytes);
    const part = new Uint8Array(HEADER_BYTES + end - this.#offset);
    const view = new DataView(part.buffer);
    view.setUint32(0, this.#streamId);
    view.setUint8(4, end === this.#message.length ? 1 : 0);
    part.set(this.#message.subarray(this.#offset, end), HEADER_BYTES);
    this.#offset = end;
    return part;
  }
}

export class PartJoiner {
  readonly #messageMaxBytes: number;
  readonly #streams = new Map<number, Uint8Array[]>();
  #heldBytes = 0;

  /** @param messageMaxBytes limit for all unfinished messages together. */
  constructor(messageMaxBytes: number) {
    this.#messageMaxBytes = messageMaxBytes;
  }

  /**
   * Adds a part. Returns the whole message when `part` is its last one.
   * @throws invalid_argument for a malformed part, payload_too_large beyond the limits.
   */
  add(part: Uint8Array): Uint8Array | undefined {
    if (part.length <= HEADER_BYTES) {
      throw invalidArgument(`message part has only ${part.length} bytes`);
    }
    const view = new DataView(part.buffer, part.byteOffset, part.byteLength);
    const streamId = view.getUint32(0);
    const pieces = this.#streams.get(streamId) ?? [];
    pieces.push(part.subarray(HEADER_BYTES));
    this.#heldBytes += part.length - HEADER_BYTES;
    if (this.#heldBytes > this.#messageMaxBytes) {
      throw new RingloadError(
        'payload_too_large',
        `message in parts is over ${this.#messageMaxBytes} bytes`,
      );
    }
    if (view.getUint8(4) === 0) {
      this.#streams.set(streamId, pieces);
      if (this.#streams.size > STREAMS_MAX) {
        throw new RingloadError('payload_too_large', `more than ${STREAMS_MAX} messages in parts`);
      }
      return undefined;
    }
    this.#streams.delete(streamId);
    const message = join(pieces);
    this.#heldBytes -= message.length;
    return message;
  }
}

function join(pieces: readonly Uint8Array[]): Uint8Array {
  const message = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
  let offset = 0;
  for (const piece of pieces) {
    message.set(piece, offset);
    offset += piece.length;
  }
  return message;
}
