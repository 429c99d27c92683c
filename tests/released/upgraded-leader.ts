import { DEFAULT_PROGRAM, type Cluster } from '../support/cluster.ts';
import type { Peer } from '../support/peer-process.ts';

/** Upgrades the first peer of a released cluster to this build, and makes it the leader. */
export async function leadByThisBuild(cluster: Cluster): Promise<Peer> {
  const [upgraded] = cluster.peers as [Peer];
  await upgraded.stop();
  upgraded.program = DEFAULT_PROGRAM;
  await upgraded.start();
  await upgraded.waitReady();
  const { id } = await upgraded.api.self();
  await cluster.waitFor(async () => {
    const leader = await cluster.waitForLeader();
    if (leader !== upgraded) await leader.api.transferLeadership(id);
    return leader === upgraded;
  }, 'the upgraded peer to lead');
  return upgraded;
}
