/** The cluster state of this peer: applies the log to it, and tells listeners of every change. */
import { logIndex, type LogIndex } from '../../../base/ids.ts';
import { apply, parseCommand } from '../../state/apply/apply.ts';
import {
  EMPTY_STATE,
  parseState,
  serializeState,
  type ClusterState,
} from '../../state/cluster-state.ts';
import type { Command, CommandResult } from '../../state/commands.ts';
import type { StateMachine } from '../../../raft/consensus.ts';

/** Where a new state comes from. */
export interface StateChange {
  /** Of the last log entry in it. */
  readonly index: LogIndex;
  /** The state came as a snapshot, and may contain many changes. */
  readonly isSnapshot: boolean;
}

/** Without a command: the state was replaced as a whole. */
type EntryListener = (index: LogIndex, command?: string) => void;
type Listener = (state: ClusterState, change: StateChange) => void;

/** What commands and serialized states mean. */
export interface StateRules {
  readonly apply: (state: ClusterState, command: Command) => ReturnType<typeof apply>;
  readonly parse: typeof parseState;
}

export class ReplicatedState implements StateMachine {
  /** Of the last log entry that was applied, whatever it has changed. */
  lastEntry = logIndex(0);
  readonly #rules: StateRules;
  #state: ClusterState = EMPTY_STATE;
  #index = logIndex(0);
  readonly #listeners = new Set<Listener>();
  readonly #commandListeners: ((command: Command) => void)[] = [];
  readonly #entryListeners: EntryListener[] = [];

  constructor(rules: StateRules = { apply, parse: parseState }) {
    this.#rules = rules;
  }

  get current(): ClusterState {
    return this.#state;
  }

  /** Of the last log entry that has changed something. */
  get index(): LogIndex {
    return this.#index;
  }

  apply(text: string, index: LogIndex = this.#index): CommandResult {
    const command = parseCommand(text);
    const { state, result } = this.#rules.apply(this.#state, command);
    this.#set(state, { index, isSnapshot: false }, text);
    if (result.ok) for (const listener of this.#commandListeners) listener(command);
    return result;
  }

  /** A peer never goes back to an older snapshot than it has served, so the steps that switch them last. */
  isLasting(text: string): boolean {
    return text.includes('"step":');
  }

  /** After a switch of the cluster format, a stored log needs only the rules of the new one. */
  isMilestone(text: string): boolean {
    return text.includes('"kind":"cluster.useFormat"');
  }

  serialize(): string {
    return serializeState(this.#state);
  }

  restore(serialized: string, index: LogIndex = this.#index): void {
    this.#set(this.#rules.parse(serialized), { index, isSnapshot: true });
  }

  /** Called after every change, with the new state. */
  onChange(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Called after every command that was not refused, also if it has changed nothing. */
  onCommand(listener: (command: Command) => void): void {
    this.#commandListeners.push(listener);
  }

  /** Called for every entry, with the new state in place and before the listeners of changes. */
  onEntry(listener: EntryListener): void {
    this.#entryListeners.push(listener);
  }

  #set(state: ClusterState, change: StateChange, command?: string): void {
    const isSame = state === this.#state;
    this.#state = state;
    this.lastEntry = change.index;
    for (const listener of this.#entryListeners) listener(change.index, command);
    if (isSame) return;
    this.#index = change.index;
    for (const listener of this.#listeners) listener(state, change);
  }
}
