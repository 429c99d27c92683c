/**
 * Interfaces between the links and their transport: a wire is an ordered pipe of frames between two
 * peers after their handshake, and a dialler creates wires. Production uses sockets, the simulator
 * uses memory.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { ClusterId, PeerId } from '../../../base/ids.ts';
import type { PeerLimits } from '../limits.ts';
import type { Frame } from './frame.ts';
import type { RefusalReason } from '../../refusal.ts';

/** The peer at the other end, as proved by the handshake. */
export interface RemotePeer {
  readonly id: PeerId;
  readonly generation: number;
  /**
   * Random for each process: distinguishes the peer from a process on a copy of its data directory.
   */
  readonly instance: string;
  /** Its release, which no proof covers. Absent: 0.3.0 or older. */
  readonly version?: string | undefined;
}

/** `link`: the lasting link of two peers. `call`: for one request to an address. */
export type LinkPurpose = 'link' | 'call';

/** The first message of a caller. */
export interface Hello extends RemotePeer {
  readonly purpose: LinkPurpose;
  /** Grows with every dial of the process, so that the later of two dials can be recognised. */
  readonly dialNumber: number;
  /** Undefined when the caller has not joined a cluster yet. */
  readonly clusterId: ClusterId | undefined;
  /** The peer that the caller expects; undefined: any peer. */
  readonly targetId: PeerId | undefined;
}

/** Why a wire ended; `closed` and `drained` are orderly ends. */
export type WireEnd =
  | 'bad_frame'
  | 'silent'
  | 'backlog'
  | 'replaced'
  | 'lost'
  | 'closed'
  | 'drained';

export interface WireEvents {
  onFrame(frame: Frame): void;
  /** Called when any data arrived, even a part of a frame. */
  onHeard(): void;
  /** Called once, and never during a call of `close`. */
  onEnd(reason: WireEnd): void;
}

export type SendUrgency =
  /** Limited by the send buffer. */
  | 'normal'
  /** For responses and control frames; limited by twice the send buffer. */
  | 'urgent';

export interface Wire {
  /** Whether it runs over TLS, and both sides have shown the certificates that they need. */
  readonly usesTls?: boolean;
  /** Must be called once, in the same event-loop turn in which the wire was handed over. */
  bind(events: WireEvents): void;
  /**
   * Returns false, and sends nothing, when the buffer is full or the wire has ended.
   * @throws invalid_argument, payload_too_large when the frame can never be sent.
   */
  send(frame: Frame, urgency: SendUrgency): boolean;
  /** Ends the wire; frames in its buffer may be lost. */
  close(reason: WireEnd): void;
}

export interface DialRequest {
  readonly address: string;
  readonly hello: Hello;
  /** Added to the timeout of a dial. Default 0. */
  readonly graceMs?: number;
}

export interface DialListener {
  onOpen(remote: RemotePeer, wire: Wire): void;
  /** The error is `peer_unreachable` or `peer_refused`. */
  onFailure(error: RingloadError): void;
}

/** Calls exactly one callback of the listener, never during `dial`, and none after `abort`. */
export interface Dial {
  abort(): void;
}

export interface Dialler {
  dial(request: DialRequest, listener: DialListener): Dial;
}

/** Decides about callers; `PeerLinks` implements it and the acceptor uses it. */
export interface CallerScreen {
  /**
   * Checks before authentication: whether the caller has reached the right peer. Its refusals may
   * be sent to any caller. Undefined: yes.
   */
  screen(hello: Hello): RefusalReason | undefined;
  /** Checks after authentication. After undefined, `accept` must follow at once. */
  admit(hello: Hello): RefusalReason | undefined;
  accept(hello: Hello, wire: Wire): void;
  /** Reports a refused caller, for the counters. */
  refused(hello: Hello | undefined, reason: RefusalReason): void;
}

/**
 * Limits the unsent bytes of one link. Small frames and long messages have separate limits, so that
 * a long message cannot block heartbeats and heartbeats cannot block a long message.
 *
 * Invariant: unsent bytes <= 2 × (`sendBufferMaxBytes` + `messageMaxBytes`). The second half is
 * reserved for responses.
 */
export class SendBudget {
  readonly #limits: PeerLimits;
  #smallBytes = 0;
  #longBytes = 0;

  constructor(limits: PeerLimits) {
    this.#limits = limits;
  }

  isLong(sizeBytes: number): boolean {
    return sizeBytes > this.#limits.partBytes;
  }

  /** @throws payload_too_large with size and limit, for a message that is over the limit of a link. */
  checkSize(sizeBytes: number): void {
    const { messageMaxBytes: limitBytes } = this.#limits;
    if (sizeBytes <= limitBytes) return;
    const message = `send a message of ${sizeBytes} bytes: the limit is ${limitBytes}`;
    throw new RingloadError('payload_too_large', message, { details: { sizeBytes, limitBytes } });
  }

  fits(sizeBytes: number, urgency: SendUrgency): boolean {
    const factor = urgency === 'urgent' ? 2 : 1;
    return this.isLong(sizeBytes)
      ? this.#longBytes + sizeBytes <= this.#limits.messageMaxBytes * factor
      : this.#smallBytes + sizeBytes <= this.#limits.sendBufferMaxBytes * factor;
  }

  take(sizeBytes: number): void {
    if (this.isLong(sizeBytes)) this.#longBytes += sizeBytes;
    else this.#smallBytes += sizeBytes;
  }

  giveBack(sizeBytes: number): void {
    if (this.isLong(sizeBytes)) this.#longBytes -= sizeBytes;
    else this.#smallBytes -= sizeBytes;
  }
}
