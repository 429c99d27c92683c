/**
 * Wraps the Raft library in types of Ringload. Only this file and `library-conversions.ts` import the
 * library.
 *
 * `@coaty/consensus.raft` is etcd's raft ported to TypeScript. Only its deterministic RawNode is
 * used. This file converts its string ids, classes and printf logger, replaces its random source,
 * and avoids its defects: read-index responses and forwarded requests are never passed in (see
 * `wire-message.ts`), every message is decoded into new objects, configuration changes are V2 with
 * a non-null payload, and a configuration without voters is refused at once.
 *
 * Rule for the caller: between `ready()` and `advance()` only `applyConfiguration` may be called.
 * After any exception the member must stop and start again from its storage.
 */
import { Changer } from '@coaty/consensus.raft/ported/confchange/confchange.js';
import { type Logger as LibraryLogger, setLogger } from '@coaty/consensus.raft/ported/logger.js';
import { type Ready, SnapshotStatus } from '@coaty/consensus.raft/ported/node.js';
import {
  RaftConfig,
  ReadOnlyOption,
  StateType,
  noLimit,
} from '@coaty/consensus.raft/ported/raft.js';
import {
  ConfChangeSingle,
  ConfChangeType,
  ConfChangeV2,
  Entry,
  Message,
  MessageType,
} from '@coaty/consensus.raft/ported/raftpb/raft.pb.js';
import { RawNode } from '@coaty/consensus.raft/ported/rawnode.js';
import { type LogIndex, logIndex, type RaftId, raftId } from '../base/ids.ts';
import { invariant } from '../base/invariant.ts';
import type { Logger } from '../base/logger.ts';
import { randomInt } from '../base/random.ts';
import type { MembershipChange, RaftRole } from './consensus.ts';
import {
  type Configuration,
  ENTRY_TYPE,
  type HardState,
  type LogEntry,
  type StoredRaftSnapshot,
} from './log/log-storage.ts';
import {
  fromConfState,
  fromHardState,
  fromLibraryMessage,
  fromSnapshot,
  optionalId,
  TailStorage,
  toLibraryMessage,
} from './library-conversions.ts';
import type { LogTail } from './log/log-tail.ts';
import type { ConsensusOptions, ConsensusTuning } from './options.ts';
import type { WireMessage } from './wire-message.ts';

/**
 * `maxMessageBytes` must be bounded, because the library passes the entries of a message as arguments
 * of a call.
 */
export interface RaftCoreOptions
  extends
    Pick<ConsensusOptions, 'id' | 'random' | 'logger'>,
    Pick<
      ConsensusTuning,
      | 'electionTicks'
      | 'heartbeatTicks'
      | 'maxMessageBytes'
      | 'maxInflightMessages'
      | 'maxUncommittedBytes'
    > {
  readonly tail: LogTail;
  readonly hardState: HardState;
}

/** The work of one turn of the loop, in the order of the fields. */
export interface CoreReady {
  readonly hardState: HardState | undefined;
  readonly snapshot: StoredRaftSnapshot | undefined;
  readonly entries: readonly LogEntry[];
  /** True when the fields above must be durable before the messages are sent. */
  readonly mustSync: boolean;
  readonly messages: readonly WireMessage[];
  readonly committed: readonly LogEntry[];
  readonly readStates: readonly { readonly index: LogIndex; readonly context: string }[];
}

/** `full`: too many bytes of the log are not committed yet. */
export type ProposalOutcome = 'appended' | 'full' | 'not-leading';

/** The result of a committed change of the configuration. */
export interface AppliedConfiguration {
  readonly configuration: Configuration;
  /** The context of the proposal; null when the change has none. */
  readonly context: string | null;
}

const ROLES: Readonly<Record<number, RaftRole>> = {
  [StateType.StateFollower]: 'follower',
  [StateType.StateCandidate]: 'candidate',
  [StateType.StatePreCandidate]: 'candidate',
  [StateType.StateLeader]: 'leader',
};

const CHANGE_TYPES: Readonly<Record<MembershipChange['kind'], ConfChangeType>> = {
  'add-voter': ConfChangeType.ConfChangeAddNode,
  'add-learner': ConfChangeType.ConfChangeAddLearnerNode,
  demote: ConfChangeType.ConfChangeAddLearnerNode,
  remove: ConfChangeType.ConfChangeRemoveNode,
};

/** The default logger of the library hides errors or ends the process, so it is replaced. */
const throwingLogger: LibraryLogger = {
  infof() {},
  warningf() {},
  errorf() {},
  debugf() {},
  fatalf: fail,
  panicf: fail,
};
setLogger(throwingLogger);

export class RaftCore {
  /** Only for diagnosis and for tests that plant defects. */
  readonly rawNode: RawNode;
  readonly #id: RaftId;
  readonly #tail: LogTail;
  #ready: Ready | undefined;

  constructor(options: RaftCoreOptions) {
    this.#id = options.id;
    this.#tail = options.tail;
    const { configuration } = options.tail.snapshot;
    // The library copies the whole configuration for each member that it restores.
    const isSimple = configuration.votersOutgoing.length === 0 && configuration.learners.length > 0;
    const first = isSimple ? { ...configuration, learners: [] } : configuration;
    this.rawNode = RawNode.NewRawNode(
      new RaftConfig({
        id: String(options.id),
        electionTick: options.electionTicks,
        heartbeatTick: options.heartbeatTicks,
        storage: new TailStorage(options.tail, options.hardState, first),
        applied: options.tail.snapshot.index,
        maxSizePerMsg: options.maxMessageBytes,
        maxCommittedSizePerReady: noLimit,
        maxInflightMsgs: options.maxInflightMessages,
        maxUncommittedEntriesSize: options.maxUncommittedBytes,
        preVote: true,
        checkQuorum: true,
        readOnlyOption: ReadOnlyOption.ReadOnlySafe,
        disableProposalForwarding: true,
        logger: libraryLogger(options.logger),
      }),
    );
    if (isSimple) this.#restoreLearners(configuration.learners);
    const raft = this.rawNode.raft;
    raft.resetRandomizedElectionTimeout = () => {
      raft.randomizedElectionTimeout =
        raft.electionTimeout + randomInt(options.random, options.electionTicks);
    };
    raft.resetRandomizedElectionTimeout();
  }

  get term(): number {
    return this.rawNode.raft.term;
  }
  get isLeader(): boolean {
    return this.rawNode.raft.state === StateType.StateLeader;
  }
  get role(): RaftRole {
    const role = ROLES[this.rawNode.raft.state] ?? 'follower';
    const votes = this.rawNode.raft.prs.config.voters.ids().has(String(this.#id));
    return role === 'follower' && !votes ? 'learner' : role;
  }
  get leaderId(): RaftId | undefined {
    return optionalId(this.rawNode.raft.lead);
  }
  get commitIndex(): LogIndex {
    return logIndex(this.rawNode.raft.raftLog.committed);
  }
  /** True while an appended change is not applied. The library would ignore another one. */
  get hasPendingConfiguration(): boolean {
    const raft = this.rawNode.raft;
    return raft.pendingConfIndex > raft.raftLog.applied;
  }
  /** The member to which leadership is being transferred. Proposals are dropped meanwhile. */
  get transferTarget(): RaftId | undefined {
    return optionalId(this.rawNode.raft.leadTransferee);
  }
  /**
   * True when a leader can serve reads. A new leader must first commit an entry of its own term;
   * before that it does not know what is committed.
   */
  get canReadIndex(): boolean {
    return this.isLeader && this.rawNode.raft.committedEntryInCurrentTerm();
  }

  /** On the leader: the highest index known to be stored by each member. */
  matchIndex(): Map<RaftId, LogIndex> {
    const matches = new Map<RaftId, LogIndex>();
    if (!this.isLeader) return matches;
    for (const [id, progress] of this.rawNode.raft.prs.progress) {
      matches.set(raftId(Number(id)), logIndex(progress.match));
    }
    return matches;
  }

  tick(): void {
    this.rawNode.tick();
  }

  /** Sets the ticks of an election timeout, and of the leader's check of its quorum. */
  setElectionTicks(ticks: number): void {
    const { raft } = this.rawNode;
    raft.randomizedElectionTimeout += ticks - raft.electionTimeout;
    raft.electionTimeout = ticks;
  }

  /**
   * Number of ticks (>= 1) that this member may sleep: until a heartbeat or an election is due. A sleep
   * counts in full even if the process was stopped during it, so a voter sleeps for a part of its
   * timeout only. The rest is left to a leader that was stopped with it.
   */
  quietTicks(): number {
    const { raft } = this.rawNode;
    if (this.isLeader) {
      const untilHeartbeat = raft.heartbeatTimeout - raft.heartbeatElapsed;
      return Math.max(1, Math.min(untilHeartbeat, raft.electionTimeout - raft.electionElapsed));
    }
    if (!raft.promotable()) return raft.electionTimeout;
    const untilElection = raft.randomizedElectionTimeout - raft.electionElapsed;
    return Math.max(1, Math.min(untilElection, Math.floor(raft.electionTimeout / 2)));
  }

  /** On the leader: asks all members for a response, without waiting for the next tick. */
  heartbeat(): void {
    this.rawNode.raft.Step(new Message({ type: MessageType.MsgBeat, from: String(this.#id) }));
  }

  /** Starts an election without waiting for the timeout. */
  campaign(): void {
    this.rawNode.campaign();
  }

  step(message: WireMessage): void {
    // An error that is returned here concerns only this message: its sender is not a member.
    this.rawNode.step(toLibraryMessage(message));
  }

  /** Appends one entry for each payload, or nothing. */
  propose(payloads: readonly string[]): ProposalOutcome {
    const entries = payloads.map((data) => new Entry({ data }));
    if (this.#stepProposal(entries)) return 'appended';
    // The library does not say why it drops a proposal. A leader also does so during a transfer, and
    // after its own removal.
    const isMember = this.rawNode.raft.prs.progress.has(String(this.#id));
    const mayAppend = this.isLeader && isMember && this.transferTarget === undefined;
    return mayAppend ? 'full' : 'not-leading';
  }

  /**
   * Appends a change of the configuration. False when nothing was appended. Check {@link
   * hasPendingConfiguration} first.
   */
  proposeConfiguration(change: MembershipChange, context: string): boolean {
    const single = new ConfChangeSingle({
      type: CHANGE_TYPES[change.kind],
      nodeId: String(change.id),
    });
    const data = new ConfChangeV2({ changes: [single], context });
    return this.#stepProposal([new Entry({ type: ENTRY_TYPE.configuration, data })]);
  }

  /** Asks for a confirmed read index. `context` must be different for every call. */
  readIndex(context: string): void {
    this.rawNode.readIndex(context);
  }

  transferLeadership(to: RaftId): void {
    this.rawNode.transferLeader(String(to));
  }

  reportUnreachable(id: RaftId): void {
    this.rawNode.reportUnreachable(String(id));
  }

  reportSnapshot(id: RaftId, delivered: boolean): void {
    const status = delivered ? SnapshotStatus.SnapshotFinish : SnapshotStatus.SnapshotFailure;
    this.rawNode.reportSnapshot(String(id), status);
  }

  hasReady(): boolean {
    return this.rawNode.hasReady();
  }

  ready(): CoreReady {
    invariant(!this.#ready, 'one Ready at a time');
    const ready = this.rawNode.ready();
    this.#ready = ready;
    return {
      hardState: ready.hardState.isEmptyHardState() ? undefined : fromHardState(ready.hardState),
      snapshot: ready.snapshot.isEmptySnap() ? undefined : fromSnapshot(ready.snapshot),
      entries: ready.entries,
      mustSync: ready.mustSync,
      messages: ready.messages.map(fromLibraryMessage),
      committed: ready.committedEntries,
      readStates: ready.readStates.map((state) => ({
        index: logIndex(state.index),
        context: String(state.requestCtx),
      })),
    };
  }

  /** @throws InvariantError when the change leaves no voter. */
  applyConfiguration(entry: LogEntry): AppliedConfiguration {
    const change = new ConfChangeV2(
      (entry.data ?? {}) as ConstructorParameters<typeof ConfChangeV2>[0],
    );
    // Read the context first: the library clears it while it applies the change.
    const context: unknown = change.context;
    const configuration = fromConfState(this.rawNode.applyConfChange(change));
    invariant(configuration.voters.length > 0, `no voters are left after entry ${entry.index}`);
    return { configuration, context: typeof context === 'string' ? context : null };
  }

  advance(): void {
    invariant(this.#ready, 'advance without ready');
    const ready = this.#ready;
    this.#ready = undefined;
    this.rawNode.advance(ready);
  }

  /** The term of an applied entry that is still in the log. */
  termAt(index: number): number {
    const found = this.#tail.term(index);
    invariant(found !== undefined, `the term of entry ${index} is unknown`);
    return found;
  }

  #restoreLearners(learners: readonly RaftId[]): void {
    const { raft } = this.rawNode;
    const type = CHANGE_TYPES['add-learner'];
    const changes = learners.map((id) => new ConfChangeSingle({ type, nodeId: String(id) }));
    const changer = new Changer(raft.prs, raft.raftLog.lastIndex());
    const [config, progress, error] = changer.simple(...changes);
    if (error) throw error;
    raft.switchToConfig(config, progress);
  }

  #stepProposal(entries: Entry[]): boolean {
    const message = new Message({ type: MessageType.MsgProp, from: String(this.#id) });
    message.entries = entries;
    return this.rawNode.raft.Step(message) === null;
  }
}

function libraryLogger(logger: Logger): LibraryLogger {
  return {
    infof: (format, ...values: unknown[]) => {
      logger.debug(formatted(format, values));
    },
    warningf: (format, ...values: unknown[]) => {
      logger.debug(formatted(format, values));
    },
    errorf: (format, ...values: unknown[]) => {
      logger.error(formatted(format, values));
    },
    debugf() {},
    fatalf: fail,
    panicf: fail,
  };
}

function fail(format: string, ...values: unknown[]): never {
  invariant(false, `raft: ${formatted(format, values)}`);
}

function formatted(format: string, values: readonly unknown[]): string {
  let next = 0;
  return format.replaceAll(/%[a-z]/g, () => String(values[next++]));
}
