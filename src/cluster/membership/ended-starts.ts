/** Whether a process of another peer has ended, as far as this peer can tell. */
import { type PeerId, isGuestId } from '../../base/ids.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { ReplicatedState } from './consensus/replicated-state.ts';

/** A guest is known only by its link. */
export function hasEnded(
  {
    state,
    network,
  }: {
    readonly state: Pick<ReplicatedState, 'current'>;
    readonly network: Pick<PeerNetwork, 'linkTo'>;
  },
  { id, generation }: { readonly id: PeerId; readonly generation: number },
): boolean {
  if (isGuestId(id)) return network.linkTo(id)?.connected !== true;
  const member = state.current.members.get(id);
  return !!member && (['down', 'left'].includes(member.state) || member.generation > generation);
}
