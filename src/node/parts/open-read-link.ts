/** Opens the way to the records and segments of other members, with one judge of which of them hang. */
import { ReadLink } from '../../read/engine/sources/read-link.ts';
import type { Closer } from '../closer.ts';
import type { ClusterParts } from '../../peers/cluster-parts.ts';
import type { LocalParts } from './local-parts.ts';

export function openReadLink(local: LocalParts, cluster: ClusterParts, closer: Closer): ReadLink {
  const { state, calls, endpointOf } = cluster;
  // A guest has no link to probe. `guests/copy-progress.ts` watches its bytes.
  closer.own('watch of hung members', local.hungPeers).probe = async (endpoint) => {
    const member = [...state.current.members.values()].find(
      (it) => it.state !== 'down' && it.state !== 'left' && endpointOf(it.id) === endpoint,
    );
    if (member) await calls.holds.ask(member.id, []);
  };
  return new ReadLink({ ...local, ...cluster });
}
