/**
 * Whether this peer is on the side of the quorum, as far as its links show. Only voters count: where
 * hosts come and go, most members may be dead.
 */
import { votersSeen } from '../../../admin/services/health-service.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { ClusterParts } from '../../../peers/cluster-parts.ts';

export function reachesMajority({ self, ring, state, consensus }: ClusterParts): boolean {
  const { count, reachableCount } = votersSeen({
    self,
    members: [...state.current.members.values()],
    isLinked: (peer: PeerId) => ring.readPlacement().isReachable(peer),
    voters: consensus.status().voters,
  });
  return 2 * reachableCount > count;
}

/** Whether this peer reaches a leader, or enough voters to get one. */
export function mayReachLeader(cluster: ClusterParts): boolean {
  const { self, ring, leader } = cluster;
  const known = leader();
  const isLinked = known !== undefined && known !== self && ring.readPlacement().isReachable(known);
  return isLinked || reachesMajority(cluster);
}
