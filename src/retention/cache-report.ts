/** The reports about freed paths and about cached files. */
import type { PeerId } from '../base/ids.ts';
import {
  choice,
  count,
  counts,
  described,
  flag,
  listOf,
  object,
  optional,
  path,
  peerId,
  text,
  type Schema,
  type ValueOf,
} from '../base/model/json-schema.ts';

export interface FreeRequest {
  readonly path: string;
  readonly evenPinned: boolean;
  /** The principal that asks for the free. */
  readonly owner?: string;
}

const amount = object(counts('segments', 'bytes'));
const amounts = {
  freed: amount,
  leased: described(amount, 'kept because a running job or a snapshot needs it'),
  inSnapshots: optional(amount, 'the part of `leased` that snapshots need'),
  pinned: described(amount, 'kept because a rule pins it'),
};
const freedAtPeer = object({
  id: peerId,
  records: described(count, 'files whose metadata it has deleted'),
  ...amounts,
  error: optional(text, 'the peer did not finish; it deletes its files when it is back'),
  isDown: optional(flag, 'the free has not waited for it'),
});

export const freeProgress = object(counts('files', 'peersDone', 'peersAsked'));
export const endedTags = optional(
  listOf(object({ root: path, name: text, by: text })),
  'the tags that have ended with their snapshots, if there were any',
);
/** The report of a free. Its amounts count every copy of a segment. */
export const freeReport = object({
  path,
  files: described(count, 'at the start, without those that were only read through'),
  ...amounts,
  peers: listOf(freedAtPeer),
  complete: described(flag, 'true if all peers that are not down have removed everything'),
  endedTags,
});
export const freeStatus = object({
  path: text,
  state: choice(['RUNNING', 'SUCCEEDED', 'FAILED', 'STOPPED']),
  startedAtMs: count,
  progress: optional(freeProgress),
  report: optional(freeReport),
  error: optional(text),
});

export type Amount = ValueOf<typeof amount>;
export type FreedAtPeer = ValueOf<typeof freedAtPeer>;
export type FreedAmounts = Omit<FreedAtPeer, 'id' | 'error'>;
export type FreeProgress = ValueOf<typeof freeProgress>;
export type FreeReport = ValueOf<typeof freeReport>;
export type EndedTag = NonNullable<FreeReport['endedTags']>[number];
export type FreeStatus = ValueOf<typeof freeStatus>;
export type FreeEvent = { readonly progress: FreeProgress } | { readonly report: FreeReport };

const NO_SEGMENTS: Amount = { segments: 0, bytes: 0 };

/** The amounts of a peer that deleted and kept nothing. */
export const NOTHING_FREED: FreedAmounts = {
  records: 0,
  freed: NO_SEGMENTS,
  leased: NO_SEGMENTS,
  pinned: NO_SEGMENTS,
};

export function plus(a: Amount, b: Amount = NO_SEGMENTS): Amount {
  return { segments: a.segments + b.segments, bytes: a.bytes + b.bytes };
}

/**
 * `loaded`: as the last load stored it. `outdated`: the under store has another version than the
 * loaded one. `not-loaded`: no load has stored it, but parts may have been read through. `gone`:
 * loaded, but not in the under store any more. `unchecked`: loaded, but the under store was not
 * asked, or cannot tell.
 */
const STATES = ['loaded', 'outdated', 'not-loaded', 'gone', 'unchecked'] as const;
const peerBytes: Schema<Readonly<Record<PeerId, number>>> = {
  type: 'object',
  additionalProperties: count,
};
const shares = {
  replicaBytes: listOf(count, 'bytes that are on at least 1, 2, … peers'),
  peerBytes,
  lackingBytes: optional(peerBytes, 'bytes that peers which `on` selects should hold and do not'),
};
const sums = {
  path,
  ...counts('files', 'sizeBytes', 'residentFiles', 'residentBytes'),
  states: object(counts(...STATES)),
  mayBeLostFiles: optional(count, 'files with `mayBeLost`'),
  ...shares,
};

export const checkedFile = object({
  path,
  sizeBytes: count,
  state: choice(STATES),
  mayBeLost: optional(
    flag,
    'it counts as `not-loaded`, but a load covers it, and a member that may have had it is unreachable or gone',
  ),
  ...shares,
});
export const checkedDirectory = object(sums);
export const checkReport = object({
  ...sums,
  unanswered: listOf(peerId, 'what these members hold is not counted'),
  storeError: optional(text, 'why the files come from the metadata, and not from the store'),
});

export type FileState = (typeof STATES)[number];
export type CheckedFile = ValueOf<typeof checkedFile>;
export type CheckedDirectory = ValueOf<typeof checkedDirectory>;
export type CheckReport = ValueOf<typeof checkReport>;

/**
 * What a check tells before its report. `files`: every file. `children`: the files directly in the path,
 * and the sums of its directories. `none`: nothing.
 */
export const CHECK_LISTS = ['files', 'children', 'none'] as const;
export type CheckList = (typeof CHECK_LISTS)[number];

export type CheckEvent =
  | { readonly file: CheckedFile }
  | { readonly directory: CheckedDirectory }
  | { readonly report: CheckReport };
