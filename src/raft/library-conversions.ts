/**
 * Converts between the classes and string ids of the Raft library and the types of Ringload. Each
 * conversion returns a new value, so that neither side keeps an object that the other one changes.
 */
import {
  ConfState,
  type Entry,
  HardState as LibraryHardState,
  Message,
  Snapshot,
  SnapshotMetadata,
  ridnone,
} from '@coaty/consensus.raft/ported/raftpb/raft.pb.js';
import {
  ErrCompacted,
  ErrUnavailable,
  type Storage,
} from '@coaty/consensus.raft/ported/storage.js';
import { logIndex, type RaftId, raftId, term } from '../base/ids.ts';
import type { Configuration, HardState, StoredRaftSnapshot } from './log/log-storage.ts';
import type { LogTail } from './log/log-tail.ts';
import type { WireMessage } from './wire-message.ts';

function toRid(id: RaftId | undefined): string {
  return id === undefined ? ridnone : String(id);
}

export function optionalId(rid: string): RaftId | undefined {
  return rid === ridnone ? undefined : raftId(Number(rid));
}

export function fromHardState(state: LibraryHardState): HardState {
  return {
    term: term(state.term),
    vote: optionalId(state.vote),
    commit: logIndex(state.commit),
  };
}

export function fromConfState(state: ConfState): Configuration {
  const ids = (rids: readonly string[]): RaftId[] =>
    rids.map((rid) => raftId(Number(rid))).sort((a, b) => a - b);
  return {
    voters: ids(state.voters),
    learners: ids(state.learners),
    votersOutgoing: ids(state.votersOutgoing),
    learnersNext: ids(state.learnersNext),
    autoLeave: state.autoLeave,
  };
}

function toConfState(configuration: Configuration): ConfState {
  return new ConfState({
    voters: configuration.voters.map(String),
    learners: configuration.learners.map(String),
    votersOutgoing: configuration.votersOutgoing.map(String),
    learnersNext: configuration.learnersNext.map(String),
    autoLeave: configuration.autoLeave,
  });
}

export function fromSnapshot(snapshot: Snapshot): StoredRaftSnapshot {
  return {
    index: logIndex(snapshot.metadata.index),
    term: term(snapshot.metadata.term),
    configuration: fromConfState(snapshot.metadata.confState),
    data: String(snapshot.data ?? ''),
  };
}

function toSnapshot(snapshot: StoredRaftSnapshot): Snapshot {
  return new Snapshot({
    data: snapshot.data,
    metadata: new SnapshotMetadata({
      index: snapshot.index,
      term: snapshot.term,
      confState: toConfState(snapshot.configuration),
    }),
  });
}

export function fromLibraryMessage(message: Message): WireMessage {
  return {
    type: message.type,
    to: raftId(Number(message.to)),
    from: raftId(Number(message.from)),
    term: term(message.term),
    logTerm: term(message.logTerm),
    index: logIndex(message.index),
    commit: logIndex(message.commit),
    reject: message.reject,
    rejectHint: logIndex(message.rejectHint),
    context: message.context === null ? null : String(message.context),
    entries: message.entries,
    snapshot: message.snapshot.isEmptySnap() ? undefined : fromSnapshot(message.snapshot),
  };
}

export function toLibraryMessage(message: WireMessage): Message {
  return new Message({
    type: message.type,
    to: String(message.to),
    from: String(message.from),
    term: message.term,
    logTerm: message.logTerm,
    index: message.index,
    commit: message.commit,
    reject: message.reject,
    rejectHint: message.rejectHint,
    context: message.context,
    entries: message.entries as Entry[],
    ...(message.snapshot ? { snapshot: toSnapshot(message.snapshot) } : {}),
  });
}

/** Gives the library access to the log in memory. */
export class TailStorage implements Storage {
  readonly #tail: LogTail;
  readonly #hardState: HardState;
  readonly #configuration: Configuration;

  constructor(tail: LogTail, hardState: HardState, configuration: Configuration) {
    this.#tail = tail;
    this.#hardState = hardState;
    this.#configuration = configuration;
  }

  InitialState(): ReturnType<Storage['InitialState']> {
    const { term: storedTerm, vote, commit } = this.#hardState;
    const hardState = new LibraryHardState({ term: storedTerm, vote: toRid(vote), commit });
    return [hardState, toConfState(this.#configuration), null];
  }

  Entries(from: number, until: number, maxSize: number): ReturnType<Storage['Entries']> {
    if (from < this.#tail.firstIndex) return [[], new ErrCompacted()];
    if (until > this.#tail.lastIndex + 1) return [[], new ErrUnavailable()];
    // The library asks for eight times its own limit and must not shorten the response, so an eighth
    // is returned.
    return [this.#tail.slice(from, until, maxSize / 8), null];
  }

  Term(index: number): ReturnType<Storage['Term']> {
    if (index < this.#tail.firstIndex - 1) return [0, new ErrCompacted()];
    const found = this.#tail.term(index);
    return found === undefined ? [0, new ErrUnavailable()] : [found, null];
  }

  LastIndex(): ReturnType<Storage['LastIndex']> {
    return [this.#tail.lastIndex, null];
  }

  FirstIndex(): ReturnType<Storage['FirstIndex']> {
    return [this.#tail.firstIndex, null];
  }

  Snapshot(): ReturnType<Storage['Snapshot']> {
    return [toSnapshot(this.#tail.snapshot), null];
  }
}
