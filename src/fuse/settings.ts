/** What a mount is told and what it reports. Plain values: they pass between its processes. */
import type { RingPeer } from '../contract/values.ts';
import type { PeerStatus } from '../client/peer-choice.ts';

export interface FuseSettings {
  /** The directory of the cluster, without a trailing slash. */
  readonly path: string;
  /** Absolute, without symbolic links. */
  readonly mountpoint: string;
  /** Origins of the peers that the user named. */
  readonly peers: readonly string[];
  /** The daemon follows it. It replaces `token` if it can be read. */
  readonly tokenFile: string | undefined;
  readonly token: string | undefined;
  readonly caFile: string | undefined;
  /** The deadline of a request of the kernel, unless `write` has one, and of a daemon that stands still. */
  readonly timeoutMs: number;
  /** How long a listing outside a snapshot is trusted, and the version of a file that is not loaded. */
  readonly refreshMs: number;
  /** Limit for the bytes that the daemon holds ahead of readers. 0: it reads nothing ahead. */
  readonly readAheadBytes: number;
  /**
   * All processes of the mount may be killed at once, the watchdog too. Then no pages are stored ahead: a
   * store that waits for a queued READ would stay in the kernel for ever (`notifier.ts`).
   */
  readonly isKilledAtOnce?: boolean;
  readonly allowOther: boolean;
  /** The kernel runs no program of the mount. */
  readonly isNoExec?: boolean;
  readonly uid: number;
  readonly gid: number;
  /** The permission bits of all files, and of all directories. Default: 0644 and 0755. */
  readonly fileMode?: number | undefined;
  readonly dirMode?: number | undefined;
  /** Where the table of nodes lies, as a file without a name. */
  readonly stateDir: string;
  /** Undefined: the log goes to stderr. */
  readonly logFile: string | undefined;
  /** Absent: the mount is read-only. */
  readonly write?: WriteSettings | undefined;
  /** With it, `path` is in the own path of that snapshot. */
  readonly hold?: Hold;
}

export interface Hold {
  /** The directory as the user has named it. */
  readonly path: string;
  readonly id: string;
  readonly holder: string;
}

export interface WriteSettings {
  /** Where files lie while they are written, and how large they may be together. */
  readonly spoolDir: string;
  readonly spoolBytes: number;
  /** In the daemon it takes the place of `timeoutMs`. */
  readonly waitMs?: number | undefined;
  /** Stored files are loaded into the caches. */
  readonly keepsWritten: boolean;
  /** See `writing/uploads/output-pauses.ts`. Absent: its default. */
  readonly logPauseMaxMs?: number | undefined;
  /** The kernel checks no modes, so that a pod may write under any user id. */
  readonly isForAll?: boolean;
}

/** What the kernel of this host offers. */
export interface KernelFacts {
  /** Minor version of the protocol. */
  readonly minor: number;
  /** It can send the requests again that a dead daemon had taken (Linux 6.9). */
  readonly resends: boolean;
  /** The longest WRITE. Absent: 1 MiB. */
  readonly writeMaxBytes?: number;
}

/**
 * The first message of the keeper to a daemon. After an upgrade an old keeper sends it to a new daemon,
 * so fields may only be added, as optional ones.
 */
export interface DaemonOrder {
  readonly settings: FuseSettings;
  readonly kernel: KernelFacts;
  readonly keeperPid: number;
  readonly mountedAtMs: number;
  /** Daemons that have run before this one. */
  readonly restarts: number;
  /** The daemon inherits {@link LOCKS_FD}. A keeper of an older version leaves `flock` to the kernel. */
  readonly hasLocks?: true;
  /** The daemon may move the table of nodes to {@link SPARE_FD}. */
  readonly hasSpare?: boolean;
  /** The last that an earlier daemon has told the keeper. */
  readonly known?: KnownCluster | undefined;
}

/** What a daemon has learnt of its cluster. The peers of `--peer` may all be gone when its successor starts. */
export interface KnownCluster {
  readonly id: string | undefined;
  readonly ring: readonly RingPeer[];
}

/** Threads of a daemon's pool on a host with so many cores. */
export function poolSizeOf(coreCount: number): number {
  return Math.min(64, Math.max(8, 2 * coreCount));
}

/** Threads of a daemon that read the caches of peers on such a host. They may wait for disks. */
export function copyThreadMaxCountOf(coreCount: number): number {
  return Math.max(4, coreCount);
}

/** Descriptors that a daemon inherits. So does a keeper in the background; a watchdog gets the first. */
export const DEVICE_FD = 4;
export const TABLE_FD = 5;
export const LOCKS_FD = 6;
export const SPARE_FD = 7;
/** Only a daemon inherits this one. */
export const LEDGER_FD = 8;

/** The file in the root of a mount that has its {@link DaemonStatus}. It is not listed. */
export const STATUS_NAME = '~ringload-status';
/** Such a file with the waits of its readers. To open it may take seconds, because the cluster is asked. */
export const WAITS_NAME = '~ringload-waits';

/** Counted since the daemon started. */
export class Counters {
  requests = 0;
  failedRequests = 0;
  lookups = 0;
  listedPages = 0;
  /** Pages that span directories, which were fetched for lookups and walks. */
  namePages = 0;
  /** Names that the kernel has got before any program asked for them. */
  aheadNames = 0;
  reads = 0;
  readBytes = 0;
  /** Those of them whose requests the copying threads have taken by themselves. */
  grantedBytes = 0;
  /** Those that the reading threads have served. */
  pooledBytes = 0;
  /** Requests to peers for one range, and for many files or ranges. */
  rangeRequests = 0;
  batchRequests = 0;
  fetchedBytes = 0;
  /** Those of them that the daemon has read from the cache of a peer on this host. */
  placedBytes = 0;
  /** Bytes that were fetched ahead: in a file, around scattered reads, and among small files. */
  aheadInOrderBytes = 0;
  aheadScatteredBytes = 0;
  aheadFilesBytes = 0;
  /** Changed paths that peers have reported. */
  changes = 0;
  /** How often everything was dropped, because changes may have been missed. */
  resets = 0;
  /** Listed names that are shown under an alias. */
  aliases = 0;
  /** Uploads of written files that the store has confirmed. */
  storedFiles = 0;
  storedBytes = 0;
}

/** What a mount with `--write` has not stored, by paths. */
export interface WritingStatus {
  /** Output that was closed, and that the daemon still tries to store. */
  readonly unstored: readonly string[];
  /** Output that is still open. */
  readonly unsynced: readonly string[];
  /** Other open files, whose changes an unmount would drop. */
  readonly unclosed: readonly string[];
  /** The last files whose changes were dropped, as when their writer was killed. */
  readonly dropped: readonly string[];
  /** The last files whose changes have died with a daemon. */
  readonly died: readonly string[];
}

export interface DaemonStatus extends Partial<WritingStatus> {
  /** `connected`: a peer reports changes to this mount. `lost`: its snapshot was removed. */
  readonly state: 'connected' | 'disconnected' | 'lost';
  /** The peer that last reported changes was cut off, so files may be out of date. */
  readonly isCutOff?: true;
  readonly version: string;
  /** The keeper. Absent: it has ended, and nothing would start the daemon again. */
  readonly pid?: number;
  readonly daemonPid: number;
  readonly restarts: number;
  readonly mountedAtMs: number;
  readonly kernel: KernelFacts;
  readonly settings: Omit<FuseSettings, 'token'>;
  readonly peers: readonly PeerStatus[];
  readonly nodes: number;
  readonly tableBytes: number;
  readonly memoryBytes: number;
  readonly cpuMs: number;
  readonly pendingRequests: number;
  readonly counters: Readonly<Counters>;
  readonly lastError?: { readonly atMs: number; readonly message: string };
}

/** How long a daemon that is told to stop may take to remove the parts of its uploads from the store. */
export const STOP_MAX_MS = 10_000;
/** Longest wait for the last report of a daemon to its peer. */
export const LEAVE_MAX_MS = 1000;

export type KeeperOrder = FuseSettings & { readonly kernel: KernelFacts };
