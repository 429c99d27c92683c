/**
 * Tracks snapshots that the transport is sending. The library sends nothing more to a follower
 * until it knows the outcome of its snapshot. So exactly one outcome is reported for each snapshot:
 * that of the transport, or a failure when the transport makes no progress.
 *
 * A failure is reported late, and later with each one in a row. The library answers a failure with
 * the next snapshot, which costs the whole state again.
 */
import { backoff } from '../base/clock.ts';
import type { RaftId } from '../base/ids.ts';
import type { SnapshotSend } from './consensus.ts';

export interface SnapshotOutcome {
  readonly to: RaftId;
  readonly delivered: boolean;
}

interface Send {
  readonly to: RaftId;
  /** Ticks until a failure is reported. */
  ticksLeft: number;
  hasFailed: boolean;
}

/** Longest delay of a failure: 10 s with the default ticks. */
const DELAY_MAX_TICKS = 100;

export class SnapshotSends {
  readonly #timeoutTicks: number;
  readonly #report: (outcome: SnapshotOutcome) => void;
  readonly #underWay = new Set<Send>();
  /** Snapshots in a row of which nothing arrived. */
  readonly #failures = new Map<RaftId, number>();

  constructor(timeoutTicks: number, report: (outcome: SnapshotOutcome) => void) {
    this.#timeoutTicks = timeoutTicks;
    this.#report = report;
  }

  get isEmpty(): boolean {
    return this.#underWay.size === 0;
  }

  /**
   * Starts tracking a snapshot. Returns the functions by which the transport reports what becomes of
   * it. Only the first outcome has an effect.
   */
  start(to: RaftId): Pick<SnapshotSend, 'onProgress' | 'onOutcome'> {
    const send: Send = { to, ticksLeft: this.#timeoutTicks, hasFailed: false };
    this.#underWay.add(send);
    return {
      onProgress: () => {
        if (send.hasFailed) return;
        send.ticksLeft = this.#timeoutTicks;
        this.#failures.delete(to);
      },
      onOutcome: (delivered) => {
        if (send.hasFailed || !this.#underWay.has(send)) return;
        if (delivered) this.#end(send, true);
        else this.#delay(send);
      },
    };
  }

  tick(): void {
    for (const send of this.#underWay) {
      if (--send.ticksLeft > 0) continue;
      if (!send.hasFailed) this.#countFailure(send.to);
      this.#end(send, false);
    }
  }

  #delay(send: Send): void {
    send.hasFailed = true;
    send.ticksLeft = backoff(this.#countFailure(send.to) + 1, 1, DELAY_MAX_TICKS);
  }

  /** Returns the number of failures before this one. */
  #countFailure(to: RaftId): number {
    const before = this.#failures.get(to) ?? 0;
    this.#failures.set(to, before + 1);
    return before;
  }

  #end(send: Send, delivered: boolean): void {
    this.#underWay.delete(send);
    if (delivered) this.#failures.delete(send.to);
    this.#report({ to: send.to, delivered });
  }
}
