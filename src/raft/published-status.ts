/** The last published status of a member, and the listeners for its changes. */
import type { Logger } from '../base/logger.ts';
import type { LogIndex, RaftId } from '../base/ids.ts';
import type { RaftStatus } from './consensus.ts';

/** The progress of the other members as a non-leader reports it: it knows none. */
export const NOT_LEADING: ReadonlyMap<RaftId, LogIndex> = new Map();

export class PublishedStatus {
  readonly #logger: Logger;
  readonly #listeners = new Set<(status: RaftStatus) => void>();
  #current: RaftStatus;

  constructor(first: RaftStatus, logger: Logger) {
    this.#current = first;
    this.#logger = logger;
  }

  /** The published status. Returns the same object until the next one is published. */
  get current(): RaftStatus {
    return this.#current;
  }

  get isLeader(): boolean {
    return this.#current.role === 'leader';
  }

  onChange(listener: (status: RaftStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Publishes a status. Listeners are called when the role, term, leader or configuration has
   * changed, not for progress alone.
   */
  publish(status: RaftStatus): void {
    const before = this.#current;
    this.#current = status;
    const isSame =
      before.role === status.role &&
      before.term === status.term &&
      before.leaderId === status.leaderId &&
      before.voters === status.voters &&
      before.learners === status.learners;
    if (!isSame) this.#notify(status);
  }

  /**
   * Publishes that the member has stopped. Listeners are not called: the code that stopped the
   * member knows it.
   */
  markStopped(): void {
    this.#current = {
      ...this.#current,
      role: 'follower',
      leaderId: undefined,
      matchIndex: NOT_LEADING,
    };
  }

  #notify(status: RaftStatus): void {
    for (const listener of this.#listeners) {
      try {
        listener(status);
      } catch (error) {
        this.#logger.error('a raft status listener failed', { error: String(error) });
      }
    }
  }
}
