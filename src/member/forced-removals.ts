/**
 * Removal of members by force: at once, drained or not. Any peer takes the request, and the leader
 * removes the members one after the other in its rounds. It takes a member's vote before it removes the
 * member. Why: the process of a member ends when it hears of its removal, and several voters that end
 * quickly one after the other would leave the cluster without a quorum.
 */
import { sleep, type Clock, withTimeout } from '../base/clock.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import { unlessAborted } from '../base/stop-signal.ts';
import type { PeerCalls } from './peer-calls.ts';

const RETRY_DELAY_MS = 100;

interface Waiting {
  readonly id: PeerId;
  readonly from: PeerId;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Requests that the leader has received and not carried out yet. */
export class ForcedRemovals {
  readonly #waiting: Waiting[] = [];
  #isOpen = false;

  constructor(calls: PeerCalls) {
    calls.forceOut.handle(({ id }, from) => this.#add(from, id));
  }

  open(): void {
    this.#isOpen = true;
  }

  /** This peer has lost the leadership: the callers have to ask the next leader. */
  close(): void {
    this.#isOpen = false;
    for (const { reject } of this.#waiting.splice(0)) reject(notLeading());
  }

  /**
   * Removes the members that were asked for.
   * @param remove calls `proposed` when only the commit is left to wait for. A member that asks for its
   * own removal is answered then, because the commit ends its link.
   */
  async perform(remove: (id: PeerId, proposed: () => void) => Promise<void>): Promise<void> {
    for (const { id, from, resolve, reject } of this.#waiting.splice(0)) {
      try {
        await remove(id, () => {
          if (from === id) resolve();
        });
        resolve();
      } catch (thrown) {
        reject(thrown);
      }
    }
  }

  #add(from: PeerId, id: PeerId): Promise<void> {
    if (!this.#isOpen) return Promise.reject(notLeading());
    return new Promise((resolve, reject) => {
      this.#waiting.push({ id, from, resolve, reject });
    });
  }
}

/**
 * Asks the leader to remove the member; resolves when it is removed.
 * @throws conflict when the other members would have no quorum; no_leader
 */
export async function forceOut(
  options: {
    readonly calls: PeerCalls;
    readonly leader: () => PeerId | undefined;
    readonly clock: Clock;
  },
  id: PeerId,
  deadlineMs: number,
): Promise<void> {
  const { calls, leader, clock } = options;
  const untilMs = clock.nowMs() + deadlineMs;
  for (;;) {
    try {
      const to = leader();
      if (to === undefined) throw new RingloadError('no_leader', 'no leader is known');
      // The deadline holds also when this peer leads.
      await withTimeout(clock, calls.forceOut.deadlineMs, (signal) =>
        unlessAborted(calls.forceOut.ask(to, { id }), signal),
      );
      return;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (!error.retryable || clock.nowMs() + RETRY_DELAY_MS >= untilMs) throw error;
    }
    await sleep(clock, RETRY_DELAY_MS);
  }
}

function notLeading(): RingloadError {
  return new RingloadError('not_leader', 'this peer does not lead');
}
