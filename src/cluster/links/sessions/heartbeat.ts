/**
 * Checks all links of a peer with one timer: sends pings, and closes links that are silent or have
 * passed their time limit. No timer runs while there is no link.
 *
 * A timer that fires late shows that this process stood still. It could neither send pings nor read
 * frames meanwhile, so all other peers get more time.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { Patience } from '../../../base/patience.ts';
import type { PeerCounters } from '../counters.ts';
import type { PeerLimits } from '../limits.ts';
import type { LinkSession } from './session.ts';
import type { SessionContext } from './session-context.ts';

export class Heartbeat {
  readonly #clock: Clock;
  readonly #limits: PeerLimits;
  readonly #counters: PeerCounters;
  readonly #sessions = new Set<LinkSession>();
  readonly #stalls: Patience;
  readonly #graceMsOf: (session: LinkSession) => number;
  readonly #onBeat: (nowMs: number) => void;
  #timer: Timer | undefined;
  #dueMs = 0;
  /** How late the last check was. Until the next one, frames of that time may still be unread. */
  #lateMs = 0;

  /**
   * @param graceMsOf time that a link gets beyond its timeout.
   * @param onBeat called after each check.
   */
  constructor(
    options: Pick<SessionContext, 'clock' | 'limits' | 'counters'>,
    graceMsOf: (session: LinkSession) => number,
    onBeat: (nowMs: number) => void,
  ) {
    this.#onBeat = onBeat;
    this.#stalls = new Patience(options.limits.deadAfterMs);
    this.#graceMsOf = graceMsOf;
    this.#clock = options.clock;
    this.#limits = options.limits;
    this.#counters = options.counters;
  }

  watch(session: LinkSession): void {
    this.#sessions.add(session);
    this.#plan();
  }

  unwatch(session: LinkSession): void {
    this.#sessions.delete(session);
    if (this.#sessions.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  sessions(): readonly LinkSession[] {
    return [...this.#sessions];
  }

  /** Silence that the stalls of this process explain, including one that has only just ended. */
  graceMs(nowMs: number): number {
    const lateMs = this.#timer ? this.#lateMs + Math.max(0, nowMs - this.#dueMs) : 0;
    return Math.max(lateMs, this.#stalls.extraMs(nowMs));
  }

  #plan(): void {
    if (this.#timer || this.#sessions.size === 0) return;
    const { pingIntervalMs } = this.#limits;
    this.#dueMs = this.#clock.nowMs() + pingIntervalMs;
    this.#timer = this.#clock.setTimer(pingIntervalMs, () => {
      this.#beat();
      this.#timer?.cancel();
      this.#timer = undefined;
      this.#plan();
    });
  }

  #beat(): void {
    const nowMs = this.#clock.nowMs();
    this.#lateMs = Math.max(0, nowMs - this.#dueMs);
    this.#dueMs = nowMs;
    this.#stalls.note(this.#lateMs, nowMs);
    for (const session of this.sessions()) {
      const overdue = session.overdueAs(nowMs, this.#graceMsOf(session));
      if (overdue === undefined) session.ping();
      else {
        if (overdue === 'silent') this.#counters.silentLinks++;
        session.close(overdue);
      }
    }
    this.#onBeat(nowMs);
  }
}
