/** A member: a peer that the cluster has admitted, as the cluster state holds it. */
import { type PeerId, type RaftId, isGuestId } from '../../../base/ids.ts';

/**
 * `joining`: admitted, and has not announced itself yet. A `suspect` member keeps its place on the
 * ring, a `down` one does not. A `draining` member hands its data over before it leaves. A member that
 * has `left` cannot come back under the same id.
 */
export type MemberState = 'joining' | 'up' | 'suspect' | 'down' | 'draining' | 'left';

/** What a peer announces about itself. */
export interface Announcement {
  readonly id: PeerId;
  /** `host:port` of the REST port, which also accepts links of other peers. */
  readonly address: string;
  /** `http://host:port` of the data endpoint; empty before the first announcement. */
  readonly dataEndpoint: string;
  /** Share of the ring, relative to the weights of the other members; above 0. */
  readonly weight: number;
  readonly zone: string;
  /** `LABEL=VALUE`, sorted. Absent: none. The state holds them from cluster format 5 on. */
  readonly labels?: readonly string[];
  /** The directory of its own models, as `hf.repositories` has it. The state holds it from cluster format 13 on. */
  readonly repositories?: string;
  /** Bytes that the peer's cache can hold. */
  readonly capacityBytes: number;
  /** Start generation of the last process of this peer that announced itself. */
  readonly generation: number;
  /** Absent: the peer reads the first format only. */
  readonly reads?: ReadableFormat;
}

export interface Member extends Announcement {
  readonly raftId: RaftId;
  readonly state: MemberState;
  /** Wall-clock milliseconds of the last change of `state`: for display only. */
  readonly stateSinceMs: number;
  /**
   * It was dropped while it had a vote, and is listed for that vote only. No free waits for it, so it gets no
   * link and no place on the ring before it has asked to be admitted again. From cluster format 7 on.
   */
  readonly isDropped?: true;
  /** It hardly gets the CPU: see `membership/slow-judge.ts`. From cluster format 8 on. */
  readonly slow?: Slowness;
  /** See `planned-restarts.ts`. From cluster format 13 on. */
  readonly restart?: PlannedRestart;
}

export interface PlannedRestart {
  readonly withinMs: number;
  readonly untilMs: number;
}

export interface Slowness {
  /** The `holdersNameOf` the last state under which the member's repair had ended. */
  readonly repairedFor?: string;
}

/** The newest cluster format that one process of a peer reads; see `cluster-format.ts`. */
export interface ReadableFormat {
  readonly format: number;
  /** Start generation of that process. */
  readonly generation: number;
}

/** Whether the member owns keys of the ring. */
export function isOnRing(member: Member): boolean {
  return member.state === 'up' || member.state === 'suspect';
}

/** Whether the member is silent, and another one runs at its address: its host has lost its data. */
export function isReplaced(
  { address, state }: Pick<Member, 'address' | 'state'>,
  members: readonly Pick<Member, 'address' | 'state'>[],
): boolean {
  if (state !== 'suspect' && state !== 'down') return false;
  return members.some((other) => other.address === address && other.state === 'up');
}

export function hasSameLabels(a: Announcement, b: Announcement): boolean {
  return a.labels?.join(',') === b.labels?.join(',');
}

/**
 * The directories of own models: this peer's, and then those of the members. So a peer without the setting does not
 * take an own name to the hub.
 * @param own empty: it has none
 */
export function repositoryPrefixesOf(members: ReadonlyMap<PeerId, Member>, own: string): string[] {
  const announced = [...members.values()].filter(isPresent).flatMap((it) => it.repositories ?? []);
  return [...new Set([own, ...announced.sort()])].filter((prefix) => prefix !== '');
}

/** Whether the member belongs to the cluster, alive or not. */
export function isPresent(member: Member): boolean {
  return member.state !== 'left';
}

export function isSlow(member: Member | undefined): boolean {
  return member?.slow !== undefined && isOnRing(member);
}

export function isSuspected({ state }: Member): boolean {
  return state === 'suspect' || state === 'down';
}

/** The ids of the members that have not left. */
export function presentIds(members: ReadonlyMap<PeerId, Member>): PeerId[] {
  return [...members.values()].filter(isPresent).map(({ id }) => id);
}

/** Whether the state is newer than this start of the peer, and no replay of its log. A guest has no log. */
export function knowsStart(
  { members }: { readonly members: ReadonlyMap<PeerId, Pick<Member, 'generation'>> },
  self: PeerId,
  generation: number,
): boolean {
  return isGuestId(self) || members.get(self)?.generation === generation;
}

/** One that drains has no place on the ring, and still has its records. */
export function hasCatalogue(member: Member | undefined): boolean {
  return member !== undefined && (isOnRing(member) || member.state === 'draining');
}
