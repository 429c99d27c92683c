/**
 * The election timeout of one member, which grows while heartbeats come late or elections fail.
 *
 * A gap between two heartbeats, or between two responses to them, shows every cause of a delay at once:
 * a stall of either process, a slow disk on either side, and the network. A gap that ended with a new
 * leader counts too, so one election does not become a series. Safety does not depend on the timeout,
 * and members need not agree on it.
 */
import { Patience } from '../base/patience.ts';
import type { RaftStatus } from './consensus.ts';
import type { ConsensusTuning } from './options.ts';
import { MESSAGE_TYPE, type WireMessage } from './wire-message.ts';

export class ElectionTimeout {
  readonly #tuning: ConsensusTuning;
  readonly #lateBeats: Patience;
  readonly #failedElections: Patience;
  #lastBeatMs: number | undefined;
  #term = 0;
  #hadLeader = true;

  constructor(tuning: ConsensusTuning) {
    this.#tuning = tuning;
    this.#lateBeats = new Patience(tuning.electionTicks * tuning.tickMs);
    this.#failedElections = new Patience(tuning.electionTicks * tuning.tickMs);
  }

  /** Late heartbeats count only while there is a leader to wait for: a split vote is retried soon. */
  ticks(hasLeader: boolean, nowMs: number): number {
    const { electionTicks, tickMs } = this.#tuning;
    const extraMs = Math.max(
      this.#failedElections.extraMs(nowMs),
      hasLeader ? this.#lateBeats.extraMs(nowMs) : 0,
    );
    return electionTicks + Math.floor(extraMs / tickMs);
  }

  onMessage({ type }: WireMessage, nowMs: number): void {
    if (type !== MESSAGE_TYPE.heartbeat && type !== MESSAGE_TYPE.heartbeatResponse) return;
    const { heartbeatTicks, tickMs } = this.#tuning;
    const gapMs = nowMs - (this.#lastBeatMs ?? nowMs);
    this.#lastBeatMs = nowMs;
    this.#lateBeats.note(gapMs - heartbeatTicks * tickMs, nowMs);
  }

  onStatus({ term, leaderId }: RaftStatus, nowMs: number): void {
    if (term !== this.#term) {
      if (!this.#hadLeader) this.#failedElections.backOff(nowMs);
      // The first term that this member sees began before it ran.
      this.#hadLeader = this.#term === 0;
      this.#term = term;
    }
    this.#hadLeader ||= leaderId !== undefined;
  }
}
