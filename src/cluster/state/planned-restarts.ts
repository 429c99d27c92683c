/**
 * An operator has said that members will restart, one at a time, and be back soon. While one of them is silent it
 * keeps its place on the ring, and nothing is copied for it.
 *
 * A member's plan ends with its return, which gives the others their whole time again. All plans end when a member
 * is silent that has none, or a second one is. The leader ends them when their time is over.
 */
import type { PeerId } from '../../base/ids.ts';
import { done, refuse, type Applied, type ClusterState } from './cluster-state.ts';
import type { CommandOf } from './commands.ts';
import { rootsOf, type JobRecord } from './records/job-record.ts';
import { recordsAround } from './records/loaded-paths.ts';
import { isOnRing, type Member, type PlannedRestart } from './records/member.ts';

export const RESTART_MAX_MS = 4 * 3_600_000;

type Members = Pick<ClusterState, 'members'>;

/** Replaces the plans of these members. */
export function planRestarts(state: ClusterState, command: CommandOf<'member.plan'>): Applied {
  const { ids, withinMs, atMs } = command;
  const plan = withinMs > 0 ? { withinMs, untilMs: atMs + withinMs } : undefined;
  const isMeant = ({ id }: Member): boolean => ids.includes(id);
  const obstacle = plan && whyNoPlan(state, ids);
  if (obstacle !== undefined) return refuse(state, 'conflict', obstacle);
  return done(
    withPlans(state, (member) => (isMeant(member) ? plan : member.restart)),
    null,
  );
}

export function whyNoPlan({ members }: Members, ids: readonly PeerId[]): string | undefined {
  const all = [...members.values()];
  const off = all.find((member) => ids.includes(member.id) && !isOnRing(member));
  if (off) return `plan a restart: ${off.address} is ${off.state}`;
  const silent = all.find(({ id, state }) => state === 'suspect' && ids.some((it) => it !== id));
  return silent && `plan a restart: ${silent.address} does not respond, and has to be back first`;
}

/** Follows each change of a member. @param before the member as it was */
export function withPlansAfter(
  state: ClusterState,
  before: Member | undefined,
  member: Member,
): ClusterState {
  const all = [...state.members.values()];
  if (!before?.restart && !all.some(({ restart }) => restart)) return state;
  if (before?.restart && member.generation > before.generation) {
    const renewed = (withinMs: number) => ({ withinMs, untilMs: member.stateSinceMs + withinMs });
    return withPlans(state, ({ restart }) => restart && renewed(restart.withinMs));
  }
  const silent = all.filter((each) => each.state === 'suspect');
  const hasLeftRing = before !== undefined && isOnRing(before) && !isOnRing(member);
  const isOver = hasLeftRing || silent.length > 1 || silent.some(({ restart }) => !restart);
  return isOver ? withPlans(state, () => undefined) : state;
}

/** The member that is away by its plan. */
export function restartingMember({ members }: Members): Member | undefined {
  return members.values().find(({ state, restart }) => state === 'suspect' && restart);
}

/** The member for whose return the job waits, because it would copy that one's share of a loaded path to others. */
export function memberAwaitedBy(state: ClusterState, { spec }: JobRecord): Member | undefined {
  const member = spec.replicaCount > 1 ? restartingMember(state) : undefined;
  const isLoaded = (root: string): boolean =>
    recordsAround(state, root).length + state.snapshots.touching(root).length > 0;
  return member && rootsOf(spec).some(isLoaded) ? member : undefined;
}

function withPlans(
  state: ClusterState,
  planOf: (member: Member) => PlannedRestart | undefined,
): ClusterState {
  const members = new Map(state.members);
  for (const member of state.members.values()) {
    const [{ restart: _, ...rest }, restart] = [member, planOf(member)];
    if (restart !== member.restart) members.set(member.id, restart ? { ...rest, restart } : rest);
  }
  return { ...state, members };
}
