/** Starts what brings members back together: after a move to other addresses, and after a lost disk. */
import type { Clock } from '../../base/clock.ts';
import type { ClusterId, PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { isPresent, type Announcement } from '../../cluster/member.ts';
import type { AddressBook } from '../../member/address-book.ts';
import { HomeCalls } from '../../member/entering/home-calls.ts';
import { Replacement } from '../../member/entering/replacement.ts';
import { MemberSearch } from '../../member/member-search.ts';
import type { PeerCalls } from '../../member/peer-calls.ts';
import type { ReplicatedState } from '../../member/replicated-state.ts';
import type { PeerAddress, PeerNetwork } from '../../peer/peer-network.ts';
import type { Closer } from '../closer.ts';

export interface KeepTogetherOptions {
  readonly clusterId: ClusterId;
  readonly announcement: Announcement;
  readonly joinAddresses: readonly string[];
  readonly network: PeerNetwork;
  readonly calls: PeerCalls;
  readonly state: ReplicatedState;
  readonly leader: () => PeerId | undefined;
  /** The other members, as this peer knows them. */
  readonly others: () => readonly PeerAddress[];
  readonly book: AddressBook;
  /** Called when a member was found at another address. */
  readonly onMoved: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly closer: Closer;
}

export function keepTogether(options: KeepTogetherOptions): void {
  const { announcement, network, calls, leader, others, book, clock, logger, closer } = options;
  const state = () => options.state.current;
  const search = new MemberSearch({
    self: announcement,
    addresses: options.joinAddresses,
    calls,
    book,
    clock,
    isMember: (id) => {
      const member = state().members.get(id);
      return member !== undefined && isPresent(member);
    },
    hasLeader: () => leader() !== undefined,
    onFound: options.onMoved,
  });
  closer.add('search for members', () => search.close());
  const homeCalls = new HomeCalls({
    clusterId: options.clusterId,
    address: announcement.address,
    network,
    calls,
    others,
    clock,
  });
  closer.add('calls to lost peers', () => homeCalls.close());
  const replacement = new Replacement({
    self: announcement,
    members: book.told,
    state,
    calls,
    leader,
    clock,
    logger,
  });
  closer.add('replacement', () => replacement.close());
}
