/** Branded ids: the compiler refuses a string or number of one meaning in place of another. */
declare const brand: unique symbol;
type Branded<T, Name extends string> = T & { readonly [brand]: Name };

/** Permanent id of a peer: a UUID kept in its data directory. */
export type PeerId = Branded<string, 'PeerId'>;
/** Id of a cluster: a UUID chosen by the peer that bootstraps it. */
export type ClusterId = Branded<string, 'ClusterId'>;
/** Id of a load job: a UUID. */
export type JobId = Branded<string, 'JobId'>;
/** A member's number inside Raft, 1 or more, never used twice in a cluster's life. */
export type RaftId = Branded<number, 'RaftId'>;
/** Raft's term, 0 before the first election. */
export type Term = Branded<number, 'Term'>;
/** Position in the Raft log, 1-based. */
export type LogIndex = Branded<number, 'LogIndex'>;
/** Number of a ring. It grows whenever the set of owners or a weight changes. */
export type Epoch = Branded<number, 'Epoch'>;

export const peerId = (text: string): PeerId => text as PeerId;
export const clusterId = (text: string): ClusterId => text as ClusterId;
export const jobId = (text: string): JobId => text as JobId;
export const raftId = (value: number): RaftId => value as RaftId;
export const term = (value: number): Term => value as Term;
export const logIndex = (value: number): LogIndex => value as LogIndex;
export const epoch = (value: number): Epoch => value as Epoch;

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/;

export function isUuid(text: string): boolean {
  return UUID.test(text);
}

/** Where a UUID has its version. Members have version 4, and guests version 8. */
const VERSION_AT = 14;

/** A guest takes a new id at each start. Links prove ids, so every peer knows a guest by its id alone. */
export function guestIdOf(uuid: string): PeerId {
  return peerId(`${uuid.slice(0, VERSION_AT)}8${uuid.slice(VERSION_AT + 1)}`);
}

export function isGuestId(id: PeerId): boolean {
  return id[VERSION_AT] === '8' && id[VERSION_AT - 1] === '-';
}

/** The key of an owner's leases for one pass. */
export function leaseOf(pass: Readonly<{ jobId: JobId; run: number; pass: number }>): JobId {
  return `${pass.jobId}/${String(pass.run)}.${String(pass.pass)}` as JobId;
}
