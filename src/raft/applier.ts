/**
 * Applies committed entries and received snapshots to the state machine. It also keeps the current
 * configuration and decides when the log is due for compaction.
 */
import { RingloadError } from '../base/errors.ts';
import { type LogIndex, logIndex } from '../base/ids.ts';
import { invariant } from '../base/invariant.ts';
import type { StateMachine } from './consensus.ts';
import type { AppliedConfiguration, CoreReady } from './raft-core.ts';
import {
  type Configuration,
  ENTRY_TYPE,
  type LogEntry,
  type StoredRaftSnapshot,
} from './log/log-storage.ts';
import { entrySizeBytes } from './log/log-tail.ts';
import type { ConsensusTuning } from './options.ts';
import { openEnvelope } from './calls/proposals.ts';

export interface ApplierOptions {
  readonly stateMachine: StateMachine;
  readonly tuning: ConsensusTuning;
  /** The snapshot at the start of the log. The state machine has already restored it. */
  readonly snapshot: StoredRaftSnapshot;
  /** Applies a configuration entry in the library. */
  readonly configure: (entry: LogEntry) => AppliedConfiguration;
  /** Called with the result of each command and the id under which it was proposed. */
  readonly onResult: (id: string, result: unknown) => void;
  /** Called when a change of the configuration is applied, with the context of its proposal. */
  readonly onConfiguration: (context: string) => void;
}

export class Applier {
  readonly #options: ApplierOptions;
  #configuration: Configuration;
  #index: LogIndex;
  #bytesSinceSnapshot = 0;
  #isSnapshotDue = false;

  constructor(options: ApplierOptions) {
    this.#options = options;
    this.#configuration = options.snapshot.configuration;
    this.#index = options.snapshot.index;
  }

  get configuration(): Configuration {
    return this.#configuration;
  }

  /** Index of the last applied entry. */
  get index(): LogIndex {
    return this.#index;
  }

  apply({ snapshot, committed }: Pick<CoreReady, 'snapshot' | 'committed'>): void {
    if (snapshot) {
      this.#options.stateMachine.restore(snapshot.data, logIndex(snapshot.index));
      this.#configuration = snapshot.configuration;
      this.#index = snapshot.index;
      this.#bytesSinceSnapshot = 0;
    }
    for (const entry of committed) {
      invariant(
        entry.index === this.#index + 1,
        `entry ${entry.index} committed after entry ${this.#index}`,
      );
      this.#applyEntry(entry);
      this.#index = logIndex(entry.index);
      this.#bytesSinceSnapshot += entrySizeBytes(entry);
    }
  }

  /**
   * Whether the commit index has to be on the disk before the entry is applied. A removed member may stop for good as
   * soon as it learns of its removal. If the others then lost that index, they would wait for its vote for ever.
   */
  isLasting({ type, data }: LogEntry): boolean {
    if (type === ENTRY_TYPE.configuration) return true;
    const { stateMachine } = this.#options;
    return typeof data === 'string' && !!stateMachine.isLasting?.(openEnvelope(data).command);
  }

  /** @param since index of the snapshot at the start of the log. */
  isSnapshotDue(since: LogIndex): boolean {
    const { snapshotEveryEntries, snapshotEveryBytes } = this.#options.tuning;
    return (
      this.#isSnapshotDue ||
      this.#index - since >= snapshotEveryEntries ||
      this.#bytesSinceSnapshot >= snapshotEveryBytes
    );
  }

  snapshotStored(): void {
    this.#isSnapshotDue = false;
    this.#bytesSinceSnapshot = 0;
  }

  #applyEntry(entry: LogEntry): void {
    if (entry.type === ENTRY_TYPE.configuration) {
      const { configuration, context } = this.#options.configure(entry);
      this.#configuration = configuration;
      // A new member needs a snapshot that contains its own name, so take one now.
      this.#isSnapshotDue = true;
      if (context !== null) this.#options.onConfiguration(context);
    } else if (entry.type !== ENTRY_TYPE.normal) {
      throw new RingloadError(
        'data_corrupt',
        `raft log entry ${entry.index} has type ${entry.type}, which this version does not know`,
      );
    } else if (typeof entry.data === 'string') {
      const { id, command } = openEnvelope(entry.data);
      const { stateMachine } = this.#options;
      const result = stateMachine.apply(command, logIndex(entry.index));
      if (stateMachine.isMilestone?.(command)) this.#isSnapshotDue = true;
      this.#options.onResult(id, result);
    }
  }
}
