/** What peers ask each other to agree on the log and on who belongs. `coordination/peer-calls.ts` has the rules. */
import { call, message, type BoundCalls } from '../../base/calls/peer-call.ts';
import type { ClusterId, PeerId, RaftId } from '../../base/ids.ts';
import type { LogEnd } from '../../raft/forced-snapshot.ts';
import type { PeerAddress } from '../peer-network.ts';
import type { Command, CommandResult } from '../state/commands.ts';
import type { Announcement, Slowness } from '../state/records/member.ts';
import type { Founding, Proposal } from './entering/founding.ts';
import type { CpuReport } from './slow-judge.ts';

export const MEMBER_CALLS = {
  // Raft
  raft: message<RaftFrame>('raft'),
  /** See `hung-logs.ts`. */
  logHangs: message<null>('member.logHangs'),
  snapshotPiece: call<SnapshotPiece, { next: number }>('raft.snapshotPiece', 10_000),
  /** The leader may not know the format. The deadline is short, so that the proposer has time left for another leader. */
  proposeInFormat: call<{ command: Command; format: number }, CommandResult>(
    'cluster.proposeInFormat',
    3000,
  ),
  /** Responds with the index that the leader has applied after a read barrier. */
  readIndex: call<null, number>('cluster.readIndex', 2000),
  transferLeadership: call<{ to: PeerId }>('cluster.transfer', 15_000),

  // Members
  /** It has no handler: the handshake shows whether the peer belongs to another cluster. */
  hello: call<null>('cluster.hello', 2000),
  /** Asks whether the peer belongs to a cluster, and may propose to found one. */
  meet: call<Proposal | null, MeetReply>('cluster.meet', 2000),
  join: call<Announcement, JoinReply>('cluster.join', 5000),
  belong: call<Home>('cluster.belong', 2000),
  /** The request has the caller's Raft id, or is null where the caller only wants a response. */
  alive: call<{ raftId: RaftId } | null, AliveReply>('cluster.alive', 1000),
  /** Tells that a process stops. The leader responds with whether it may end. */
  stopping: call<Pick<Announcement, 'id' | 'generation'>, boolean>('cluster.stopping', 500),
  cpuWanted: message<null>('cluster.cpuWanted'),
  cpuReport: message<Slowness & { readonly cpu: CpuReport }>('cluster.cpuReport'),
  /** The wall clock of a peer. */
  date: call<null, number>('cluster.date', 500),
  places: call<readonly ProcessAddress[], readonly ProcessAddress[]>('cluster.places', 2000),
  forceOut: call<{ id: PeerId }>('cluster.forceOut', 5000),
  /** A brief report need not name the linked peers. */
  logReport: call<'brief' | null, LogReport>('cluster.logReport', 3000),
  /** Without `lost` it changes nothing. */
  recover: call<{ lost: readonly PeerId[] | undefined }, RecoveryPlan>('cluster.recover', 10_000),
};

/** The calls that a peer may make before it is a member. */
export const OPEN_CALLS: readonly string[] = (['join', 'alive', 'meet', 'belong'] as const).map(
  (key) => MEMBER_CALLS[key].name,
);

export type MemberCalls = BoundCalls<typeof MEMBER_CALLS>;

/** The response is the number of characters that the receiver has without a gap. */
export interface SnapshotPiece {
  /** Raft number of the sender. */
  readonly from: number;
  /** The same for all pieces of one snapshot. */
  readonly snapshot: string;
  /** Characters of the state before this piece. */
  readonly offset: number;
  readonly text: string;
  /** The Raft message; present in the last piece only. */
  readonly message?: string;
}

export type MeetReply =
  | { readonly isMember: true }
  | { readonly isMember: false; readonly id: PeerId; readonly agreed: Founding | null };

export interface RaftFrame {
  readonly from: number;
  readonly message: string;
  /** How long the sender is likely to stall. Absent on a calm host. */
  readonly delayMs?: number;
}

export interface JoinReply {
  readonly clusterId: ClusterId;
  readonly raftId: RaftId;
  readonly members: readonly PeerAddress[];
}

/** The cluster to which a peer at some address belongs. */
export interface Home {
  readonly clusterId: ClusterId;
  /** `host:port` of members, at least one. */
  readonly addresses: readonly string[];
}

export interface AliveReply {
  /** The process to which the member has a live link under the caller's id; absent without a link. */
  readonly instance: string | undefined;
  /** The cluster has removed the caller. */
  readonly left: boolean;
  /** The cluster has dropped the caller, which may ask to be admitted again. */
  readonly isDropped?: boolean;
  /** The leader that the member knows. */
  readonly leader?: PeerAddress | undefined;
}

/** What a member reports for a recovery. */
export interface LogReport extends LogEnd {
  readonly id: PeerId;
  readonly term: number;
  readonly appliedIndex: number;
  /** As of `appliedIndex`. */
  readonly voters: readonly RaftId[];
  readonly isLeader: boolean;
  /** The peers to which it has a link. */
  readonly linked: readonly PeerId[];
}

export interface RecoveryPlan {
  /** The survivor whose state the cluster takes. */
  readonly sourceId: PeerId;
  readonly survivors: readonly (PeerAddress & { readonly lastIndex: number })[];
  readonly lost: readonly (PeerAddress & { readonly reason: string })[];
  readonly kept: Readonly<Record<'mounts' | 'rules' | 'schedules' | 'jobs', number>>;
}

/** Where one process of a peer is reached. */
export interface ProcessAddress extends PeerAddress {
  /** Start generation of that process: a later start may be elsewhere. */
  readonly generation: number;
}
