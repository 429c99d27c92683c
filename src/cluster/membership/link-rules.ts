/** Which peers may connect, how many links a peer keeps, and in which form it reaches their data ports. */
import type { ClusterId, PeerId } from '../../base/ids.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { ReplicatedState } from './consensus/replicated-state.ts';
import { GUEST_JOIN } from './guests/guest-calls.ts';
import { OPEN_CALLS } from './member-calls.ts';
import type { AddressBook } from './member-search.ts';
import type { Identity } from './membership.ts';

interface Tls {
  readonly certFile: string;
  readonly required: boolean;
}

/** Rules that decide which peers may connect. */
export interface LinkRules {
  readonly clusterId: () => ClusterId | undefined;
  readonly isMember: (id: PeerId) => boolean;
  readonly joinRequestTypes: readonly string[];
}

/** For a member. */
export function linkRulesOf(
  local: { readonly identity: Identity; readonly cluster: { readonly id: ClusterId | undefined } },
  state: ReplicatedState,
  book: AddressBook,
): LinkRules {
  return {
    clusterId: () => local.cluster.id,
    isMember: (id) => {
      const member = state.current.members.get(id);
      if (member) return book.mayLink(member);
      if (book.leadersBeyond(state.current.members).some((each) => each.id === id)) return true;
      // The list of the join counts only until the state has this peer: it may name pruned members.
      if (state.current.members.has(local.identity.peerId)) return false;
      // Why every peer of the cluster is accepted: a peer that stopped before it knew any member
      // has no list to check.
      const isBlank = state.current.members.size === 0 && local.identity.membership !== undefined;
      return isBlank || book.knows(id);
    },
    joinRequestTypes: [...OPEN_CALLS, GUEST_JOIN],
  };
}

export function linkLimitsOf<Limits extends { readonly meshMaxPeers: number }>(
  liveness: Limits,
  tls: Tls,
): Limits {
  // While TLS is optional, only a link shows whether the data port of a peer takes it.
  return tls.certFile !== '' && !tls.required ? { ...liveness, meshMaxPeers: Infinity } : liveness;
}

export function endpointsOf(
  {
    self,
    state,
    network,
  }: { readonly self: PeerId; readonly state: ReplicatedState; readonly network: PeerNetwork },
  tls: Tls,
): (peer: PeerId) => string | undefined {
  return (peer) => {
    const endpoint = state.current.members.get(peer)?.dataEndpoint;
    // A peer has no link to itself, but reads from its own data endpoint to hash a file.
    const usesTls = peer === self ? tls.certFile !== '' : network.linkTo(peer)?.usesTls === true;
    return usesTls ? endpoint?.replace(/^http:/, 'https:') : endpoint;
  };
}
