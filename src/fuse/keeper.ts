/**
 * The parent of a mount. A mount lives as long as some process has its descriptor, so this one holds the
 * descriptor, the table of nodes, the locks and the ledger of writes. It does little else: it starts the daemon, and starts it again when
 * it has died or stands still, or on SIGHUP. Requests wait meanwhile. The daemon is started from the
 * program's files, so after an upgrade it is the new one.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, ftruncateSync, openSync, readFileSync, unlinkSync } from 'node:fs';
import { writeFileSync, writevSync } from 'node:fs';
import { access, constants as modes } from 'node:fs/promises';
import { constants } from 'node:os';
import { join, resolve } from 'node:path';
import { usableCpuCount } from '../base/limits/process-limits.ts';
import { backoff } from '../base/clock.ts';
import { errorFields, RingloadError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { mountLogger, openLogFile } from './log.ts';
import {
  IN_HEAD_BYTES,
  negotiate,
  notifications,
  REQUEST_MAX_BYTES,
  responseHead,
  TRANSFER_MAX_BYTES,
  whyUnfit,
} from './kernel/protocol.ts';
import { type DaemonOrder, type KernelFacts, type FuseSettings, poolSizeOf } from './settings.ts';
import { LEAVE_MAX_MS, STOP_MAX_MS } from './settings.ts';
import {
  detachOwn,
  deviceAt,
  failRequests,
  mountDevice,
  openInMemory,
  pipedWriteMaxBytes,
  stopBlocking,
  system,
  unmountDevice,
  writeToKernel,
} from './kernel/system.ts';
import { holdsTable } from './nodes/table-file.ts';
import { startWatchdog } from './watchdog.ts';

const ROOT_ATTEMPT_MAX_COUNT = 10;
const CHECK_MS = 100;
/** A daemon that sends no heartbeat for this time, and for the deadline of a request, is killed. */
const SILENCE_MIN_MS = 10_000;
/** A new daemon first reads the table of nodes, and the host may be busy. */
const START_MAX_MS = 60_000;

/** The arguments of Node that run the program again, in a role that has no command for people. */
function wordsOfRole(role: 'keeper' | 'daemon' | 'watchdog'): string[] {
  // Without a limit, the garbage of a long listing would grow to a multiple of what is in use.
  const flags = role === 'daemon' ? ['--max-old-space-size=512'] : [];
  return [...process.execArgv, ...flags, resolve(process.argv[1] ?? ''), 'fuse', 'run', role];
}

export function startRole(role: 'keeper' | 'daemon', stderr: number, ...fds: number[]) {
  return spawn(process.execPath, wordsOfRole(role), {
    cwd: '/',
    env: { UV_THREADPOOL_SIZE: String(poolSizeOf(usableCpuCount())), ...process.env },
    // The signals of a terminal are not meant for it.
    detached: true,
    stdio: ['ignore', 'ignore', stderr, 'ipc', ...fds],
  });
}

type FuseFds = readonly [deviceFd: number, tableFd: number, locksFd: number, spareFd: number];

interface OpenMount {
  readonly fds: FuseFds;
  readonly kernel: KernelFacts;
}

/**
 * Mounts. The files are made first, since the mount may cover their folder.
 * @throws config_invalid if this host does not allow the mount
 */
export function openFuseMount(settings: FuseSettings): OpenMount {
  const files = [
    openNameless(settings.stateDir),
    openSmall(settings),
    openSmall(settings),
  ] as const;
  const fds = [mountDevice(settings), ...files] as const;
  try {
    // Before anything else: in gVisor, even a read of the table of mounts waits for a response.
    return { fds, kernel: handshake(fds[0], settings) };
  } catch (thrown) {
    for (const fd of fds) closeSync(fd);
    unmountDevice(settings.mountpoint, true);
    throw thrown;
  }
}

/**
 * Mounts, and resolves when the file system was unmounted, by SIGINT or SIGTERM too.
 * @param onReady called once, when requests are served
 * @param mount one that another process has just made
 * @throws config_invalid if this host does not allow the mount
 */
export async function keep(
  settings: FuseSettings,
  onReady: () => void,
  mount = openFuseMount(settings),
): Promise<void> {
  const { fds, kernel } = mount;
  const [deviceFd, tableFd] = fds;
  const device = deviceAt(settings.mountpoint);
  let logger: Logger | undefined;
  let lineFds: number[] = [];
  try {
    logger = mountLogger(settings);
    if (settings.write && !/^ino:/m.test(readFileSync(`/proc/self/fdinfo/${tableFd}`, 'latin1'))) {
      const message = '--write needs Linux 5.14 or newer, which reports whose descriptor is closed';
      throw new RingloadError('config_invalid', message);
    }
    logger.info('mounted', { path: settings.path, pid: process.pid });
    lineFds = startWatchdog(deviceFd, [process.execPath, ...wordsOfRole('watchdog')]);
    await new Keeper({ settings, kernel, fds, lineFds, logger }).run(() => {
      void untilRootHasMode(settings.mountpoint).then(onReady);
    });
  } finally {
    try {
      detachOwn(settings.mountpoint, device);
    } finally {
      for (const fd of [deviceFd, ...lineFds]) closeSync(fd);
    }
    logger?.info('unmounted');
    // Not before: the keeper has to stay small.
    if (settings.hold) await (await import('./hold.ts')).releaseHold(settings);
  }
}

function openSmall({ stateDir }: FuseSettings): number {
  return openInMemory() ?? openNameless(stateDir);
}

function openNameless(folder: string): number {
  const file = join(folder, `ringload-fuse-${randomUUID()}`);
  try {
    const fd = openSync(file, 'wx+', 0o600);
    unlinkSync(file);
    return fd;
  } catch (cause) {
    const { errno = 0 } = cause as NodeJS.ErrnoException;
    const isFull = [constants.errno.ENOSPC, constants.errno.EDQUOT].includes(-errno);
    const fd = isFull ? openInMemory() : undefined;
    if (fd !== undefined) return fd;
    const message = `create the table of nodes: ${(cause as Error).message}; name another directory with --state-dir`;
    throw new RingloadError('config_invalid', message, { cause });
  }
}

/** Responds to INIT, which the kernel has queued with the mount. */
function handshake(fd: number, settings: FuseSettings): KernelFacts {
  const request = Buffer.alloc(REQUEST_MAX_BYTES);
  system().read(fd, request, request.length);
  const writeMaxBytes = pipedWriteMaxBytes();
  const { response, kernel } = negotiate(request.subarray(IN_HEAD_BYTES), settings, writeMaxBytes);
  const reason = whyUnfit(request.subarray(IN_HEAD_BYTES));
  if (reason !== undefined) throw new RingloadError('config_invalid', reason);
  writevSync(fd, [responseHead(request.readBigUInt64LE(8), 0, response.length), response]);
  stopBlocking(fd);
  try {
    writeFileSync(
      `/sys/class/bdi/${deviceAt(settings.mountpoint) ?? ''}/read_ahead_kb`,
      `${TRANSFER_MAX_BYTES / 1024}`,
    );
  } catch {
    // Only root may. The kernel then asks for 128 KiB at a time.
  }
  return {
    ...kernel,
    writeMaxBytes,
    resends: kernel.resends && process.env['RINGLOAD_FUSE_RESEND'] !== 'off',
  };
}

interface KeeperParts {
  readonly settings: FuseSettings;
  readonly kernel: KernelFacts;
  readonly fds: FuseFds;
  /** To the watchdog. */
  readonly lineFds: readonly number[];
  readonly logger: Logger;
}

class Keeper {
  readonly #parts: KeeperParts;
  readonly #mountedAtMs = Date.now();
  readonly #stderr: number;
  readonly #ledgerFd: number;
  #daemon: ChildProcess | undefined;
  /** The daemon that SIGHUP has told to end. */
  #dismissed: ChildProcess | undefined;
  #known: DaemonOrder['known'];
  #startCount = 0;
  /** Daemons in a row that have ended before their second heartbeat. */
  #failedCount = 0;
  #startAtMs = 0;
  #killAtMs = Infinity;
  /** The last heartbeat. Undefined: no daemon has served yet. */
  #servedAtMs: number | undefined;

  constructor(parts: KeeperParts) {
    const { logFile } = parts.settings;
    this.#parts = parts;
    this.#ledgerFd = openSmall(parts.settings);
    this.#stderr = logFile === undefined ? process.stderr.fd : openLogFile(logFile);
  }

  async run(onReady: () => void): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    let endAtMs: number | undefined;
    const { write } = this.#parts.settings;
    // A daemon first takes leave of its peer, and removes the parts of its open files from the store.
    const endDaemon = (signal: NodeJS.Signals): void => {
      const daemon = this.#daemon;
      // The processes of `run` ignore SIGTERM.
      if (daemon?.connected === true) daemon.send('stop', () => undefined);
      daemon?.kill(signal);
    };
    process.on('SIGHUP', () => {
      this.#dismissed = this.#daemon;
      endDaemon(write ? 'SIGTERM' : 'SIGKILL');
    });
    try {
      await new Promise<void>((end, fail) => {
        const stop = (): void => {
          endAtMs ??= performance.now() + (write ? STOP_MAX_MS : LEAVE_MAX_MS);
          endDaemon('SIGTERM');
        };
        process.once('SIGINT', stop).once('SIGTERM', stop);
        const check = (): void => {
          if (endAtMs !== undefined) {
            if (!this.#daemon || hasEnded(this.#daemon) || performance.now() > endAtMs) end();
          } else if (!this.#check(onReady)) end();
          else if (!this.#daemon && this.#servedAtMs === undefined) {
            fail(new RingloadError('internal', 'the daemon does not start: its log says why'));
          }
        };
        timer = setInterval(check, CHECK_MS);
        check();
      });
    } finally {
      clearInterval(timer);
      this.#abandon();
    }
  }

  /** @returns false when the file system is unmounted */
  #check(onReady: () => void): boolean {
    const { settings, logger } = this.#parts;
    const nowMs = performance.now();
    const daemon = this.#daemon;
    if (daemon?.exitCode === 0) return false;
    if (daemon && hasEnded(daemon)) {
      const { pid, exitCode, signalCode } = daemon;
      const how = signalCode ?? exitCode ?? 'killed';
      if (daemon === this.#dismissed) logger.info('SIGHUP: another daemon starts', { pid });
      else logger.warn('the daemon has ended: another one starts', { pid, how });
      this.#abandon();
      this.#startAtMs = nowMs + (this.#failedCount > 1 ? backoff(this.#failedCount, 50, 2000) : 0);
      if (this.#servedAtMs === undefined) return true;
    } else if (daemon && nowMs > this.#killAtMs) {
      logger.error('the daemon stands still, and is killed', { pid: daemon.pid });
      daemon.kill('SIGKILL');
    }
    if (this.#daemon) return true;
    const isLate = nowMs - (this.#servedAtMs ?? nowMs) > settings.timeoutMs;
    if (isLate && this.#failedCount > 1 && !this.#failRequests()) return false;
    if (nowMs >= this.#startAtMs) this.#start(onReady);
    return true;
  }

  #start(onReady: () => void): void {
    const { settings, kernel, lineFds, logger } = this.#parts;
    const [deviceFd, tableFd, locksFd, spareFd] = this.#parts.fds;
    const hasSpare = !holdsTable(spareFd);
    const fds = [deviceFd, hasSpare ? tableFd : spareFd, locksFd, spareFd, this.#ledgerFd];
    const order: DaemonOrder = {
      settings,
      kernel,
      keeperPid: process.pid,
      mountedAtMs: this.#mountedAtMs,
      restarts: this.#startCount++,
      hasLocks: true,
      hasSpare,
      known: this.#known,
    };
    const daemon = (this.#daemon = startRole('daemon', this.#stderr, ...fds, ...lineFds));
    let beatCount = 0;
    this.#failedCount++;
    this.#killAtMs = performance.now() + START_MAX_MS;
    daemon.on('error', (thrown) => {
      logger.error('the daemon does not start', errorFields(thrown));
    });
    daemon.on('message', (beat: 'serving' | DaemonOrder['known']) => {
      if (beat !== 'serving') this.#known = beat;
      const isFirst = this.#servedAtMs === undefined;
      // A daemon that a request crashes at once does not count as serving.
      if (isFirst || ++beatCount > 1) {
        this.#servedAtMs = performance.now();
        this.#failedCount = 0;
      }
      this.#killAtMs = performance.now() + Math.max(SILENCE_MIN_MS, settings.timeoutMs);
      if (isFirst) onReady();
    });
    if (daemon.connected) daemon.send(order);
  }

  /** A killed daemon may linger, so nothing waits for it. */
  #abandon(): void {
    const daemon = this.#daemon;
    this.#daemon = undefined;
    daemon?.removeAllListeners('message').kill('SIGKILL');
    if (daemon?.connected === true) daemon.disconnect();
    daemon?.unref();
  }

  /** Responds to all requests with EIO. @returns false when the file system is unmounted */
  #failRequests(): boolean {
    const { fds, kernel, logger } = this.#parts;
    const [deviceFd, , locksFd] = fds;
    if (kernel.resends) writeToKernel(deviceFd, notifications.resend());
    const count = failRequests(deviceFd, constants.errno.EIO);
    if (count === 'ended') return false;
    if (count === 0) return true;
    logger.error('a request has failed: no daemon runs', { count });
    // It may have been the end of a lock, which would then be held for ever.
    ftruncateSync(locksFd);
    return true;
  }
}

/**
 * A thread of a killed daemon may wait in the kernel for a request that only the next daemon can respond
 * to. Until then the system reports no exit, and shows the process as a zombie.
 */
function hasEnded({ pid, exitCode, signalCode }: ChildProcess): boolean {
  if (pid === undefined || exitCode !== null || signalCode !== null) return true;
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    // The last field is the status for `wait`. After an orderly exit, the event follows.
    return fields[0] === 'Z' && Number(fields[49]) !== 0;
  } catch {
    return false;
  }
}

/**
 * `fusermount3` mounts with a root that nobody may enter. The kernel takes the mode from a GETATTR, unless a
 * notification overtakes the response. So the first access is made here, and not by a program.
 */
async function untilRootHasMode(mountpoint: string): Promise<void> {
  if (process.getuid?.() === 0) return;
  for (let count = 0; count < ROOT_ATTEMPT_MAX_COUNT; count++) {
    try {
      await access(mountpoint, modes.X_OK);
      return;
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'EACCES') return;
    }
  }
}
