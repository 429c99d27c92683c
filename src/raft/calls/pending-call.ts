/**
 * A call that waits for consensus: a promise with a deadline, which is resolved or rejected at most
 * once.
 *
 * Deadlines are checked at every tick, so they can be up to one tick late. They are also checked
 * while the disk stalls.
 */
import { RingloadError } from '../../base/errors.ts';
import type { RaftId } from '../../base/ids.ts';
import { formatSize } from '../../base/units.ts';

export class PendingCall<Result> {
  readonly promise: Promise<Result>;
  readonly deadlineAtMs: number;
  #settle: PromiseWithResolvers<Result> | undefined;

  constructor(deadlineAtMs: number) {
    this.deadlineAtMs = deadlineAtMs;
    this.#settle = Promise.withResolvers();
    this.promise = this.#settle.promise;
  }

  get isSettled(): boolean {
    return this.#settle === undefined;
  }

  resolve(result: Result): void {
    this.#settle?.resolve(result);
    this.#settle = undefined;
  }

  reject(error: Error): void {
    this.#settle?.reject(error);
    this.#settle = undefined;
  }
}

/** The error when nothing of the call was appended to the log. */
export function notLeader(leaderId: RaftId | undefined): RingloadError {
  return leaderId === undefined
    ? new RingloadError('not_leader', 'this member does not lead and knows no leader')
    : new RingloadError('not_leader', `member ${leaderId} leads`, { details: { leaderId } });
}

/**
 * The error when the leader takes no more commands, because the voters do not store those that it has.
 * Why `no_leader`: a leader without a majority cannot lead, and callers of every version try again
 * later.
 */
export function logFull(limitBytes: number): RingloadError {
  const message = `the leader holds ${formatSize(limitBytes)} of commands that a majority of the voters has not stored yet; try again later`;
  return new RingloadError('no_leader', message, { details: { limitBytes, logFull: true } });
}

/**
 * The error when leadership was lost after the call was appended. The call may still take effect,
 * under this leader or the next one.
 */
export function leadershipLost(): RingloadError {
  return new RingloadError('not_leader', 'leadership was lost before the command was applied', {
    details: { maybeCommitted: true },
  });
}

export function deadlineExceeded(what: string, maybeCommitted: boolean): RingloadError {
  return new RingloadError('deadline_exceeded', `${what} took longer than allowed`, {
    details: maybeCommitted ? { maybeCommitted } : {},
  });
}
