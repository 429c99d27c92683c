/** The voters of the cluster, as this peer knows them. */
import { votersSeen } from '../../../admin/services/health-service.ts';
import type { PeerId } from '../../../base/ids.ts';
import { quorumOf } from '../../../base/model/quorum.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';
import type { Voters } from '../../../versions/leases/voters.ts';

/** As far as the links of this peer show. */
export function reachesMajority({ self, ring, state, consensus }: ClusterParts): boolean {
  const { count, reachableCount } = votersSeen({
    self,
    members: [...state.current.members.values()],
    isLinked: (peer: PeerId) => ring.readPlacement().isReachable(peer),
    voters: consensus.status().voters,
  });
  return 2 * reachableCount > count;
}

export function votersOf({ self, state, consensus, calls }: ClusterParts): Voters {
  return {
    ids: () => {
      const { id: own, voters } = consensus.status();
      // A founder votes before the state names it.
      const ids = new Set<PeerId>(voters.includes(own) ? [self] : []);
      for (const { id, raftId } of state.current.members.values())
        if (voters.includes(raftId)) ids.add(id);
      return [...ids];
    },
    quorum: () => quorumOf(consensus.status().voters.length),
    ask: (voter) => calls.logReport.ask(voter, 'brief'),
  };
}
