/** How a member stands, seen from the peer that answers. */
import type { ClusterView, MemberView } from '../../src/contract/values.ts';

export type Standing = MemberView['state'] | 'unreachable';

/** A peer remembers a leader that has died until it hears of another one. */
export function isLeading(member: MemberView, view: ClusterView): boolean {
  const isThere = member.reachable !== false && ['up', 'draining'].includes(member.state);
  return member.role === 'leader' && !view.stale && isThere;
}
