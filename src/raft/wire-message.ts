/**
 * Raft messages between members: their fields, their text form, and the check of received ones.
 *
 * The text is a JSON array, which is short because most fields of most messages are empty. The
 * library trusts its input, so every received message is checked completely first. A malformed
 * message is dropped and causes no exception.
 */
import { type LogIndex, logIndex, type RaftId, raftId, type Term, term } from '../base/ids.ts';
import {
  type Configuration,
  ENTRY_TYPE,
  type EntryData,
  type LogEntry,
  type StoredRaftSnapshot,
} from './log/log-storage.ts';

/** The same numbers as in the library and in etcd. */
export const MESSAGE_TYPE = {
  append: 3,
  appendResponse: 4,
  vote: 5,
  voteResponse: 6,
  snapshot: 7,
  heartbeat: 8,
  heartbeatResponse: 9,
  timeoutNow: 14,
  preVote: 17,
  preVoteResponse: 18,
} as const;

export interface WireMessage {
  /** One of {@link MESSAGE_TYPE}. Local inputs and forwarded requests are never sent. */
  readonly type: number;
  readonly to: RaftId;
  readonly from: RaftId;
  readonly term: Term;
  readonly logTerm: Term;
  readonly index: LogIndex;
  readonly commit: LogIndex;
  readonly reject: boolean;
  readonly rejectHint: LogIndex;
  readonly context: string | null;
  readonly entries: readonly LogEntry[];
  readonly snapshot: StoredRaftSnapshot | undefined;
}

const VERSION = 1;
const KNOWN_TYPES: ReadonlySet<number> = new Set(Object.values(MESSAGE_TYPE));

/** @param snapshotData null: the state of a snapshot travels beside the message. */
export function encodeMessage(
  message: WireMessage,
  snapshotData: string | null = message.snapshot?.data ?? null,
): string {
  const { snapshot } = message;
  return JSON.stringify([
    VERSION,
    message.type,
    message.to,
    message.from,
    message.term,
    message.logTerm,
    message.index,
    message.commit,
    message.reject ? 1 : 0,
    message.rejectHint,
    message.context,
    message.entries.map((entry) => [entry.term, entry.index, entry.type, entry.data]),
    ...(snapshot ? [snapshot.index, snapshot.term, snapshot.configuration, snapshotData] : []),
  ]);
}

/**
 * Decodes a message. Undefined when no member of this version could have sent `text`.
 * @param snapshotData the state that travelled beside the message
 */
export function decodeMessage(text: string, snapshotData?: string): WireMessage | undefined {
  const fields = parseArray(text);
  if (!fields) return undefined;
  const [version, type, to, from, ...rest] = fields;
  const [messageTerm, logTerm, index, commit, reject, rejectHint, context, entries] = rest;
  if (version !== VERSION || !isCount(type) || !KNOWN_TYPES.has(type)) return undefined;
  if (!isId(to) || !isId(from)) return undefined;
  if (!isCount(messageTerm) || messageTerm === 0 || !isCount(logTerm)) return undefined;
  if (!isCount(index) || !isCount(commit) || !isCount(rejectHint)) return undefined;
  if (context !== null && typeof context !== 'string') return undefined;
  const decodedEntries = decodeEntries(entries, index, messageTerm);
  if (!decodedEntries) return undefined;
  const snapshot = decodeSnapshot(fields.slice(12), messageTerm, snapshotData);
  if ((type === MESSAGE_TYPE.snapshot) !== (snapshot !== undefined)) return undefined;
  return {
    type,
    to: raftId(to),
    from: raftId(from),
    term: term(messageTerm),
    logTerm: term(logTerm),
    index: logIndex(index),
    commit: logIndex(commit),
    reject: reject === 1,
    rejectHint: logIndex(rejectHint),
    context,
    entries: decodedEntries,
    snapshot,
  };
}

function parseArray(text: string): unknown[] | undefined {
  try {
    const parsed: unknown = JSON.parse(text);
    return Array.isArray(parsed) ? (parsed as unknown[]) : undefined;
  } catch {
    return undefined;
  }
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isId(value: unknown): value is number {
  return isCount(value) && value > 0;
}

/**
 * Decodes entries. They must follow `previousIndex` without a gap, and their terms must not be
 * above the message's term.
 */
function decodeEntries(
  value: unknown,
  previousIndex: number,
  lastTerm: number,
): LogEntry[] | undefined {
  if (!Array.isArray(value)) return undefined;
  const entries: LogEntry[] = [];
  for (const tuple of value as unknown[]) {
    if (!Array.isArray(tuple)) return undefined;
    const [entryTerm, index, type, data] = tuple as unknown[];
    if (!isId(entryTerm) || entryTerm > lastTerm) return undefined;
    if (index !== previousIndex + 1 + entries.length || !isCount(type)) return undefined;
    if (!isEntryData(type, data)) return undefined;
    entries.push({ term: entryTerm, index, type, data });
  }
  return entries;
}

function isEntryData(type: number, data: unknown): data is EntryData {
  if (data === null) return true;
  if (type === ENTRY_TYPE.normal) return typeof data === 'string';
  return typeof data === 'object' && !Array.isArray(data);
}

function decodeSnapshot(
  fields: unknown[],
  lastTerm: number,
  dataBeside: string | undefined,
): StoredRaftSnapshot | undefined {
  const [index, snapshotTerm, configuration, dataWithin] = fields;
  const data = dataWithin ?? dataBeside;
  if (!isId(index) || !isId(snapshotTerm) || snapshotTerm > lastTerm) return undefined;
  if (typeof data !== 'string' || !isConfiguration(configuration)) return undefined;
  return { index: logIndex(index), term: term(snapshotTerm), configuration, data };
}

function isConfiguration(value: unknown): value is Configuration {
  if (typeof value !== 'object' || value === null) return false;
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } =
    value as Partial<Configuration>;
  const lists: unknown[] = [voters, learners, votersOutgoing, learnersNext];
  return (
    lists.every((list) => Array.isArray(list) && list.every(isId)) &&
    voters !== undefined &&
    voters.length > 0 &&
    typeof autoLeave === 'boolean'
  );
}
