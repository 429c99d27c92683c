/**
 * Connects a peer to its cluster: membership, consensus and ring. Works over any transport and log
 * storage.
 */
import type { PeerId } from '../../../base/ids.ts';
import { isPresent, type Announcement, presentIds } from '../../../cluster/state/records/member.ts';
import type { RingloadConfig } from '../../../admin/config/schema/schema.ts';
import { admitJoiners } from '../../../cluster/membership/entering/entrance.ts';
import { Replacement } from '../../../cluster/membership/entering/replacement.ts';
import { MemberSearch, AddressBook } from '../../../cluster/membership/member-search.ts';
import type { PeerNetwork } from '../../../cluster/peer-network.ts';
import { createConsensus } from '../../../raft/create-consensus.ts';
import type { LogStorage } from '../../../raft/log/log-storage.ts';
import type { Closer } from '../../closer.ts';
import {
  type Identity,
  checkSameCluster,
  consensusStartOf,
  settledIdentity,
} from '../../../cluster/membership/membership.ts';
import { respondAsMember, enterCluster, type EnterOptions } from './enter-cluster.ts';
import type { LaterParts } from '../later-parts.ts';
import type { LocalParts } from '../local-parts.ts';
import { HomeListener, HomeCalls } from '../../../cluster/membership/entering/home-calls.ts';
import { LinkKeeper } from '../../../cluster/membership/link-keeper.ts';
import { Proposer } from '../../../cluster/membership/consensus/proposer.ts';
import { hasLeft } from '../../../cluster/membership/leaving.ts';
import { Recovery } from '../../../cluster/membership/consensus/recovery.ts';
import { RaftLink } from '../../../cluster/membership/consensus/raft-link.ts';
import type { ReplicatedState } from '../../../cluster/membership/consensus/replicated-state.ts';
import { RingView, linkView } from '../../../cluster/membership/ring-view.ts';
import {
  respondAlive,
  refuseDuplicateId,
  DuplicateIdWatch,
} from '../../../cluster/membership/duplicate-id-watch.ts';
import type { ClusterParts } from '../../../coordination/cluster-parts.ts';
import type { AccessWatch } from '../../../auth/io/access-watch.ts';
import { callBinder } from '../../../base/calls/peer-call.ts';
import { StoppingPeers } from '../../../cluster/membership/stopping.ts';
import { Rejoin } from '../../../cluster/membership/entering/rejoin.ts';
import { deleteLiveRecords } from '../../../cache/file-catalog.ts';
import { GUEST_CALLS } from '../../../cluster/membership/guests/guest-calls.ts';
import { GuestHost } from '../../../cluster/membership/guests/guest-host.ts';
import { GuestRoll } from '../../../cluster/membership/guests/guest-roll.ts';
import { openCalls } from './open-calls.ts';
import {
  type LinkRules,
  linkRulesOf,
  linkLimitsOf,
  endpointsOf,
} from '../../../cluster/membership/link-rules.ts';

/** The transport and storage of the cluster: sockets and files in production. */
export interface ClusterBackend {
  openLinks(
    rules: LinkRules,
  ): Promise<{ readonly network: PeerNetwork; readonly announcement: Announcement }>;
  openLog(): Promise<LogStorage>;
  /** Resolves when the identity is durable. */
  remember(identity: Identity): Promise<void>;
}

export interface FormOptions extends EnterOptions {
  readonly config: Pick<RingloadConfig, 'raft' | 'liveness' | 'tls'>;
  readonly local: Pick<
    LocalParts,
    'clock' | 'random' | 'identity' | 'cluster' | 'stalls' | 'catalog' | 'snapshotRecords'
  >;
  readonly later: Pick<LaterParts, 'order' | 'jobs' | 'guest'>;
  readonly ground: ClusterBackend;
  /** Must be new. */
  readonly state: ReplicatedState;
  readonly closer: Closer;
  readonly access: Pick<AccessWatch, 'list'>;
  /** Characters of the cluster state in one message of a snapshot. */
  readonly snapshotPieceMaxChars: number;
}

/** @throws peer_refused, data_dir_foreign, data_corrupt */
export async function formCluster(options: FormOptions): Promise<ClusterParts> {
  const { config, joinAddresses, local, ground, state, closer, logger, giveUp } = options;
  const { snapshotPieceMaxChars: pieceMaxChars } = options;
  const { clock, random } = local;
  const self = local.identity.peerId;
  const book = new AddressBook(self);
  const { network, announcement } = await ground.openLinks(linkRulesOf(local, state, book));
  const bindCalls = callBinder(self, network, {
    clock,
    isReachable: (peer) => ring.readPlacement().isReachable(peer),
    isSlow: (peer) => ring.isSlow(peer),
  });
  const { calls, changes } = openCalls(self, state, bindCalls);
  const homes = new HomeListener(calls);
  const { linkTimeoutMs } = config.liveness;
  let leader = (): PeerId | undefined => undefined;
  respondAlive({ network, calls, linkTimeoutMs, clock }, (id, raftId) => {
    const { members, dropped } = state.current;
    const led = members.get(leader() ?? id);
    return {
      left: hasLeft(state.current, id, raftId),
      isDropped: members.get(id)?.isDropped ?? dropped.some((each) => each.id === id),
      leader: led && led.id !== id ? { id: led.id, address: led.address } : undefined,
    };
  });
  const known = local.identity.membership;
  let membership = known;
  if (membership) {
    respondAsMember(calls);
    await checkSameCluster(calls, joinAddresses, membership.clusterId);
  } else {
    const entered = await enterCluster(options, calls, announcement, homes);
    book.tell(entered.members);
    membership = entered.membership;
  }
  local.cluster.id = membership.clusterId;

  const raftLink = new RaftLink({
    self: membership.raftId,
    calls,
    state: () => state.current,
    clock,
    logger,
    ownDelayMs: () => local.stalls.expectedDelayMs(),
    onDelayExpected: (peer, delayMs) => network.expectDelay(peer, delayMs),
    pieceMaxChars,
  });
  closer.add('raft link', () => raftLink.close());
  const others = () => book.peers([...state.current.members.values()].filter(isPresent));
  const consensus = await createConsensus({
    ...config.raft,
    id: membership.raftId,
    start: consensusStartOf(membership),
    storage: await ground.openLog(),
    stateMachine: state,
    transport: raftLink,
    clock,
    random: random(),
    logger,
  });
  closer.add('consensus', () => consensus.stop());
  if (membership.isEntering) await ground.remember(settledIdentity(local.identity, membership));
  raftLink.attach(consensus);
  const { raftId } = membership;
  leader = () => {
    const { leaderId } = consensus.status();
    if (leaderId === undefined) return undefined;
    return leaderId === membership.raftId ? self : raftLink.peerOf(leaderId);
  };
  const keeper = new LinkKeeper({
    self,
    network,
    state,
    consensus,
    book,
    leader,
    lastRaftMessageMs: () => raftLink.lastReceivedMs,
    onUnled: options.later.order.onUnled,
    limits: linkLimitsOf(config.liveness, config.tls),
    clock,
  });
  closer.own('kept links', keeper);
  const kept = () => keeper.kept();
  const duplicateIdOptions = { self, raftId, network, calls, others: kept, linkTimeoutMs, clock };
  await refuseDuplicateId(duplicateIdOptions, giveUp);
  keeper.start();
  const duplicateId = closer.own(
    'watch for a duplicate id',
    new DuplicateIdWatch(duplicateIdOptions),
  );

  const readState = () => state.current;
  const proposer: Proposer = new Proposer({
    calls,
    clock,
    leader,
    state: readState,
    consensus,
    self,
    limitsOf: (name) => options.access.list?.limitsOf(name),
    hasOldGuests: () => roll.hasOldGuests(),
  });
  admitJoiners({
    calls,
    state: readState,
    clock,
    proposer,
    onReturn: (member) => {
      book.noteReturn(member);
      keeper.refresh();
    },
  });
  // These bring members back together: after a move to other addresses, and after a lost disk.
  const search = new MemberSearch({
    calls,
    book,
    clock,
    self: announcement,
    addresses: joinAddresses,
    addressesBehind: options.addressesBehind,
    isMember: (id) => presentIds(state.current.members).includes(id),
    onRefused: (at) => duplicateId.askAt(at),
    hasLeader: () => leader() !== undefined,
    onFound: () => {
      keeper.refresh();
    },
  });
  closer.own('search for members', search);
  const hearsLeader = (): boolean =>
    leader() === self ||
    (leader() !== undefined &&
      clock.nowMs() - raftLink.lastReceivedMs < config.liveness.suspectAfterMs);
  const rejoin = new Rejoin({
    calls,
    others,
    clock,
    logger,
    announcement,
    raftId,
    configured: async () => [...joinAddresses, ...(await options.addressesBehind(joinAddresses))],
    isBack: () => hearsLeader() && !state.current.members.get(self)?.isDropped,
    onLeader: (named) => {
      book.noteLeader(named);
      keeper.refresh();
    },
    forgetRecords: async () => {
      await deleteLiveRecords(local.catalog);
      changes.notice({ roots: [''] });
    },
  });
  closer.own('return to the cluster', rejoin);
  const stopping = new StoppingPeers({
    calls,
    network,
    state: readState,
    leader,
    clock,
    consensus,
    self: announcement,
    mayEnd: options.later.jobs.mayEnd,
  });
  const links = linkView(network, config.liveness, clock, (peer) => stopping.sinceMs(peer));
  const ring = new RingView(self, () => state.current, links);
  const { clusterId } = membership;
  const { address } = announcement;
  closer.own(
    'calls to lost peers',
    new HomeCalls({ network, calls, clock, others: kept, clusterId, address }),
  );
  closer.own(
    'replacement',
    new Replacement({
      state: readState,
      calls,
      leader,
      clock,
      logger,
      self: announcement,
      members: book.told,
    }),
  );
  const guestCalls = bindCalls(GUEST_CALLS);
  const host = new GuestHost({
    self,
    calls: guestCalls,
    network,
    state,
    proposer,
    clock,
    consensus,
    hearsLeader,
    random: random(),
  });
  closer.own('guests', host);
  const roll = new GuestRoll({ self, clock, calls: guestCalls, state, proposer });
  proposer.preparers.push(roll);
  return {
    self,
    membership,
    announcement,
    network,
    calls,
    bindCalls,
    state,
    consensus,
    proposer,
    recovery: new Recovery({ state: readState, network, calls, clock, logger, consensus, self }),
    changes,
    ring,
    leader,
    endpointOf: endpointsOf({ self, state, network }, config.tls),
    duplicateId,
    stopping,
    homes,
    guests: { calls: guestCalls, roll, host },
  };
}
