/**
 * How the members of a cluster find each other when they come back at other addresses, as hosts of a cloud
 * do after a restart. The cluster state then has the old addresses, and without a leader it cannot change.
 *
 * A member without a leader asks the peers at the addresses of its configuration. It tells them where it
 * is itself, and they respond with their own address and those of all members that have asked. So one
 * address that leads to a member is enough for all.
 */
import { repeat, type Clock, type Timer } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { PeerAddress } from '../peer-network.ts';
import { isPresent, type Member } from '../state/records/member.ts';
import type { MemberCalls, ProcessAddress } from './member-calls.ts';

const SEARCH_EVERY_MS = 1000;
const ADDRESS_MAX_LENGTH = 512;
const LEADER_MAX_COUNT = 3;
/** In one search. Each question needs a connection of its own. */
const BEHIND_MAX_COUNT = 8;

export interface SearchOptions {
  readonly self: ProcessAddress;
  readonly calls: MemberCalls;
  /** `host:port` of the configured peers. */
  readonly addresses: readonly string[];
  /** Further `host:port` for the names among them. Never rejects. */
  readonly addressesBehind: (addresses: readonly string[]) => Promise<readonly string[]>;
  readonly book: AddressBook;
  readonly isMember: (id: PeerId) => boolean;
  /** Whether this peer knows a leader: it then learns new addresses from the cluster state. */
  readonly hasLeader: () => boolean;
  /** Called when the book has a new place. */
  readonly onFound: () => void;
  /** Called when the peer at that address belongs to the cluster, and takes this one for no member. */
  readonly onRefused: (address: string) => Promise<void>;
  readonly clock: Clock;
}

export class MemberSearch {
  readonly #options: SearchOptions;
  readonly #timer: Timer | undefined;

  constructor(options: SearchOptions) {
    this.#options = options;
    options.calls.places.handle((places) => {
      this.#note(places);
      return this.#places();
    });
    if (options.addresses.length === 0) return;
    this.#timer = repeat(options.clock, SEARCH_EVERY_MS, () => this.#search());
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #search(): Promise<void> {
    const { calls, addresses, addressesBehind, hasLeader, onRefused } = this.#options;
    if (hasLeader()) return;
    // Sorted, so that all members ask the same ones.
    const behind = (await addressesBehind(addresses)).toSorted();
    await Promise.all(
      [...addresses, ...behind.slice(0, BEHIND_MAX_COUNT)].map(async (address) => {
        try {
          this.#note(await calls.places.askAt(address, this.#places()));
        } catch (thrown) {
          // Else no member is there: the next search asks again.
          if (toRingloadError(thrown).code === 'forbidden') await onRefused(address);
        }
      }),
    );
  }

  #places(): ProcessAddress[] {
    const { self, book } = this.#options;
    const { id, address, generation } = self;
    return [{ id, address, generation }, ...book.places()];
  }

  #note(told: unknown): void {
    const { book, isMember, onFound } = this.#options;
    if (!Array.isArray(told)) return;
    const places = told.filter(
      (place): place is ProcessAddress => isPlace(place) && isMember(place.id),
    );
    if (places.filter((place) => book.note(place)).length > 0) onFound();
  }
}

function isPlace(told: unknown): told is ProcessAddress {
  const { id, address, generation } = (told ?? {}) as Partial<
    Record<keyof ProcessAddress, unknown>
  >;
  const isAddress = typeof address === 'string' && address.length <= ADDRESS_MAX_LENGTH;
  return typeof id === 'string' && isAddress && Number.isSafeInteger(generation);
}

/**
 * Where the other members are reached, also when the cluster state does not have their addresses.
 */
export class AddressBook {
  readonly #self: PeerId;
  #told: readonly PeerAddress[] = [];
  readonly #places = new Map<PeerId, ProcessAddress>();
  /** Leaders that other members have named to this peer while it heard none. */
  #leaders: readonly PeerAddress[] = [];
  /** Members that have asked this peer to be admitted since the state last changed them. */
  readonly #returning = new WeakSet<Member>();

  constructor(self: PeerId) {
    this.#self = self;
  }

  /** Takes the members that the cluster named when this peer joined. */
  tell(members: readonly PeerAddress[]): void {
    this.#told = members;
  }

  /** Empty unless this peer joined since it started. */
  get told(): readonly PeerAddress[] {
    return this.#told;
  }

  knows(id: PeerId): boolean {
    return this.#told.some((peer) => peer.id === id);
  }

  /** Takes a leader that the state of this peer lacks. */
  noteLeader(leader: PeerAddress): void {
    const others = this.#leaders.filter(({ id }) => id !== leader.id);
    this.#leaders = [...others, leader].slice(-LEADER_MAX_COUNT);
  }

  /** Those leaders, until the state has them. */
  leadersBeyond(members: ReadonlyMap<PeerId, unknown>): readonly PeerAddress[] {
    return (this.#leaders = this.#leaders.filter(({ id }) => !members.has(id)));
  }

  /** A dropped voter has forgotten its records, and asks to be admitted. That may need its own vote. */
  noteReturn(member: Member): void {
    this.#returning.add(member);
  }

  mayLink(member: Member): boolean {
    return isPresent(member) && (!member.isDropped || this.#returning.has(member));
  }

  /** Takes the place of another peer. Returns whether it was not known. */
  note(place: ProcessAddress): boolean {
    const known = this.#places.get(place.id);
    if (place.id === this.#self || (known && known.generation >= place.generation)) return false;
    this.#places.set(place.id, place);
    return true;
  }

  /** The places that other peers told. */
  places(): ProcessAddress[] {
    return [...this.#places.values()];
  }

  /** The member, at the address of a later start of it if one is known. */
  locate<Known extends ProcessAddress>(member: Known): Known {
    const place = this.#places.get(member.id);
    const hasMoved = place !== undefined && place.generation > member.generation;
    return hasMoved ? { ...member, address: place.address } : member;
  }

  /** The other members of the state, or while it has none, those that this peer was told. */
  peers(members: Iterable<ProcessAddress>): PeerAddress[] {
    const known = [...members].map((member): PeerAddress => {
      const { id, address } = this.locate(member);
      return { id, address };
    });
    const peers = known.length > 0 ? known : this.#told;
    return peers.filter(({ id }) => id !== this.#self);
  }
}
