/**
 * A member whose data directory hangs responds to pings, but stores neither log entries nor metadata. It says so
 * after each probe of that disk, and the leader counts that time as silence. All voters are told, because
 * such a member may not learn of a new leader.
 */
import type { Clock } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Consensus } from '../../raft/consensus.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { MemberCalls } from './member-calls.ts';

/** Longer than two pauses between probes. */
const TOLD_FOR_MS = 10_000;

export function tellOfHungLog({
  calls,
  consensus,
  state,
}: {
  readonly calls: Pick<MemberCalls, 'logHangs'>;
  readonly consensus: Pick<Consensus, 'status'>;
  readonly state: { readonly current: ClusterState };
}): void {
  const { voters } = consensus.status();
  for (const { id, raftId } of state.current.members.values())
    if (voters.includes(raftId)) calls.logHangs.send(id, null);
}

export class HungLogs {
  readonly #clock: Clock;
  readonly #told = new Map<PeerId, { readonly firstMs: number; readonly lastMs: number }>();

  constructor(calls: Pick<MemberCalls, 'logHangs'>, clock: Clock) {
    this.#clock = clock;
    calls.logHangs.handle((_, from) => {
      const lastMs = clock.nowMs();
      this.#told.set(from, { firstMs: this.sinceMs(from) ?? lastMs, lastMs });
    });
  }

  /** Undefined unless the member's data directory hangs. */
  sinceMs(member: PeerId): number | undefined {
    const told = this.#told.get(member);
    return told && this.#clock.nowMs() - told.lastMs < TOLD_FOR_MS ? told.firstMs : undefined;
  }
}
