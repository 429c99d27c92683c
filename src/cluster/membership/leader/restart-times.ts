/** Tells which planned restarts are over: by their date, or by this peer's monotonic clock if that date is wrong. */
import type { Clock } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Member, PlannedRestart } from '../../state/records/member.ts';

export class RestartTimes {
  readonly #clock: Clock;
  readonly #seenMs = new WeakMap<PlannedRestart, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  overAmong(members: Iterable<Member>): PeerId[] {
    const [nowMs, wallMs] = [this.#clock.nowMs(), this.#clock.wallMs()];
    const isOver = (plan: PlannedRestart): boolean =>
      wallMs >= plan.untilMs || nowMs - this.#seenMs.getOrInsert(plan, nowMs) >= plan.withinMs;
    return [...members].flatMap(({ id, restart }) => (restart && isOver(restart) ? id : []));
  }
}
