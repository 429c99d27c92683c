/**
 * The interface of consensus: a replicated log of strings, which every member applies in the same
 * order to its state machine. The Raft library is hidden behind this interface.
 */
import type { LogIndex, RaftId, Term } from '../base/ids.ts';

/**
 * The replicated state. It must be deterministic to the byte: the same commands give the same state
 * on every member.
 */
export interface StateMachine {
  /**
   * Applies one committed command. The result is returned to the caller of `propose` on this
   * member.
   */
  apply(command: string, index: LogIndex): unknown;
  /** Whether a member that has applied the command must have it again after a crash, also without a leader. */
  isLasting?(command: string): boolean;
  /** Whether the log is compacted as soon as the command is applied, so that no later start replays what came before. */
  isMilestone?(command: string): boolean;
  /** The whole state, for a snapshot. */
  serialize(): string;
  /** Replaces the whole state by that after the log entry `index`. */
  restore(serialized: string, index: LogIndex): void;
}

export type RaftRole = 'leader' | 'candidate' | 'follower' | 'learner';

export interface RaftStatus {
  readonly id: RaftId;
  readonly role: RaftRole;
  readonly term: Term;
  readonly leaderId: RaftId | undefined;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly voters: readonly RaftId[];
  readonly learners: readonly RaftId[];
  /** On the leader: the highest index known to be replicated to each member. */
  readonly matchIndex: ReadonlyMap<RaftId, LogIndex>;
}

export type MembershipChange =
  | { readonly kind: 'add-learner'; readonly id: RaftId }
  | { readonly kind: 'add-voter'; readonly id: RaftId }
  | { readonly kind: 'demote'; readonly id: RaftId }
  | { readonly kind: 'remove'; readonly id: RaftId };

/**
 * The state that a snapshot message needs. It travels beside the message, because it may be too large
 * for one message between peers.
 */
export interface SnapshotSend {
  /** Names the content: a member sends the same `data` under the same id. */
  readonly id: string;
  /** The serialized state machine. */
  readonly data: string;
  /** Call it when another part of `data` has arrived. Without progress the snapshot counts as lost. */
  readonly onProgress: () => void;
  /** Call it once and say whether the message and all of `data` were delivered. */
  readonly onOutcome: (delivered: boolean) => void;
}

/** Carries Raft messages. It may lose, delay, duplicate and reorder them. */
export interface RaftTransport {
  /** @param snapshot passed for snapshot messages; `receive` needs its `data`. */
  send(to: RaftId, message: string, snapshot?: SnapshotSend): void;
}

/**
 * Every `deadlineMs` is the time that the caller waits, counted from the call. It is exact to one
 * tick.
 */
export interface Consensus {
  status(): RaftStatus;
  /**
   * Resolves with the result of the state machine when the command is committed and applied on this
   * member.
   * @throws not_leader when nothing was appended. deadline_exceeded or not_leader with the detail
   *   `maybeCommitted: true` when the command may still take effect: propose it again, because
   *   commands are idempotent.
   */
  propose(command: string, deadlineMs: number): Promise<unknown>;
  /**
   * Resolves when the local state includes everything that was committed at the time of the call.
   * Leader only.
   * @throws not_leader, deadline_exceeded
   */
  readBarrier(deadlineMs: number): Promise<void>;
  /**
   * Changes the membership. Leader only, one change at a time. Resolves when the change is applied
   * on this member, or at once when there is nothing to change.
   * @throws not_leader, deadline_exceeded as `propose`; conflict when another change is open, or
   *   when this change is impossible or risky: it concerns the leader itself, the learner lacks too
   *   many entries, or the remaining voters have no live majority.
   */
  changeMembership(change: MembershipChange, deadlineMs: number): Promise<void>;
  /** Hands leadership over to `to`. Leader only. Resolves when another member leads. */
  transferLeadership(to: RaftId, deadlineMs: number): Promise<void>;
  /**
   * Takes a message that arrived for this member.
   * @param snapshotData the state that was sent beside the message
   */
  receive(message: string, snapshotData?: string): void;
  /** Call it while that member or this one is likely to stall for so long: elections wait longer. */
  expectDelay(member: RaftId, delayMs: number): void;
  /** Call it when the transport cannot reach `to`. */
  reportUnreachable(to: RaftId): void;
  /**
   * Calls `listener` after every change of role, term, leader or membership. Returns a function
   * that removes the listener.
   */
  onStatusChange(listener: (status: RaftStatus) => void): () => void;
  /**
   * Resolves (never rejects) when this member has stopped for good, after a failed sync or an error
   * of the library or the state machine: the peer must stop. It also resolves two election timeouts
   * after this member applied its own removal, with the code `peer_refused` and the detail
   * `removed: true`.
   */
  readonly failed: Promise<Error>;
  stop(): Promise<void>;
}
