/** The parts and limits of a Raft member, with the defaults of the limits. */
import { RingloadError } from '../base/errors.ts';
import type { Clock } from '../base/clock.ts';
import type { RaftId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { Random } from '../base/random.ts';
import { KIB, MIB } from '../base/units.ts';
import type { RaftTransport, StateMachine } from './consensus.ts';
import type { LogStorage } from './log/log-storage.ts';

export interface ConsensusTuning {
  /** Length of a tick. Default 100 ms, about a hundred times a round trip within one site. */
  readonly tickMs: number;
  /** Ticks between heartbeats. Default 1. */
  readonly heartbeatTicks: number;
  /**
   * Ticks without a leader before an election. Each member adds a random time, up to as much again.
   * Default 10: a leader that stalls for half a second stays leader, and a dead one is replaced
   * within two seconds.
   */
  readonly electionTicks: number;
  /** Applied entries after which the log is compacted. Default 10,000. */
  readonly snapshotEveryEntries: number;
  /** Bytes of applied entries after which the log is compacted. Default 64 MiB. */
  readonly snapshotEveryBytes: number;
  /**
   * Entries that are kept before a snapshot, so that a slow follower does not need the snapshot.
   * Default 2,000.
   */
  readonly keepTailEntries: number;
  /** Number of append messages to a follower that may be unacknowledged. Default 256. */
  readonly maxInflightMessages: number;
  /** Largest size of the entries in one message. Default 64 KiB. */
  readonly maxMessageBytes: number;
  /** Largest command, in characters. Default 1 MiB. */
  readonly maxCommandBytes: number;
  /**
   * Largest number of pending proposals. Further ones are refused as overloaded. Default 16,384.
   */
  readonly maxPendingProposals: number;
  /**
   * Largest size of the commands that the leader has appended and that are not committed, and of those
   * that wait to be appended. Further ones are refused. Default 64 MiB each.
   */
  readonly maxUncommittedBytes: number;
  /** Largest number of pending read barriers. Default 16,384. */
  readonly maxPendingReads: number;
  /**
   * Largest number and total size of commands that are appended together. Default 4,096 and 4 MiB.
   */
  readonly maxBatchEntries: number;
  readonly maxBatchBytes: number;
  /**
   * Largest number and total size of messages that wait for a slow disk. Further ones are dropped.
   * Default 4,096 and 64 MiB.
   */
  readonly maxQueuedMessages: number;
  readonly maxQueuedBytes: number;
  /**
   * Ticks after which a snapshot counts as lost if the transport reports neither progress nor its
   * outcome. Default 600 (1 min).
   */
  readonly snapshotTimeoutTicks: number;
  /** Number of entries that a learner may lack when it gets a vote. Default 1,000. */
  readonly promoteLagEntries: number;
  /** Time in ms that `stop` waits for a disk that does not respond. Default 5 s. */
  readonly stopTimeoutMs: number;
}

export const DEFAULT_TUNING: ConsensusTuning = {
  tickMs: 100,
  heartbeatTicks: 1,
  electionTicks: 10,
  snapshotEveryEntries: 10_000,
  snapshotEveryBytes: 64 * MIB,
  keepTailEntries: 2_000,
  maxInflightMessages: 256,
  maxMessageBytes: 64 * KIB,
  maxCommandBytes: MIB,
  maxPendingProposals: 16_384,
  maxUncommittedBytes: 64 * MIB,
  maxPendingReads: 16_384,
  maxBatchEntries: 4_096,
  maxBatchBytes: 4 * MIB,
  maxQueuedMessages: 4_096,
  maxQueuedBytes: 64 * MIB,
  snapshotTimeoutTicks: 600,
  promoteLagEntries: 1_000,
  stopTimeoutMs: 5_000,
};

/** Where the log of a member comes from. */
export type ConsensusStart =
  /**
   * The first member, or one of several first members that all name the same voters and have equal,
   * new state machines. If it is repeated after a crash, the existing log is continued.
   */
  | { readonly kind: 'bootstrap'; readonly voters: readonly RaftId[] }
  /**
   * A new member. It starts empty and waits until a leader that has added it sends a snapshot. It
   * can be repeated after a crash, too.
   */
  | { readonly kind: 'join' }
  /**
   * Continue the stored log. It is an error when there is none: a member that has lost its disk
   * needs a new id.
   */
  | { readonly kind: 'restart' };

export interface ConsensusOptions extends Partial<ConsensusTuning> {
  readonly id: RaftId;
  readonly start: ConsensusStart;
  /** Closed by `stop`. */
  readonly storage: LogStorage;
  /** A new state machine. It is restored and brought up to date before the member runs. */
  readonly stateMachine: StateMachine;
  readonly transport: RaftTransport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** @throws config_invalid */
export function tuningOf(options: ConsensusOptions): ConsensusTuning {
  const tuning: ConsensusTuning = { ...DEFAULT_TUNING, ...options };
  for (const name of Object.keys(DEFAULT_TUNING) as (keyof ConsensusTuning)[]) {
    const least = name === 'keepTailEntries' || name === 'promoteLagEntries' ? 0 : 1;
    if (!(tuning[name] >= least)) {
      throw new RingloadError('config_invalid', `raft option ${name} is ${tuning[name]}`);
    }
  }
  if (tuning.electionTicks < 3 * tuning.heartbeatTicks) {
    throw new RingloadError(
      'config_invalid',
      `raft option electionTicks (${tuning.electionTicks}) has to be at least three times ` +
        `heartbeatTicks (${tuning.heartbeatTicks})`,
    );
  }
  return tuning;
}
