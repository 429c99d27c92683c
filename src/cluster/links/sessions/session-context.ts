/** What a session is given by the peer that it belongs to, and the errors of requests. */
import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { RequestHandler, MessageHandler } from '../../../base/calls/peer-call.ts';
import type { PeerCounters } from '../counters.ts';
import type { LinkPurpose, WireEnd } from '../frames/wire.ts';
import type { PeerLimits } from '../limits.ts';

/** What each side may do on a link. */
export interface SessionRole {
  readonly purpose: LinkPurpose;
  readonly dialledBySelf: boolean;
  readonly dialNumber: number;
  /** Whether the other side may send requests of `type`; called for each request. */
  readonly mayRequest: (type: string) => boolean;
  /** Whether the other side may send messages. */
  readonly mayMessage: boolean;
}

/** Shared by all sessions of a peer. */
export interface SessionContext {
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly counters: PeerCounters;
  readonly requestHandlers: ReadonlyMap<string, RequestHandler>;
  readonly messageHandlers: ReadonlyMap<string, MessageHandler>;
  /**
   * Called when a handler threw something other than a `RingloadError`, which is a fault of this
   * program.
   */
  readonly onHandlerFault: (from: PeerId, type: string, error: unknown) => void;
}

export function noHandler(type: string): RingloadError {
  return new RingloadError('method_not_allowed', `no handler takes requests of type ${type}`);
}

export function linkEnded(peerId: PeerId, reason: WireEnd): RingloadError {
  const message = `reach peer ${peerId}: the link ended (${reason})`;
  return new RingloadError('peer_unreachable', message, { details: { peerId, reason } });
}

export function overloaded(peerId: PeerId, why: string): RingloadError {
  return new RingloadError('overloaded', `ask peer ${peerId}: ${why}`, { details: { peerId } });
}
