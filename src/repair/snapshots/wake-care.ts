/** Decides which care for snapshots a change among the members wakes. */
import type { AwayMembersOptions } from './away-members.ts';

interface Duty {
  request(): void;
  isAtRest(): boolean;
}

export interface CareDuties {
  readonly rescue: Duty;
  readonly count: Duty;
  readonly askAllToCount: () => void;
}

export function wakeCare(
  what: Parameters<AwayMembersOptions['onChange']>[0],
  { rescue, count, askAllToCount }: CareDuties,
): void {
  if (what === 'copies' || !rescue.isAtRest()) rescue.request();
  // Another peer may count these snapshots from now on, and has to find what this one has found.
  if (what !== 'copies' && !count.isAtRest()) askAllToCount();
  if (what !== 'ring') count.request();
}
