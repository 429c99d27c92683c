/** What guests, their hosts and the leader ask of each other. The rules of `peer-calls.ts` apply. */
import { call, type BoundCalls } from '../../../base/calls/peer-call.ts';
import type { Ailment } from '../../../base/ailments.ts';
import type { ClusterId, JobId, LogIndex, PeerId, RaftId, Term } from '../../../base/ids.ts';
import type { ProcessAddress } from '../member-calls.ts';

/** A host keeps a request for news so long if it has none. */
export const HOLD_MS = 1000;

export const GUEST_CALLS = {
  // From a guest to a member
  join: call<null, Welcome>('guest.join', 5000),
  follow: call<FollowRequest, LogNews>('guest.follow', 2 * HOLD_MS),
  /** Without `index`: of any state from which the host can tell the later entries. */
  state: call<{ index?: LogIndex; offset: number }, StatePiece>('guest.state', 10_000),
  lease: call<null, { revision: number; forMs: number }>('guest.lease', 2000),
  /** The guest has given up its lease. */
  leave: call<null>('guest.leave', 500),

  // To all members
  list: call<null, readonly HostedGuest[]>('guests.list', 1000),
  /** Responds when the guests with leases have applied the log up to `index`, with the fills of those that `on` selects. */
  load: call<LoadRound, readonly (GuestFill & { id: PeerId })[]>('guests.load', 10_000),

  // From a host to its guest
  /** The ring has the files of that pass, which has ended by `index`. Responds when the guest has them too, or after a moment. */
  fill: call<FilledPass & { index?: LogIndex }, GuestFill>('guest.fill', 1500),
};

/** The call of a guest that does not know the cluster yet. */
export const GUEST_JOIN = GUEST_CALLS.join.name;

export type GuestCalls = BoundCalls<typeof GUEST_CALLS>;

export interface Welcome {
  readonly clusterId: ClusterId;
  /** Some of the members that are up. */
  readonly members: readonly ProcessAddress[];
}

/** What a guest tells about itself with each request for news. */
export interface GuestFacts {
  /** `host:port` of its REST port. */
  readonly address: string;
  readonly zone: string;
  readonly labels: readonly string[];
  readonly version: string;
  readonly startedAtMs: number;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  /** Of the files that select it, as far as it has listed them. */
  readonly selectedBytes: number;
  /** The part of these that it has. */
  readonly keptBytes: number;
  /** The part of these that it has no room for. */
  readonly leftOutBytes: number;
  /** What is wrong with its cache, other than the size. */
  readonly fault?: string;
  readonly ailments?: readonly Ailment[];
}

export interface HostedGuest extends GuestFacts {
  readonly id: PeerId;
  readonly hostId: PeerId;
}

export interface FollowRequest {
  /** The guest has applied the log up to here; 0: it has no state. */
  readonly index: LogIndex;
  /** False: the guest needs the response at once. */
  readonly mayHold: boolean;
  readonly facts: GuestFacts;
}

export interface LogNews {
  /** The commands after the index of the request. Absent: the guest has to get the whole state. */
  readonly entries?: readonly (readonly [index: LogIndex, command: string])[];
  /** How far the log is applied with these. */
  readonly index: LogIndex;
  /** The host has applied further entries. */
  readonly hasMore: boolean;
  readonly term: Term;
  readonly voters: readonly RaftId[];
  /** Absent: the host hears no leader. */
  readonly leaderId?: RaftId | undefined;
}

export interface StatePiece {
  readonly index: LogIndex;
  readonly text: string;
  readonly isLast: boolean;
}

export interface FilledPass {
  readonly jobId: JobId;
  readonly run: number;
  readonly pass: number;
}

export interface LoadRound extends FilledPass {
  readonly index: LogIndex;
  readonly on?: readonly string[] | undefined;
}

export type GuestFill =
  | { readonly state: 'copying' | 'complete' }
  | { readonly state: 'incomplete'; readonly reason: string };
