/**
 * The intents of peers up to 0.9.0. Such a peer opens an *intent* in the log before it touches the store, and closes
 * it with the write's change. If its process ends first, the log closes the intent as a write.
 *
 * This release opens no intents, and its readers ignore them. It applies them so that stored logs replay, and so that
 * it has the same state and the same numbers as a peer of 0.9.0.
 */
import { isGuestId, type PeerId } from '../base/ids.ts';
import { done, type Applied, type ClusterState } from '../cluster/state/cluster-state.ts';
import type { Command } from '../cluster/state/commands.ts';
import type { ChangeDraft, ChangeGroup } from '../cluster/state/records/changes.ts';
import { isPresent } from '../cluster/state/records/member.ts';
import { findRequest } from '../cluster/state/records/requests.ts';
import { withKeptAfter, withOldChanges } from './later-writes/folded-writes.ts';

/** A write that may change the store at any moment. Its id is unique within its writer's process. */
interface Intent {
  readonly id: number;
  readonly paths: readonly string[];
}

export interface Writer {
  readonly id: PeerId;
  /** With `sequence`, names the writer's newest group. An older one opens and closes no intent. */
  readonly generation: number;
  readonly sequence: number;
  readonly intents: readonly Intent[];
  /** The mounts on which it takes writes. */
  readonly mounts: readonly string[];
}

/** A group of changes as the log has it. */
export interface IntentGroup extends ChangeGroup, Pick<Writer, 'sequence' | 'mounts'> {
  readonly begun: readonly Intent[];
  /** Ids of all intents of the writer that are open after this group. */
  readonly open: readonly number[];
  /** Ids of the intents that end with this group. What they have changed is among its changes. */
  readonly closed: readonly number[];
}

/** These guests are gone: their open intents count as writes. */
export interface ForgetCommand {
  readonly kind: 'guests.forget';
  readonly ids: readonly PeerId[];
}

/** The commands after which a process of a member may count as ended. */
const ENDING_KINDS: readonly Command['kind'][] = [
  'member.announce',
  'member.judge',
  'member.remove',
  'member.drop',
];

/** @param apply for the commands that are no groups of changes */
export function applyWithIntents(
  state: ClusterState,
  command: Command | ForgetCommand,
  apply: (state: ClusterState, command: Command) => Applied,
): Applied {
  if (command.kind === 'guests.forget') return forgetGuests(state, command);
  if (command.kind === 'changes.add') return addGroup(state, command as ChangeGroup as IntentGroup);
  const { state: applied, result } = apply(state, command);
  const next = withKeptAfter(state, applied, command);
  const mayEnd = ENDING_KINDS.includes(command.kind);
  const isRepeat = mayEnd && command.request && findRequest(state.requests, command.request);
  return { state: mayEnd && !isRepeat ? withoutLostWrites(next) : next, result };
}

export function writersOf({ changes }: Pick<ClusterState, 'changes'>): readonly Writer[] {
  return changes.writers as readonly Writer[];
}

function addGroup(state: ClusterState, group: IntentGroup): Applied {
  const all = writersOf(state);
  const known = all.find(({ id }) => id === group.writer);
  const { writer, lost } = writerAfter(known, group);
  const writers = writer === known ? all : [...all.filter((each) => each !== known), writer];
  return done(
    withWriters(withOldChanges(state, [...writesOf(lost), ...group.changes]), writers),
    {},
  );
}

function forgetGuests(state: ClusterState, { ids }: ForgetCommand): Applied {
  const gone = writersOf(state).filter(({ id }) => ids.includes(id));
  if (gone.length === 0) return done(state, null);
  const next = withOldChanges(state, writesOf(gone.flatMap(({ intents }) => intents)));
  const writers = writersOf(state).filter((writer) => !gone.includes(writer));
  return done(withWriters(next, writers), null);
}

/** Closes the intents of members that have started again, are down or have left, as changes. */
function withoutLostWrites(state: ClusterState): ClusterState {
  const writers: Writer[] = [];
  const lost: Writer[] = [];
  for (const writer of writersOf(state)) {
    const member = state.members.get(writer.id);
    if (!member || !isPresent(member)) {
      (isGuestId(writer.id) ? writers : lost).push(writer);
      continue;
    }
    const isDown = member.state === 'down';
    const hasEnded = isDown || member.generation > writer.generation;
    if (hasEnded && writer.intents.length > 0) lost.push(writer);
    const mounts = isDown ? [] : writer.mounts;
    const isSame = !lost.includes(writer) && mounts.length === writer.mounts.length;
    writers.push(isSame ? writer : { ...writer, intents: [], mounts });
  }
  if (lost.length > 0)
    return withWriters(withOldChanges(state, writesOf(lost.flatMap((it) => it.intents))), writers);
  const isSame = writers.every((writer, at) => writer === writersOf(state)[at]);
  return isSame ? state : withWriters(state, writers);
}

function withWriters(state: ClusterState, writers: readonly Writer[]): ClusterState {
  const all = [...new Set(writers.flatMap((writer) => writer.mounts))].sort();
  const known = state.changes.mounts;
  const mounts = all.join('\n') === known.join('\n') ? known : all;
  return { ...state, changes: { ...state.changes, writers, mounts } };
}

type Sequenced = Pick<Writer, 'generation' | 'sequence'>;

export function isNewer(one: Sequenced, other: Sequenced): boolean {
  return (one.generation - other.generation || one.sequence - other.sequence) > 0;
}

/** The writer after a group, and its intents that have gone without an end. */
function writerAfter(
  known: Writer | undefined,
  group: IntentGroup,
): { readonly writer: Writer; readonly lost: readonly Intent[] } {
  if (known && !isNewer(group, known)) return { writer: known, lost: [] };
  const { writer: id, generation, sequence, mounts, open, closed } = group;
  const before = known?.intents ?? [];
  const isSameProcess = known?.generation === generation;
  const byId = new Map([...(isSameProcess ? before : []), ...group.begun].map((it) => [it.id, it]));
  const intents = open.flatMap((each) => byId.get(each) ?? []);
  const told = new Set(isSameProcess ? [...open, ...closed] : []);
  const lost = before.filter((intent) => !told.has(intent.id));
  return { writer: { id, generation, sequence, intents, mounts }, lost };
}

/** Intents whose outcome nobody knows count as writes. */
function writesOf(intents: readonly Intent[]): ChangeDraft[] {
  return intents.flatMap(({ paths }) => paths.map((path) => ({ kind: 'write', path })));
}
