/** Commands about members: admission, announcements, liveness, departure, and the ring's epoch. */
import { LABEL_FORM, LABEL_MAX_COUNT, LABEL_PATTERN } from '../../../base/model/copies.ts';
import { epoch, raftId, type PeerId } from '../../../base/ids.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import { WEIGHT_MAX, WEIGHT_MIN } from '../../../ring/hash-points.ts';
import type { CommandOf } from '../commands.ts';
import {
  announcedFormat,
  CLUSTER_FORMAT,
  TEAMS_FORMAT,
  COPIES_FORMAT,
  DECISIONS_FORMAT,
  FIRST_FORMAT,
  newerFormat,
  OWN_MODELS_FORMAT,
  readsFormat,
  startsOf,
} from '../cluster-format.ts';
import { withPublishersAsOwners } from '../snapshots/directory-owners.ts';
import { withEarlierRollbacks } from '../snapshots/rejected-files.ts';
import {
  hasSameLabels,
  isOnRing,
  isPresent,
  type Announcement,
  type Member,
  type MemberState,
} from '../records/member.ts';
import { withPlansAfter } from '../planned-restarts.ts';
import { withSparedPins } from '../spared-pins.ts';

/** Longest text in an announcement, in characters. */
const TEXT_MAX_LENGTH = 512;
/** One that was dropped before so many others counts as removed. */
const DROPPED_MAX_COUNT = 5000;

export function createCluster(state: ClusterState, command: CommandOf<'cluster.create'>): Applied {
  if (state.clusterId !== undefined) return done(state, { clusterId: state.clusterId });
  const founder = pickAnnouncement(state, command.founder);
  if (typeof founder === 'string') return refuse(state, 'invalid_argument', founder);
  const { clusterId, placement = 'ring', atMs } = command;
  return admit({ ...state, clusterId, placement }, founder, atMs);
}

export function place(state: ClusterState, { placement }: CommandOf<'cluster.place'>): Applied {
  const moved = (state.placement === 'zones') !== (placement === 'zones');
  const next = { ...state, placement, epoch: moved ? epoch(state.epoch + 1) : state.epoch };
  return done(next, { epoch: next.epoch });
}

/**
 * Whether a new cluster has to change to placement by zone now. It waits for two zones, and until every
 * member has a zone: the first peers that get one would be given a copy of almost everything.
 */
export function areZonesDue(state: ClusterState): boolean {
  if (state.placement !== 'new') return false;
  const zones = new Set([...state.members.values()].filter(isPresent).map(({ zone }) => zone));
  return zones.size > 1 && !zones.has('');
}

export function useFormat(state: ClusterState, command: CommandOf<'cluster.useFormat'>): Applied {
  const { format, starts } = command;
  if (state.format >= format) return done(state, null);
  // Why not `membersWithout`: what members announced may be missing in the state of some peers, and all
  // peers have to come to the same result. Start generations are the same in every state.
  if (JSON.stringify(starts) !== JSON.stringify(startsOf(state))) {
    return refuse(state, 'conflict', `use cluster format ${String(format)}: the members changed`);
  }
  // Why the peer stops here: it would ignore new fields, and its state would differ from the others.
  if (format > CLUSTER_FORMAT) throw newerFormat(format);
  const begins = (first: number): boolean => state.format < first && format >= first;
  const owned = begins(TEAMS_FORMAT) ? withSparedPins(withPublishersAsOwners(state)) : state;
  return done(
    { ...(begins(DECISIONS_FORMAT) ? withEarlierRollbacks(owned) : owned), format },
    null,
  );
}

export function admitJoiner(state: ClusterState, command: CommandOf<'member.admit'>): Applied {
  // Why: the first Raft number belongs to the founder; an earlier joiner would take it.
  if (state.clusterId === undefined) {
    return refuse(state, 'no_leader', 'the cluster is still being founded');
  }
  const member = pickAnnouncement(state, command.member);
  if (typeof member === 'string') return refuse(state, 'invalid_argument', member);
  return admit(state, member, command.atMs);
}

/** Gives a new peer its Raft number. A peer that is a member, or was dropped, gets its number again. */
function admit(state: ClusterState, announced: Announcement, atMs: number): Applied {
  const known = state.members.get(announced.id);
  if (known?.state === 'left') {
    return refuse(
      state,
      'peer_refused',
      `admit peer ${announced.id}: it has left the cluster for good`,
    );
  }
  if (!readsFormat(announced, state.format)) return refuseVersion(state, 'admit', announced);
  if (known) {
    const { isDropped, ...back } = known;
    return done(isDropped ? withMember(state, back) : state, { raftId: known.raftId });
  }
  const earlier = state.dropped.find(({ id }) => id === announced.id);
  const member: Member = {
    ...announced,
    raftId: earlier?.raftId ?? raftId(state.nextRaftId),
    state: 'joining',
    stateSinceMs: atMs,
  };
  const next = earlier
    ? { ...state, dropped: state.dropped.filter((each) => each !== earlier) }
    : { ...state, nextRaftId: state.nextRaftId + 1 };
  return done(withMember(next, member), { raftId: member.raftId });
}

export function announce(state: ClusterState, command: CommandOf<'member.announce'>): Applied {
  const announced = pickAnnouncement(state, command.member);
  if (typeof announced === 'string') return refuse(state, 'invalid_argument', announced);
  const known = state.members.get(announced.id);
  if (!known || known.state === 'left') {
    return refuse(state, 'peer_refused', `announce peer ${announced.id}: it is not a member`);
  }
  if (known.isDropped) {
    return refuse(state, 'conflict', `announce peer ${announced.id}: it is not taken back yet`);
  }
  if (announced.generation < known.generation) {
    return refuse(
      state,
      'peer_refused',
      `announce peer ${announced.id}: its start generation ${String(announced.generation)} is older than the known ${String(known.generation)}; its data directory may be a copy`,
    );
  }
  if (!readsFormat(announced, state.format)) return refuseVersion(state, 'announce', announced);
  const revived = known.state === 'draining' ? 'draining' : 'up';
  const isRestart = announced.generation > known.generation;
  const isSame = known.state === revived && !(isRestart && known.restart);
  const stateSinceMs = isSame ? known.stateSinceMs : command.atMs;
  // Why the fields of `known` are not copied: the peer may have gone back to a version without some.
  const member = { ...announced, raftId: known.raftId, state: revived, stateSinceMs } as const;
  const { restart } = known;
  const next = withMember(state, restart && !isRestart ? { ...member, restart } : member);
  return done(next, { epoch: next.epoch });
}

function refuseVersion(state: ClusterState, what: string, { id, ...peer }: Announcement): Applied {
  const format = String(announcedFormat(peer) ?? FIRST_FORMAT);
  const message = `${what} peer ${id}: its version of Ringload is too old; it reads cluster format ${format}, the cluster uses ${String(state.format)}; install the version that the other peers run`;
  return refuse(state, 'peer_refused', message);
}

/** Ignores a verdict about an earlier start of the peer: it says nothing about the current process. */
export function judge(state: ClusterState, command: CommandOf<'member.judge'>): Applied {
  const known = state.members.get(command.id);
  const judgeable =
    known && (known.state === 'up' || known.state === 'suspect' || known.state === 'down');
  if (!judgeable || known.generation !== command.generation)
    return done(state, { epoch: state.epoch });
  return changeState(state, command.id, command.verdict, command.atMs);
}

export function markSlow(state: ClusterState, command: CommandOf<'member.slow'>): Applied {
  const { id, generation, slow } = command;
  const known = state.members.get(id);
  if (known?.generation !== generation) return done(state, null);
  const { slow: _, ...member } = known;
  return done(withMember(state, slow ? { ...member, slow } : member), null);
}

/** Neither state has a place on the ring, so the epoch stays. */
export function dropMember(state: ClusterState, command: CommandOf<'member.drop'>): Applied {
  const { id, keepsVote } = command;
  const known = state.members.get(id);
  if (known?.state !== 'down' && known?.state !== 'joining') return done(state, null);
  if (keepsVote) return done(withMember(state, { ...known, isDropped: true }), null);
  const members = new Map(state.members);
  members.delete(id);
  const dropped = [...state.dropped, { id, raftId: known.raftId }].slice(-DROPPED_MAX_COUNT);
  return done({ ...state, members, dropped }, null);
}

export function pruneMembers(state: ClusterState, { ids }: CommandOf<'member.prune'>): Applied {
  const members = new Map(state.members);
  for (const id of ids) if (members.get(id)?.state === 'left') members.delete(id);
  return done(members.size === state.members.size ? state : { ...state, members }, null);
}

export function changeState(
  state: ClusterState,
  id: PeerId,
  to: MemberState,
  atMs: number,
): Applied {
  const known = state.members.get(id);
  if (!known) return refuse(state, 'not_found', `no member has the id ${id}`);
  const isBarred = known.isDropped === true && (to === 'up' || to === 'suspect');
  if (known.state === to || known.state === 'left' || isBarred)
    return done(state, { epoch: state.epoch });
  const next = withMember(state, { ...known, state: to, stateSinceMs: atMs });
  return done(next, { epoch: next.epoch });
}

/**
 * Stores the member. The epoch grows if, and only if, the set of owners, a weight, a label, or a zone that
 * placement depends on changes.
 */
function withMember(state: ClusterState, member: Member): ClusterState {
  const before = state.members.get(member.id);
  const wasOwner = before !== undefined && isOnRing(before);
  const isOwner = isOnRing(member);
  const isRezoned = state.placement === 'zones' && before?.zone !== member.zone;
  const isSame = before?.weight === member.weight && hasSameLabels(before, member);
  const moved = wasOwner !== isOwner || (isOwner && (!isSame || isRezoned));
  const members = new Map(state.members);
  members.set(member.id, member);
  const next = { ...state, members, epoch: moved ? epoch(state.epoch + 1) : state.epoch };
  return withPlansAfter(next, before, member);
}

/**
 * The known fields of a valid announcement, or why it is invalid. Why this is checked: the announcement
 * comes from another process, and a ring with a bad weight would stop every peer.
 */
function pickAnnouncement(state: ClusterState, announced: Announcement): Announcement | string {
  const { id, address, dataEndpoint, weight, zone, capacityBytes, generation, reads } = announced;
  for (const [name, text] of Object.entries({ id, address, dataEndpoint, zone })) {
    if (typeof text !== 'string' || text.length > TEXT_MAX_LENGTH) {
      return `the ${name} of a peer has to be a text of at most ${String(TEXT_MAX_LENGTH)} characters`;
    }
  }
  if (id.length === 0) return 'a peer needs an id';
  if (!(typeof weight === 'number' && weight >= WEIGHT_MIN && weight <= WEIGHT_MAX)) {
    return `weight ${String(weight)} of peer ${id} is not within ${String(WEIGHT_MIN)} and ${String(WEIGHT_MAX)}`;
  }
  for (const [name, count] of Object.entries({ capacityBytes, generation })) {
    if (!Number.isSafeInteger(count) || count < 0) {
      return `${name} ${String(count)} of peer ${id} is not a count`;
    }
  }
  // Versions without labels leave them out of their state, and all states have to be equal.
  const labels: unknown = state.format >= COPIES_FORMAT ? announced.labels : undefined;
  if (labels !== undefined && !areLabels(labels)) {
    return `peer ${id} may have up to ${String(LABEL_MAX_COUNT)} labels, each ${LABEL_FORM}`;
  }
  const repositories: unknown =
    state.format >= OWN_MODELS_FORMAT ? announced.repositories : undefined;
  if (repositories !== undefined && typeof repositories !== 'string') {
    return `the directory of the own models of peer ${id} has to be a text`;
  }
  const basic = { id, address, dataEndpoint, weight, zone, capacityBytes, generation };
  const known = { ...basic, ...(labels && { labels }), ...(repositories && { repositories }) };
  if (reads === undefined) return known;
  if (!Number.isSafeInteger(reads.format) || reads.format < FIRST_FORMAT) {
    return `peer ${id} announces the cluster format ${String(reads.format)}, which is not a format`;
  }
  return { ...known, reads: { format: reads.format, generation } };
}

function areLabels(value: unknown): value is readonly string[] {
  const isLabel = (label: unknown): boolean =>
    typeof label === 'string' && LABEL_PATTERN.test(label);
  return Array.isArray(value) && value.length <= LABEL_MAX_COUNT && value.every(isLabel);
}
