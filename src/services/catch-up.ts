/** Lets any peer respond from its own copy of the state as if it were the leader. */
import { pollUntil, sleep, type Clock } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';

export interface CatchUpOptions extends Pick<ClusterParts, 'calls' | 'consensus' | 'leader'> {
  readonly clock: Clock;
}

/** Waits until this peer has applied all that is committed now. False if no leader confirms that. */
export async function catchUp(options: CatchUpOptions): Promise<boolean> {
  const { calls, consensus, leader, clock } = options;
  const to = leader();
  const index = to && (await calls.readIndex.ask(to, null).catch(() => undefined));
  if (index === undefined) return false;
  const isApplied = (): boolean => consensus.status().appliedIndex >= index;
  return pollUntil(clock, calls.readIndex.deadlineMs, isApplied);
}

const ELECTION_WAIT_MS = 5000;
const RETRY_DELAY_MS = 100;

/** The same, with time for an election. @throws no_leader */
export async function untilCaughtUp(options: CatchUpOptions): Promise<void> {
  const { clock } = options;
  const untilMs = clock.nowMs() + ELECTION_WAIT_MS;
  while (!(await catchUp(options))) {
    if (clock.nowMs() > untilMs) throw new RingloadError('no_leader', 'no leader could be asked');
    await sleep(clock, RETRY_DELAY_MS);
  }
}
