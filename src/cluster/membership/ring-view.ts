/** The current ring and which of its members can be reached, as schedulers, readers and repair need it. */
import { isSelected, ownersOfCopies } from '../../base/model/copies.ts';
import type { Clock } from '../../base/clock.ts';
import type { RingOwners } from '../../base/model/stand-ins.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import { groupBy } from '../../base/collections/group-by.ts';
import type { PeerId } from '../../base/ids.ts';
import { isOnRing, isPresent, isSlow, presentIds } from '../state/records/member.ts';
import { whoMissedReload, type LoadMark } from '../state/records/load-marks.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import { hasSeveralOwners, holdersNameOf } from '../state/sole-records.ts';
import type { PeerNetwork } from '../peer-network.ts';
import {
  crossesZones,
  type FileSegment,
  type Owners,
  type PlacementKind,
  type SelectedPeer,
  type Placement,
  type ReadPlacement,
} from '../../base/model/placement.ts';
import type { RepairPlacement } from '../../base/model/repair-placement.ts';
import { placementKey } from '../../ring/hash-points.ts';
import { Ring, type PlainRing } from '../../ring/ring.ts';

/** Which peers can be reached, according to the links. */
export interface LinkView {
  isReachable(peer: PeerId): boolean;
  /** The peer was heard a moment ago, or is up and needs no link. */
  wasHeardLately(peer: PeerId): boolean;
}

/** What a serving thread is told: see `thread-ring.ts`. Plain values. */
export interface RingNews {
  readonly self: PeerId;
  readonly ring: PlainRing;
  readonly members: Members;
  /** The data endpoints of the other members that can be reached. */
  readonly endpoints: ReadonlyMap<PeerId, string>;
  readonly reloadMarks: readonly LoadMark[];
}

type RingState = Pick<ClusterState, 'epoch' | 'members' | 'placement'>;

const EPOCH_MAX_COUNT = 32;

export class RingView {
  readonly #self: PeerId;
  readonly #state: () => ClusterState;
  readonly #links: LinkView;
  readonly #guestZone: string | undefined;
  readonly #epochs = new BoundedMap<number, RingState>(EPOCH_MAX_COUNT);
  #ring: Ring | undefined;
  #formerRing: Ring | undefined;
  /** The members from which the two rings were built. */
  #ringMembers: Members = new Map();
  #formerMembers: Members = new Map();
  /** Asked for with every file that is read or stored. */
  #forReads: { readonly state: ClusterState; readonly placement: ReadPlacement } | undefined;
  #far: { readonly members: Members; readonly endpoints: ReadonlySet<string> } | undefined;

  /** @param guestZone the zone of this peer, if it is a guest */
  constructor(self: PeerId, state: () => ClusterState, links: LinkView, guestZone?: string) {
    this.#guestZone = guestZone;
    this.#self = self;
    this.#state = state;
    this.#links = links;
  }

  /** The ring of the current epoch. It is built again only when the epoch has changed. */
  ring(): Ring {
    const { epoch, members, placement } = this.#state();
    if (this.#ring?.epoch !== epoch) {
      this.#formerRing = this.#ring;
      [this.#formerMembers, this.#ringMembers] = [this.#ringMembers, members];
      this.#ring = ringOf({ epoch, members, placement }, this.#ring);
    }
    return this.#ring;
  }

  /** Must be called after every change of the replicated state, for {@link ownersAt}. */
  follow(): void {
    const { epoch, members, placement } = this.#state();
    if (!this.#epochs.has(epoch)) this.#epochs.set(epoch, { epoch, members, placement });
  }

  /** Undefined if this process has not seen that epoch, or has forgotten it. */
  ownersAt(epoch: number): RingOwners | undefined {
    const state = this.#epochs.get(epoch);
    if (!state) return undefined;
    const current = this.ring();
    const ring = current.epoch === epoch ? current : ringOf(state, current);
    return {
      ownersOf: (segment, count) => ring.ownersOf(placementKey(segment), count),
      selected: selectionAmong(state.members),
    };
  }

  /** False for a suspect member as soon as this peer hears from it again. */
  wasHeardLately(peer: PeerId): boolean {
    return peer === this.#self || this.#links.wasHeardLately(peer);
  }

  isSlow(peer: PeerId): boolean {
    return peer !== this.#self && isSlow(this.#state().members.get(peer));
  }

  /** A snapshot of ring and reachability for the scheduler; it does not change later. */
  placement(isInOrder: boolean): Placement {
    const ring = this.ring();
    const { members } = this.#state();
    const owners = [...members.values()].filter(isOnRing);
    const ids = new Set(owners.map(({ id }) => id));
    const peers = [...ids, ...this.#draining()];
    const reachable = new Set(peers.filter((id) => this.wasHeardLately(id)));
    const slow = owners.filter(({ id }) => reachable.has(id) && this.isSlow(id));
    return {
      epoch: ring.epoch,
      isInOrder,
      ...(slow.length > 0 && { slow: new Map(slow.map((each) => [each.id, each.capacityBytes])) }),
      peers,
      memberCount: owners.length,
      reachableCount: [...ids].filter((id) => reachable.has(id)).length,
      capacityBytes: owners.reduce((sum, { capacityBytes }) => sum + capacityBytes, 0),
      ownersOf: (segment, count) => ring.ownersOf(placementKey(segment), count),
      selected: selectionAmong(members),
      forGuests: this.#state().guests?.selectors,
      clockwiseOf: clockwiseIn(ring),
      zoneOf: (peer) => members.get(peer)?.zone ?? '',
      isOnRing: (peer) => ids.has(peer),
      isReachable: (peer) => reachable.has(peer),
    };
  }

  repairPlacement(): RepairPlacement {
    const ring = this.ring();
    const former = this.#formerRing;
    const before = former && {
      ownersOf: (segment: FileSegment, count: number) =>
        former.ownersOf(placementKey(segment), count),
      selected: selectionAmong(this.#formerMembers),
    };
    const draining = this.#draining();
    const isReachable = (peer: PeerId): boolean =>
      peer === this.#self || this.#links.isReachable(peer);
    const isExpected = (peer: PeerId): boolean => isReachable(peer) || ring.has(peer);
    return {
      epoch: ring.epoch,
      members: this.#present(),
      ownersOf: (segment, count) => ring.ownersOf(placementKey(segment), count),
      selected: selectionAmong(this.#state().members),
      ownersBefore: (segment, copies) => before && ownersOfCopies(before, segment, copies),
      zoneOf: (peer) => this.#state().members.get(peer)?.zone ?? '',
      formerOwnersOf: (segment, count) => [
        ...(before?.ownersOf(segment, count) ?? []).filter(isExpected),
        ...draining,
      ],
      isReachable,
      // A drain ends only when all records are at their owners.
      isSlow: (peer) => draining.length === 0 && this.isSlow(peer),
    };
  }

  /** As if the cluster had just changed to that placement. */
  repairPlacementUnder(placement: PlacementKind): RepairPlacement {
    const now = this.repairPlacement();
    const ring = this.ring();
    // Under placement by ring a change of zone makes no new ring, so its zones may be outdated.
    const members = ring.members.map((each) => ({ ...each, zone: now.zoneOf?.(each.id) ?? '' }));
    const next = Ring.from({ epoch: ring.epoch, members, byZone: placement === 'zones' }, ring);
    return {
      ...now,
      ownersOf: (segment, count) => next.ownersOf(placementKey(segment), count),
      ownersBefore: (segment, copies) => ownersOfCopies(now, segment, copies),
    };
  }

  /** Other members that are draining and can be reached. */
  drainingPeers(): PeerId[] {
    return this.#draining().filter((peer) => peer !== this.#self && this.#links.isReachable(peer));
  }

  #present(): PeerId[] {
    return presentIds(this.#state().members);
  }

  #draining(): PeerId[] {
    const members = [...this.#state().members.values()];
    return members.filter(({ state }) => state === 'draining').map(({ id }) => id);
  }

  /** @param endpointOf the data endpoint of a peer */
  news(endpointOf: (peer: PeerId) => string | undefined): RingNews {
    const { epoch, members: owners, table } = this.ring();
    const endpoints = new Map<PeerId, string>();
    for (const peer of this.#present()) {
      const endpoint = peer !== this.#self && this.#links.isReachable(peer) && endpointOf(peer);
      if (endpoint) endpoints.set(peer, endpoint);
    }
    const { members } = this.#state();
    const ring = { epoch, members: owners, table };
    return { self: this.#self, ring, members, endpoints, reloadMarks: this.#reloadMarks() };
  }

  #reloadMarks(): LoadMark[] {
    return this.#state().loadMarks.filter(({ reload }) => reload !== undefined);
  }

  /** Whether the peer is in another zone than this one. */
  isFar(peer: PeerId): boolean {
    const { members } = this.#state();
    return crossesZones(this.#guestZone ?? members.get(this.#self)?.zone, members.get(peer)?.zone);
  }

  /** As {@link isFar}, for a data endpoint with `http:` or `https:`. */
  isFarEndpoint(endpoint: string): boolean {
    const { members } = this.#state();
    if (this.#far?.members !== members) {
      const far = [...members.values()].filter((each) => isPresent(each) && this.isFar(each.id));
      this.#far = { members, endpoints: new Set(far.map(({ dataEndpoint }) => dataEndpoint)) };
    }
    return this.#far.endpoints.has(endpoint.replace(/^https:/, 'http:'));
  }

  readPlacement(): ReadPlacement {
    const state = this.#state();
    if (this.#forReads?.state !== state) this.#forReads = { state, placement: this.#newForReads() };
    return this.#forReads.placement;
  }

  #newForReads(): ReadPlacement {
    const isReachable = (peer: PeerId): boolean => this.#links.isReachable(peer);
    const placement = readPlacementOf(
      this.#self,
      this.ring(),
      () => this.#state().members,
      isReachable,
      this.#reloadMarks(),
    );
    const state = this.#state();
    const isAway = (peer: PeerId): boolean =>
      this.ring().has(peer) && (this.isSlow(peer) || !placement.isReachable(peer));
    let holders: string | undefined;
    return {
      ...placement,
      // The repair of a member proves only one further copy of each of its records.
      isDispensable: (peer, path, among) =>
        this.isSlow(peer) &&
        state.members.get(peer)?.slow?.repairedFor === (holders ??= holdersNameOf(state)) &&
        among.every((other) => other === peer || !isAway(other)) &&
        hasSeveralOwners(state, path),
    };
  }
}

/** @param isReachable is asked about other peers */
export function readPlacementOf(
  self: PeerId,
  ring: Ring,
  members: () => Members,
  isReachable: (peer: PeerId) => boolean,
  reloadMarks: readonly LoadMark[],
): ReadPlacement {
  return {
    self,
    labelGroups: () => labelGroupsOf(members()),
    selected: selectionAmong(members()),
    clockwiseOf: clockwiseIn(ring),
    members: presentIds(members()),
    ownersOf: (segment, count) => ring.ownersOf(placementKey(segment), count),
    isReachable: (peer) => peer === self || isReachable(peer),
    isSlow: (peer) => peer !== self && isSlow(members().get(peer)),
    missedReloadOf:
      reloadMarks.length > 0 ? (path) => whoMissedReload(reloadMarks, path) : undefined,
  };
}

type Members = ClusterState['members'];

/** @param like another ring, whose points are used again */
function ringOf({ epoch, members, placement }: RingState, like: Ring | undefined): Ring {
  const owners = [...members.values()]
    .filter(isOnRing)
    .map(({ id, weight, zone }) => ({ id, weight, zone }));
  return Ring.from({ epoch, byZone: placement === 'zones', members: owners }, like);
}

function labelGroupsOf(members: Members): PeerId[][] {
  const groups = groupBy([...members.values()].filter(isOnRing), ({ labels = [] }) =>
    labels.length > 0 ? [labels.join(',')] : [],
  );
  return [...groups.values()].map((group) => group.map(({ id }) => id));
}

/** By the members of a state, and by selectors: owners are asked for with every segment. */
const selections = new WeakMap<Members, Map<string, readonly SelectedPeer[]>>();

function selectionAmong(members: Members): NonNullable<Owners['selected']> {
  const known = selections.getOrInsertComputed(
    members,
    () => new Map<string, readonly SelectedPeer[]>(),
  );
  return (on) => {
    const name = on.join(' ');
    const peers =
      known.get(name) ??
      [...members.values()]
        .filter((member) => isOnRing(member) && isSelected(member.labels, on))
        .sort((a, b) => (a.id < b.id ? -1 : 1));
    known.set(name, peers);
    return peers;
  };
}

function clockwiseIn(ring: Ring): Owners['clockwiseOf'] {
  return ring.table.zones && ((segment, count) => ring.clockwiseOf(placementKey(segment), count));
}

/** @param stoppingSinceMs a peer that stops takes no tasks, so loads count it as silent from its notice on */
export function linkView(
  network: Pick<PeerNetwork, 'linkTo'>,
  { suspectAfterMs }: { readonly suspectAfterMs: number },
  clock: Clock,
  stoppingSinceMs: (peer: PeerId) => number | undefined = () => undefined,
): LinkView {
  return {
    isReachable: (peer) => network.linkTo(peer)?.reachable === true,
    wasHeardLately: (peer) => {
      if (clock.nowMs() - (stoppingSinceMs(peer) ?? Infinity) >= suspectAfterMs) return false;
      const link = network.linkTo(peer);
      if (link?.reachable === true && !link.connected) return true;
      if (link?.lastHeardMs === undefined) return false;
      // Without a link there is no grace: a stall of this process must not bring a dead peer back.
      const graceMs = link.connected ? (link.graceMs ?? 0) : 0;
      return clock.nowMs() - link.lastHeardMs < suspectAfterMs + graceMs;
    },
  };
}
