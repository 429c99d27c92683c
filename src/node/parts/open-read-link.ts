/** Opens the way to the records and segments of other members, with one judge of which of them hang. */
import { HungPeers } from '../../base/calls/hung-peers.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { ReadLink } from '../../read/engine/sources/read-link.ts';
import type { Closer } from '../closer.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import type { LocalParts } from './local-parts.ts';

export function openReadLink(local: LocalParts, cluster: ClusterParts, closer: Closer): ReadLink {
  const { state, calls } = cluster;
  const isSource = (peer: PeerId): boolean =>
    !['down', 'left'].includes(state.current.members.get(peer)?.state ?? 'left');
  const hung = new HungPeers<PeerId>({
    clock: local.clock,
    patienceMs: local.timers.sourceMinMs,
    probe: async (peer) => isSource(peer) && calls.holds.ask(peer, []),
  });
  closer.own('watch of hung members', hung);
  let known: ClusterState['members'] | undefined;
  let byEndpoint = new Map<string, PeerId>();
  const memberAt = (endpoint: string): PeerId | undefined => {
    const { members } = state.current;
    if (members !== known) {
      known = members;
      byEndpoint = new Map(
        [...members.values()]
          .filter(({ id }) => isSource(id))
          .map((it) => [it.dataEndpoint, it.id]),
      );
    }
    return byEndpoint.get(endpoint.replace(/^https:/, 'http:'));
  };
  local.loader.members = { hung, memberAt };
  return new ReadLink({ ...local, ...cluster, hung });
}
