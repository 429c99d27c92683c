/**
 * Ends a mount whose keeper and daemon are both dead. The kernel does that when the last descriptor of the
 * device is closed, but a thread of the daemon may keep one while it waits for a request (`notifier.ts`).
 *
 * The watchdog is a shell that waits for the end of two lines. The socket ends with the last of keeper and
 * daemons, the pipe with the last of their threads. Only if the pipe outlasts the socket does the shell
 * become a process of Node, which fails requests until that thread is free.
 */
import { spawn } from 'node:child_process';
import { closeSync } from 'node:fs';
import { constants } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { DEVICE_FD } from './settings.ts';
import { cloneDevice, failRequests, openPair, stopBlocking, system } from './kernel/system.ts';

const PIPE_FD = 5;
const SCRIPT = `read -r line <&3; timeout 1 cat <&${PIPE_FD} || exec "$@"`;
const PAUSE_MS = 10;

/**
 * @param command runs {@link runWatchdog}
 * @returns the ends of the lines, which the keeper and each daemon hold open
 */
export function startWatchdog(deviceFd: number, command: readonly string[]): number[] {
  const clone = cloneDevice(deviceFd);
  if (clone === undefined) return [];
  const [socket, pipe] = [openPair('socket'), openPair('pipe')];
  const fds = [socket[0], clone, pipe[0]];
  // A host without a shell has a mount without a watchdog.
  spawn('/bin/sh', ['-c', SCRIPT, 'ringload-watchdog', ...command], {
    cwd: '/',
    detached: true,
    stdio: ['ignore', 'ignore', 'ignore', ...fds],
  }).on('error', () => undefined);
  for (const fd of fds) closeSync(fd);
  return [socket[1], pipe[1]];
}

export async function runWatchdog(): Promise<void> {
  for (const fd of [DEVICE_FD, PIPE_FD]) stopBlocking(fd);
  const isHeld = (): boolean => system().read(PIPE_FD, Buffer.alloc(1), 1) !== 0;
  while (isHeld() && failRequests(DEVICE_FD, constants.errno.ENOTCONN) !== 'ended') {
    await delay(PAUSE_MS);
  }
}
