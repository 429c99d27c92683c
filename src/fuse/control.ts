/** What the command line does with mounts: start one in the background, ask for its status, end it. */
import { execFile } from 'node:child_process';
import type { WaitStatus } from './reading/mount-waits.ts';
import { closeSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import {
  fromWireError,
  invalidArgument,
  RingloadError,
  toWireError,
  type WireError,
} from '../base/errors.ts';
import { shell } from '../base/text/shell.ts';
import { keep, openFuseMount, startRole } from './keeper.ts';
import { openLogFile } from './log.ts';
import {
  type DaemonStatus,
  DEVICE_FD,
  type KeeperOrder,
  LOCKS_FD,
  type FuseSettings,
  SPARE_FD,
  STATUS_NAME,
  TABLE_FD,
  WAITS_NAME,
} from './settings.ts';
import {
  abortDevice,
  detachOwn,
  deviceAt,
  listFuseMounts,
  type FuseMountEntry,
  system,
  unmountDevice,
} from './kernel/system.ts';

export { keep };
export { runWatchdog } from './watchdog.ts';

/**
 * `waiting`: the daemon responds, but the kernel lets no lookup of the status pass a call that changes a name in the
 * top directory. `unresponsive`: no response within 5 s. `dead`: both processes have ended, and the mount has to be
 * unmounted or mounted again. `forbidden`: it is another user's.
 */
type Trouble = 'waiting' | 'unresponsive' | 'dead' | 'forbidden';

export type FuseMountStatus = Omit<FuseMountEntry, 'root'> &
  (DaemonStatus | { readonly state: Trouble });

const STATUS_TIMEOUT_MS = 5000;

export function isMounted(path: string): boolean {
  return listFuseMounts().some(({ mountpoint }) => mountpoint === path);
}

/** As the kernel lists it. A mount that is dead or hangs is not touched for this. */
export function mountpointOf(typed: string): string {
  const absolute = resolve(typed);
  try {
    const inParent = join(realpathSync(dirname(absolute)), basename(absolute));
    return isMounted(inParent) ? inParent : realpathSync(absolute);
  } catch {
    return absolute === '/' ? absolute : join(mountpointOf(dirname(absolute)), basename(absolute));
  }
}

/** Takes a dead mount away. @throws if a mount cannot be made there */
export async function prepareMountpoint(mountpoint: string): Promise<void> {
  system();
  const [there] = await statusOfFuseMounts(mountpoint);
  if (there?.state === 'dead') unmountDevice(mountpoint, true);
  else if (there?.state === 'forbidden') {
    const message = `${mountpoint} is in use: another user has mounted ${there.path} at it, perhaps in a job that was killed; give each job a directory of its own, or let that user or root run: ${shell`ringload fuse unmount ${mountpoint}`}`;
    throw new RingloadError('conflict', message);
  } else if (there) {
    const hint = there.state === 'unresponsive' ? ', and hangs: use fuse unmount --force' : '';
    throw new RingloadError(
      'conflict',
      `${mountpoint} is in use: ${there.path} is mounted at it${hint}`,
    );
  }
  if (statSync(mountpoint, { throwIfNoEntry: false })?.isDirectory() === false) {
    throw invalidArgument(`${mountpoint} is not a directory`);
  }
}

/**
 * Mounts, and starts a keeper that outlives this process. Resolves with its id when requests are served.
 * The keeper cannot mount: it leaves the process group, and an automount makes all other groups wait.
 */
export async function mountInBackground(settings: FuseSettings, logFile: string): Promise<number> {
  const logFd = openLogFile(logFile);
  const { fds, kernel } = openFuseMount(settings);
  const device = deviceAt(settings.mountpoint);
  const keeper = startRole('keeper', logFd, ...fds);
  for (const fd of [logFd, ...fds]) closeSync(fd);
  keeper.send({ ...settings, logFile, kernel });
  return new Promise<number>((ready, fail) => {
    keeper.once('error', fail).once('message', ({ error }: { error?: WireError }) => {
      if (error) fail(fromWireError(error));
      else ready(keeper.pid ?? 0);
    });
    keeper.once('close', () => {
      fail(new RingloadError('internal', `the mount has ended at once: ${logFile} says why`));
    });
  })
    .catch((thrown: unknown) => {
      // A keeper that reports an error has unmounted. One that has died has not.
      detachOwn(settings.mountpoint, device);
      throw thrown;
    })
    .finally(() => {
      if (keeper.connected) keeper.disconnect();
      keeper.unref();
    });
}

/** The other side of {@link mountInBackground}. */
export async function runKeeper({ kernel, ...settings }: KeeperOrder): Promise<void> {
  const report = (message: object): void => {
    if (process.connected) process.send?.(message, () => undefined);
  };
  try {
    await keep(settings, () => report({}), {
      fds: [DEVICE_FD, TABLE_FD, LOCKS_FD, SPARE_FD],
      kernel,
    });
  } catch (thrown) {
    report({ error: toWireError(thrown) });
    throw thrown;
  }
}

/** @param mountpoint undefined: all mounts that this process sees */
export function statusOfFuseMounts(mountpoint?: string): Promise<FuseMountStatus[]> {
  const entries = listFuseMounts().filter(
    (entry) => entry.root === '/' && entry.mountpoint === (mountpoint ?? entry.mountpoint),
  );
  // Of mounts at one folder, only the last can be reached.
  const reachable = new Map(entries.map((entry) => [entry.mountpoint, entry]));
  return Promise.all(
    [...reachable.values()].map(async ({ root: _root, ...entry }) => ({
      ...entry,
      ...(await readStatus<DaemonStatus>(join(entry.mountpoint, STATUS_NAME))),
    })),
  );
}

/** Undefined: the mount does not tell. */
export async function waitsOf(mount: FuseMountStatus): Promise<WaitStatus | undefined> {
  if (!('version' in mount)) return undefined;
  const status = await readStatus<WaitStatus>(join(mount.mountpoint, WAITS_NAME));
  return 'reader' in status ? status : undefined;
}

async function readStatus<Status>(file: string): Promise<Status | { state: Trouble }> {
  let probe: Promise<Output | undefined> | undefined;
  // `statfs` reaches the daemon without a lock.
  const timer = setTimeout(() => {
    probe = outputOf('stat', ['-f', dirname(file)], STATUS_TIMEOUT_MS / 2);
  }, STATUS_TIMEOUT_MS / 2);
  const output = await outputOf('cat', [file], STATUS_TIMEOUT_MS);
  clearTimeout(timer);
  if (!output) return { state: (await probe)?.isOk === true ? 'waiting' : 'unresponsive' };
  const { isOk, text, why } = output;
  if (isOk && text.endsWith('\n')) return JSON.parse(text) as Status;
  if (/not connected|connection abort/i.test(why)) return { state: 'dead' };
  return { state: why.includes('denied') ? 'forbidden' : 'unresponsive' };
}

interface Output {
  readonly isOk: boolean;
  readonly text: string;
  readonly why: string;
}

/** A thread that waits for a mount would keep this process from ending. Undefined: the program is late. */
function outputOf(program: string, words: string[], maxMs: number): Promise<Output | undefined> {
  return new Promise((done) => {
    const options = { env: { ...process.env, LC_ALL: 'C' }, maxBuffer: Infinity };
    const child = execFile(program, words, options, (error, text, why) => {
      clearTimeout(timer);
      done({ isOk: !error, text, why });
    });
    const timer = setTimeout(() => {
      child.kill('SIGKILL');
      for (const stream of child.stdio) stream?.destroy();
      child.unref();
      done(undefined);
    }, maxMs);
  });
}

/** The processes of the mount end by themselves. @throws not_found, conflict */
export function unmount(mountpoint: string, how: { isLazy: boolean; isForced: boolean }): void {
  if (!isMounted(mountpoint)) throw notMounted(mountpoint);
  const device = deviceAt(mountpoint);
  if (!how.isForced) {
    unmountDevice(mountpoint, how.isLazy);
    return;
  }
  abortDevice(mountpoint);
  detachOwn(mountpoint, device);
}

export function notMounted(mountpoint: string): RingloadError {
  return new RingloadError('not_found', `Ringload has no mount at ${mountpoint}`);
}
