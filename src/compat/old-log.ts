/**
 * The cluster state of earlier formats, and their commands. `old-holdings.ts` has those of formats 10 and 11.
 *
 * A stored log was numbered by the rules of 0.3.0, and all later peers follow them until the cluster uses
 * format 7. So until then frees count by themselves, steps and owed removals take no number, and a mount
 * that has taken a write goes on needing leases.
 */
import type { StateRules } from '../cluster/membership/consensus/replicated-state.ts';
import { apply } from '../cluster/state/apply/apply.ts';
import { laterWritesOf } from './later-writes/folded-writes.ts';
import {
  done,
  parseState,
  type Applied,
  type ClusterState,
} from '../cluster/state/cluster-state.ts';
import { TEAMS_FORMAT } from '../cluster/state/cluster-format.ts';
import type { Command } from '../cluster/state/commands.ts';
import {
  CHANGES_FORMAT,
  NO_CHANGES,
  type Change,
  type ChangeDraft,
  type ChangeLog,
} from '../cluster/state/records/changes.ts';
import { HOLDINGS, recount, withoutHoldings, type CountCommand } from './old-holdings.ts';
import {
  applyWithIntents,
  writersOf,
  type ForgetCommand,
  type IntentGroup,
  type Writer,
} from './old-intents.ts';
import { owedOf, withMarksAfter, withMarksOfOwed, withOwedAfter } from './old-loads.ts';

/** A group of changes in format 6. */
interface OldGroup extends Omit<IntentGroup, 'closed' | 'changes'> {
  readonly written: readonly string[];
  readonly removed: readonly string[];
  /** Directories below which any file may have changed. */
  readonly trees: readonly string[];
}

/** Brings marks of `stored-marks.ts` into the log. */
export interface ImportCommand {
  readonly kind: 'changes.import';
  readonly files: readonly (readonly [path: string, afterSnapshot: number])[];
  readonly isLast: boolean;
}

type AnyCommand =
  | Command
  | ImportCommand
  | CountCommand
  | ForgetCommand
  | ({ readonly kind: 'changes.order' } & OldGroup);

type ImportingLog = ChangeLog & { readonly isImporting?: true };

export const OLD_RULES: StateRules = {
  apply: (state, command) => withMarksAfter(state, applyAny(state, command)),
  parse: (serialized) => withMarksOfOwed(parseAny(serialized)),
};

/** Whether the catalogues may have marks of writes below snapshots that the log lacks. */
export function hasStoredMarks({ format, changes }: ClusterState): boolean {
  return format < CHANGES_FORMAT || (changes as ImportingLog).isImporting === true;
}

/** An intent that an old group leaves out has ended. */
function groupOf(state: ClusterState, old: OldGroup): IntentGroup {
  const { writer, generation, sequence, begun, open, mounts, written, removed, trees } = old;
  const known = writersOf(state).find(({ id }) => id === writer)?.intents ?? [];
  const closed = known.map(({ id }) => id).filter((id) => !open.includes(id));
  const changes = [
    ...written.map((path): ChangeDraft => ({ kind: 'write', path })),
    ...removed.map((path): ChangeDraft => ({ kind: 'removal', path })),
    ...trees.map((path): ChangeDraft => ({ kind: 'removal', path, isDeep: true })),
  ];
  return { writer, generation, sequence, begun, open, mounts, closed, changes };
}

function applyAny(state: ClusterState, given: Command): Applied {
  const old = given as AnyCommand;
  if (old.kind === 'changes.import') return imported(state, old);
  if (old.kind === 'paths.count')
    return state.format < TEAMS_FORMAT ? recount(state, old) : done(state, null);
  if (old.kind === 'guests.forget') return applyWithIntents(state, old, apply);
  const command: Command =
    old.kind === 'changes.order' ? { kind: 'changes.add', ...groupOf(state, old) } : old;
  const applied = withOwedAfter(
    state,
    command,
    applyWithIntents(state, command, applyWithHoldings),
  );
  if (state.format >= CHANGES_FORMAT || applied.state === state) return applied;
  if (applied.state.format >= CHANGES_FORMAT) return { ...applied, state: switched(applied.state) };
  const { state: next, result } = withOldFree(state, applied);
  const isOfWriters = command.kind === 'changes.add' || command.kind.startsWith('member.');
  const changes = isOfWriters ? withOldMounts(state, next, command) : withOldNumbers(state, next);
  const mayOwe = command.kind === 'job.finish';
  if (changes === next.changes && !mayOwe) return { state: next, result };
  const owed = mayOwe ? owedOf(next) : changes.owed;
  return { state: { ...next, changes: { ...changes, owed } }, result };
}

function applyWithHoldings(before: ClusterState, command: Command): Applied {
  if (before.format >= TEAMS_FORMAT) return apply(before, command);
  const { state, result } = apply(before, command, HOLDINGS);
  return { state: state.format < TEAMS_FORMAT ? state : withoutHoldings(state), result };
}

function withOldFree(before: ClusterState, { state, result }: Applied): Applied {
  const given = state.lastFree;
  if (given === before.lastFree || !result.ok) return { state, result };
  const number = before.lastFree + 1;
  const frees = state.frees.map((free) => (free.number === given ? { ...free, number } : free));
  const jobs = new Map(state.jobs);
  for (const id of frees.find((free) => free.number === number)?.jobs ?? []) {
    const job = jobs.get(id);
    if (job) jobs.set(id, { ...job, lastFree: number });
  }
  const value = 'number' in (result.value as object) ? { number } : result.value;
  return done({ ...state, lastFree: number, frees, jobs }, value);
}

/** Of all that the command has numbered, only the roots whose snapshots have ended count. They come first. */
function withOldNumbers(before: ClusterState, next: ClusterState): ChangeLog {
  if (next.changes === before.changes) return next.changes;
  const { revision, last, recent } = before.changes;
  const count = Math.max(0, before.snapshots.size - next.snapshots.size);
  return { ...next.changes, recent, last: last + count, revision: revision + Math.sign(count) };
}

/** The mounts of a group count even if a newer group of its writer has overtaken it. */
function withOldMounts(
  { changes: before }: ClusterState,
  { changes }: ClusterState,
  command: Command,
): ChangeLog {
  const named =
    command.kind === 'changes.add' ? ((command as Partial<IntentGroup>).mounts ?? []) : [];
  const added = named.filter((mount) => !before.mounts.includes(mount));
  if (added.length === 0 && changes.mounts === before.mounts) return changes;
  return { ...changes, mounts: added.length > 0 ? [...before.mounts, ...added] : before.mounts };
}

function switched(state: ClusterState): ClusterState {
  if (state.changes.marks.length === 0 || state.lastSnapshot === 0) return state;
  const changes: ImportingLog = { ...state.changes, isImporting: true };
  return { ...state, changes };
}

function imported(state: ClusterState, { files, isLast }: ImportCommand): Applied {
  const { isImporting, ...log } = state.changes as ImportingLog;
  if (!isImporting) return done(state, null);
  const writes = files.map(([path, afterSnapshot]) => ({ path, afterSnapshot, number: Infinity }));
  const later = laterWritesOf(state, writes);
  return done({ ...state, changes: { ...log, ...later, ...(!isLast && { isImporting }) } }, null);
}

function parseAny(serialized: string): ClusterState {
  const state = parseState(serialized);
  if (state.format >= CHANGES_FORMAT) return state;
  const log = { ...NO_CHANGES, ...state.changes };
  const recent = log.recent.map((it: Omit<Change, 'kind'>): Change => ({ kind: 'write', ...it }));
  const writers = writersOf({ changes: log }).map((it: Omit<Writer, 'mounts'>) => ({
    mounts: log.mounts,
    ...it,
  }));
  return { ...state, changes: { ...log, recent, writers, owed: owedOf(state) } };
}
