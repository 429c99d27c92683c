/**
 * What this peer sees of the others by its own links. No peer judges which members are alive while there is no
 * quorum: the states of the members are then those of the last moment with one.
 */
import type { PeerId, RaftId } from '../base/ids.ts';
import { isPresent, type Member } from '../cluster/member.ts';

export interface Sight {
  readonly self: PeerId;
  readonly members: readonly Member[];
  readonly voters: readonly RaftId[];
  readonly isLinked: (peer: PeerId) => boolean;
}

/** The members with a vote, and how many of them this peer reaches, itself included. */
export function votersSeen({ self, members, voters, isLinked }: Sight): {
  readonly count: number;
  readonly reachableCount: number;
} {
  const present = members.filter((member) => isPresent(member) && voters.includes(member.raftId));
  const reachable = present.filter(({ id }) => id === self || isLinked(id));
  return { count: present.length, reachableCount: reachable.length };
}

/** The members with their states. Without a quorum those that this peer does not reach are down. */
export function membersSeen(sight: Sight): readonly Pick<Member, 'id' | 'state'>[] {
  const { self, members, isLinked } = sight;
  const { count, reachableCount } = votersSeen(sight);
  if (2 * reachableCount > count) return members;
  return members.map(({ id, state }) => {
    const isLost = state !== 'left' && id !== self && !isLinked(id);
    return { id, state: isLost ? 'down' : state };
  });
}
