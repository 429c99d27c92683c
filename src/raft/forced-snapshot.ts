/**
 * Lets a member leave a configuration that has lost its quorum. This is outside of Raft's guarantees.
 *
 * The member receives a snapshot that it has made itself, as if a leader of a later term had sent it.
 * So the driver stores it like any other: in one atomic step, while the member runs. The snapshot names
 * this member as the only voter. It wins the next election, and sends the snapshot to the others.
 */
import { logIndex, type LogIndex, type RaftId, term, type Term } from '../base/ids.ts';
import { openEnvelope } from './calls/proposals.ts';
import type { Consensus } from './consensus.ts';
import { EMPTY_CONFIGURATION, ENTRY_TYPE } from './log/log-storage.ts';
import type { LogTail } from './log/log-tail.ts';
import { encodeMessage, MESSAGE_TYPE } from './wire-message.ts';

/** The durable log of a running member. */
export type StoredLog = Pick<LogTail, 'lastIndex' | 'term' | 'slice'>;

export interface LogEnd {
  readonly lastTerm: number;
  readonly lastIndex: number;
}

export function endOf(log: StoredLog): LogEnd {
  return { lastTerm: log.term(log.lastIndex) ?? 0, lastIndex: log.lastIndex };
}

/** Positive if `a` is more up to date than `b`, by the rule of elections. */
export function compareEnds(a: LogEnd, b: LogEnd): number {
  return a.lastTerm - b.lastTerm || a.lastIndex - b.lastIndex;
}

/** The commands after `index`, committed or not. */
export function commandsAfter(log: StoredLog, index: LogIndex): string[] {
  return log
    .slice(index + 1, log.lastIndex + 1, Infinity)
    .flatMap(({ type, data }) =>
      type === ENTRY_TYPE.normal && typeof data === 'string' ? [openEnvelope(data).command] : [],
    );
}

export interface ForcedSnapshot {
  /** Above the terms of all members that stay. */
  readonly term: Term;
  /** Above the last entries of all members that stay. */
  readonly index: LogIndex;
  readonly learners: readonly RaftId[];
  readonly data: string;
  /** An id that no member has: the response to the snapshot goes there. */
  readonly sender: RaftId;
}

/** The snapshot is durable when the status shows its index as applied. */
export function forceSnapshot(consensus: Consensus, forced: ForcedSnapshot): void {
  const { id } = consensus.status();
  const learners = forced.learners.toSorted((a, b) => a - b);
  const configuration = { ...EMPTY_CONFIGURATION, voters: [id], learners };
  const message = {
    type: MESSAGE_TYPE.snapshot,
    to: id,
    from: forced.sender,
    term: forced.term,
    logTerm: term(0),
    index: logIndex(0),
    commit: logIndex(0),
    reject: false,
    rejectHint: logIndex(0),
    context: null,
    entries: [],
    snapshot: { index: forced.index, term: forced.term, configuration, data: forced.data },
  };
  consensus.receive(encodeMessage(message, null), forced.data);
}
