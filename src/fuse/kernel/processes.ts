/**
 * What `/proc` says about the thread behind a request.
 *
 * The kernel sends the same FLUSH for every descriptor that goes away: for a `close`, for a copy that a
 * shell has made, and for a process that is killed. The thread waits for the response, so its entry in
 * `/proc` is still there and tells them apart.
 */
import { constants, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { constants as system } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';

/** `failed`: it exits with a status other than 0. */
export type ProcessFate = 'running' | 'exited' | 'failed' | 'killed';

export interface WrittenFile {
  /** Of the mount, as `mountinfo` has it. */
  readonly device: string | undefined;
  readonly inode: number;
}

const PF_EXITING = 4;
/** Fields of `stat`, counted from the one behind the name. */
const [PARENT_AT, FLAGS_AT, EXIT_CODE_AT] = [1, 6, 49];

/** The numbers of system calls. `renames` are `rename` and `renameat`, which have no flags. `stats` are all that give times. */
const CALLS = new Map([
  [
    'x64',
    {
      renames: ['82', '264'],
      renameat2: '316',
      open: '2',
      openat: '257',
      rmdir: '84',
      unlinkat: '263',
      stats: ['4', '5', '6', '262', '332'],
    },
  ],
  [
    'arm64',
    {
      renames: ['38'],
      renameat2: '276',
      open: undefined,
      openat: '56',
      rmdir: undefined,
      unlinkat: '35',
      stats: ['79', '80', '291'],
    },
  ],
]).get(process.arch);
/** Its flags are in the memory of the program. */
const OPENAT2 = '437';
const O_PATH = 0o1000_0000;
const AT_REMOVEDIR = 0x200;
const LOOK_MAX_COUNT = 3;

const KILL = maskOf('SIGKILL');
/** Any other signal ends a process that has no handler for it. */
const HARMLESS =
  maskOf('SIGCHLD', 'SIGCONT', 'SIGURG', 'SIGWINCH') |
  maskOf('SIGSTOP', 'SIGTSTP', 'SIGTTIN', 'SIGTTOU');

/** Whether a signal ends the thread before it can see the result of its call. False if that is unknown. */
export function isBeingKilled(threadId: number): boolean {
  return orElse(false, () => {
    // A `/proc` of another namespace has other threads under these ids.
    if (threadId === 0 || readlinkSync('/proc/self') !== String(process.pid)) return false;
    const status = readFileSync(`/proc/${threadId}/status`, 'latin1');
    const field = (name: string): bigint =>
      BigInt(`0x${new RegExp(`^${name}:\\s*(\\w+)`, 'm').exec(status)?.[1] ?? '0'}`);
    // A debugger may discard a signal.
    const isTraced = field('TracerPid') !== 0n;
    const fatal = isTraced
      ? KILL
      : ~(HARMLESS | field('SigBlk') | field('SigIgn') | field('SigCgt'));
    if (((field('SigPnd') | field('ShdPnd')) & fatal) !== 0n) return true;
    // A thread without memory is exiting. Reading `stat` of any other one could wait for its `exec`.
    return field('VmSize') === 0n && fateOf(threadId) === 'killed';
  });
}

/** Whether the thread waits in a rename without flags. False if the daemon may not trace it. */
export async function isInRename(threadId: number): Promise<boolean> {
  const [number = '', ...given] = await callOf(threadId);
  return CALLS?.renames.includes(number) || (number === CALLS?.renameat2 && given[4] === '0x0');
}

/** Whether the thread waits in an open that does not ask for a directory. False if the daemon may not trace it. */
export async function isOpeningFile(threadId: number): Promise<boolean> {
  return opensWithout(await callOf(threadId), 0);
}

/** Whether the thread waits in an open that lets it read what the file has. Undefined if the daemon may not trace it. */
export async function isOpeningToRead(threadId: number): Promise<boolean | undefined> {
  const call = await callOf(threadId);
  if (!/^\d+$/.test(call[0] ?? '') || call[0] === OPENAT2) return undefined;
  return opensWithout(call, constants.O_WRONLY | constants.O_TRUNC | constants.O_EXCL);
}

/** Whether the call is the open of a file, with none of these flags. */
function opensWithout([number = '', ...given]: readonly string[], flags: number): boolean {
  if (number !== CALLS?.openat && number !== CALLS?.open) return false;
  const own = Number(given[number === CALLS.open ? 1 : 2]);
  return (own & (flags | constants.O_DIRECTORY | O_PATH)) === 0;
}

/** Whether the thread waits in the removal of a directory. Undefined if the daemon may not trace it. */
export async function isRemovingDirectory(threadId: number): Promise<boolean | undefined> {
  const [number = '', ...given] = await callOf(threadId);
  if (!/^\d+$/.test(number)) return undefined;
  return (
    number === CALLS?.rmdir || (number === CALLS?.unlinkat && Number(given[2]) === AT_REMOVEDIR)
  );
}

/** Whether the thread waits in a call that gives it the times of a file. Undefined if the daemon may not trace it. */
export async function isInStat(threadId: number): Promise<boolean | undefined> {
  const [number = ''] = await callOf(threadId);
  return /^\d+$/.test(number) ? CALLS?.stats.includes(number) : undefined;
}

/** The number of the system call in which the thread waits, and its arguments. */
async function callOf(threadId: number, lookCount = 1): Promise<string[]> {
  if (threadId === 0 || !orElse(false, () => readlinkSync('/proc/self') === String(process.pid)))
    return [];
  const call = await readFile(`/proc/${threadId}/syscall`, 'latin1').catch(() => '');
  // It has sent its request, and does not sleep yet.
  if (call.startsWith('running') && lookCount < LOOK_MAX_COUNT)
    return delay(lookCount).then(() => callOf(threadId, lookCount + 1));
  return call.split(' ');
}

function maskOf(...names: readonly NodeJS.Signals[]): bigint {
  return names.reduce((mask, name) => mask | (1n << BigInt(system.signals[name] - 1)), 0n);
}

/** The id of a thread's process. Undefined: the daemon may not inspect it. */
export function processOf(threadId: number): number | undefined {
  try {
    // This needs the same right as the exit code, which reads as 0 without it.
    readlinkSync(`/proc/${threadId}/ns/pid`);
    const [, id] = /^Tgid:\s*(\d+)/m.exec(readFileSync(`/proc/${threadId}/status`, 'latin1')) ?? [];
    return id === undefined ? undefined : Number(id);
  } catch {
    return undefined;
  }
}

/** @throws if the thread is gone */
export function fateOf(threadId: number): ProcessFate {
  const fields = statOf(threadId);
  if ((Number(fields[FLAGS_AT]) & PF_EXITING) === 0) return 'running';
  const code = Number(fields[EXIT_CODE_AT]);
  if (code === 0) return 'exited';
  return (code & 0x7f) === 0 ? 'failed' : 'killed';
}

/** 0 if the thread is gone. */
export function parentOf(threadId: number): number {
  return orElse(0, () => Number(statOf(threadId)[PARENT_AT]));
}

/** Whether a thread has a descriptor that can write the file (Linux 5.14). */
export function holdsForWriting(threadId: number, file: WrittenFile): boolean {
  const fds = orElse([], () => readdirSync(`/proc/${threadId}/fd`));
  return fds.some((fd) => writesTo(threadId, fd, file));
}

/** Whether the file is the thread's standard output, or its standard error. */
export function hasAsOutput(threadId: number, file: WrittenFile): boolean {
  return writesTo(threadId, '1', file) || writesTo(threadId, '2', file);
}

/** Another thread may close the descriptor at any time. */
function writesTo(threadId: number, fd: string, { device, inode }: WrittenFile): boolean {
  return orElse(false, () => {
    const info = readFileSync(`/proc/${threadId}/fdinfo/${fd}`, 'utf8');
    const flags = parseInt(/^flags:\s*(\d+)/m.exec(info)?.[1] ?? '0', 8);
    if ((flags & (constants.O_WRONLY | constants.O_RDWR)) === 0) return false;
    if (Number(/^ino:\s*(\d+)/m.exec(info)?.[1]) !== inode) return false;
    // Another file system may have the same number. A mount that is not listed was unmounted lazily.
    const mountId = /^mnt_id:\s*(\d+)/m.exec(info)?.[1] ?? '';
    const mounts = readFileSync(`/proc/${threadId}/mountinfo`, 'latin1').split('\n');
    const found = mounts.find((line) => line.startsWith(`${mountId} `))?.split(' ')[2];
    return found === undefined
      ? readlinkSync(`/proc/${threadId}/fd/${fd}`).startsWith('/')
      : found === device;
  });
}

function statOf(threadId: number): string[] {
  const stat = readFileSync(`/proc/${threadId}/stat`, 'latin1');
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

function orElse<T>(otherwise: T, read: () => T): T {
  try {
    return read();
  } catch {
    return otherwise;
  }
}
