/**
 * The interface of the durable Raft log of a member.
 *
 * A storage has one {@link LogImage}: a snapshot, the hard state, and the entries after the
 * snapshot. Only two methods change it, each atomically: `persist` adds to the image, and
 * `replaceWith` replaces it. The driver makes one call at a time. Any rejection is final: the
 * member stops and nothing is retried, because after a failed sync the content of the disk is
 * unknown.
 */
import type { LogIndex, RaftId, Term } from '../../base/ids.ts';

/** Normal entries carry commands, configuration entries change the set of members. */
export const ENTRY_TYPE = { normal: 0, configuration: 2 } as const;

export type EntryData = string | Readonly<Record<string, unknown>> | null;

/** The shape is that of the library's entries, so that they need no conversion. */
export interface LogEntry {
  readonly term: number;
  readonly index: number;
  /** One of {@link ENTRY_TYPE}. */
  readonly type: number;
  /** A command envelope, a configuration change, or null for an entry without effect. */
  readonly data: EntryData;
}

export interface HardState {
  readonly term: Term;
  readonly vote: RaftId | undefined;
  readonly commit: LogIndex;
}

/**
 * The voters and the learners. The last three fields are used only during a joint configuration.
 */
export interface Configuration {
  readonly voters: readonly RaftId[];
  readonly learners: readonly RaftId[];
  readonly votersOutgoing: readonly RaftId[];
  readonly learnersNext: readonly RaftId[];
  readonly autoLeave: boolean;
}

/** The whole state after `index`. Index 0 is the empty state of a member that joins. */
export interface StoredRaftSnapshot {
  readonly index: LogIndex;
  readonly term: Term;
  readonly configuration: Configuration;
  /** The serialized state machine. */
  readonly data: string;
}

export interface LogImage {
  readonly snapshot: StoredRaftSnapshot;
  readonly hardState: HardState;
  /**
   * Contiguous entries. They start at `snapshot.index + 1`, or earlier when entries are kept for
   * slow followers. In the second case the first entry only gives the term before the second one.
   */
  readonly entries: readonly LogEntry[];
}

export interface LogBatch {
  readonly hardState: HardState;
  /** They replace all stored entries from the index of the first one on. */
  readonly entries: readonly LogEntry[];
  /** False when only the commit index changed, which may be lost in a crash. */
  readonly mustSync: boolean;
}

export interface LogStorage {
  /**
   * Reads the stored image. Called once, before any other method. Undefined when nothing was ever
   * stored.
   * @throws data_corrupt with file and offset; the member must not start.
   */
  load(): Promise<LogImage | undefined>;
  /** Resolves when the batch is durable. If `mustSync` is false, the batch may stay in memory. */
  persist(batch: LogBatch): Promise<void>;
  /**
   * Replaces the whole image: at the start of a log, at a compaction, or for a received snapshot.
   */
  replaceWith(image: LogImage): Promise<void>;
  /** Writes what is still in memory and closes the storage. */
  close(): Promise<void>;
}

export const EMPTY_CONFIGURATION: Configuration = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

/** Whether `id` is a member in `configuration`, with or without a vote. */
export function isMember(configuration: Configuration, id: RaftId): boolean {
  return (
    configuration.voters.includes(id) ||
    configuration.learners.includes(id) ||
    configuration.votersOutgoing.includes(id) ||
    configuration.learnersNext.includes(id)
  );
}

export interface LogFile {
  /** Appends all of `bytes`. A crash may lose them until `sync` has resolved. */
  append(bytes: Uint8Array): Promise<void>;
  /** Makes the content and the size durable. After a rejection the file must not be used. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/**
 * The file operations of the Raft log. The same log code runs on a real directory and, in tests, on
 * a simulated disk that loses or damages data that was not synced.
 *
 * The files of one directory. Names are file names without a path.
 */
export interface LogFiles {
  /** The name of a file in error messages. */
  describe(name: string): string;
  list(): Promise<readonly string[]>;
  read(name: string): Promise<Uint8Array>;
  /** Creates an empty file. An existing file of that name is emptied. */
  create(name: string): Promise<LogFile>;
  /**
   * Opens a file for appending after its first `sizeBytes` bytes. Later bytes are cut off durably.
   */
  openAt(name: string, sizeBytes: number): Promise<LogFile>;
  /**
   * Renames a file atomically. Durable after `syncDirectory`. If the file is open, it stays usable.
   */
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  syncDirectory(): Promise<void>;
}
