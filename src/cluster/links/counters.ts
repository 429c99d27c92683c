/**
 * Counts the activity of one peer's links since the start of the process. Metrics read the
 * counters; nothing resets them.
 */
import type { RingloadError } from '../../base/errors.ts';
import { refusalOf, type RefusalReason } from '../refusal.ts';

type RefusalCounts = Partial<Record<RefusalReason, number>>;

export type PeerCounters = ReturnType<typeof createPeerCounters>;

export function createPeerCounters() {
  return {
    framesSent: 0,
    framesReceived: 0,
    bytesSent: 0,
    bytesReceived: 0,
    dials: 0,
    dialFailures: 0,
    linksOpened: 0,
    linksClosed: 0,
    /** Links opened to a peer whose earlier link was lost. */
    reconnects: 0,
    /** Links closed because the other side was silent for too long. */
    silentLinks: 0,
    /** Requests and messages that were sent through a third peer. */
    sendsRelayed: 0,
    /** Frames that broke the protocol; each closes its link. */
    badFrames: 0,
    requestsSent: 0,
    requestsReceived: 0,
    /** Requests refused with `overloaded`. */
    requestsShed: 0,
    /**
     * Messages and requests not sent because the send buffer or the table of waiting requests was
     * full.
     */
    sendsDropped: 0,
    lateResponses: 0,
    duplicateRequests: 0,
    /** Callers that this peer refused, by reason. */
    refusedCallers: {} as RefusalCounts,
    /** Refusals that this peer received, by reason. */
    refusedDials: {} as RefusalCounts,
  };
}

export function countRefusal(table: RefusalCounts, reason: RefusalReason): void {
  table[reason] = (table[reason] ?? 0) + 1;
}

export function countDialFailure(counters: PeerCounters, error: RingloadError): void {
  const refusal = refusalOf(error);
  counters.dialFailures++;
  if (refusal !== undefined) countRefusal(counters.refusedDials, refusal);
}
