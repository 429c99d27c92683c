/**
 * The user's command as a process.
 *
 * On a terminal it stays in the process group of `run`, so that ^C, ^Z and reading the keyboard work as they
 * do without `run`. Elsewhere it gets a group of its own: a signal to the group of `run` then reaches it
 * once, and what it leaves running can be ended.
 */
import { spawn } from 'node:child_process';
import { readFileSync, readlinkSync, statSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { constants } from 'node:os';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isInside, type Plan } from './plan.ts';

export interface CommandProcess {
  /** For `kill`: negative for a group. */
  readonly target: number;
  /** The number means this process only in that namespace. */
  readonly namespace: string;
}

export interface StartedCommand {
  /** Undefined if it could not be started. */
  readonly process: CommandProcess | undefined;
  /** As a shell reports it. Rejects if the program cannot be started. */
  readonly exitCode: Promise<number>;
  pass(signal: NodeJS.Signals): void;
}

const LEFTOVERS_MAX_MS = 5000;
const END_MAX_MS = 5000;
const THREAD_COUNT_FIELD = 17;

export function exitCodeOf(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

/** A mistyped program is told before the load, and not after it. One in a folder cannot be seen yet. */
export function mayExist(program: string, env: NodeJS.ProcessEnv, { folders }: Plan): boolean {
  const places = program.includes('/') ? [''] : (env['PATH'] ?? '/usr/bin:/bin').split(':');
  return places.some((place) => {
    const file = resolve(place, program);
    if (folders.some(({ mountpoint }) => isInside(mountpoint, file))) return true;
    try {
      return statSync(file).isFile();
    } catch {
      return false;
    }
  });
}

export function startCommand(words: readonly string[], env: NodeJS.ProcessEnv): StartedCommand {
  const [program = '', ...rest] = words;
  const detached = !terminal().exists;
  const child = spawn(program, rest, { env, stdio: 'inherit', detached });
  const { pid } = child;
  return {
    process: pid === undefined ? pid : { target: detached ? -pid : pid, namespace: namespace() },
    exitCode: new Promise((done, fail) => {
      child.on('error', fail).once('exit', (code, signal) => {
        done(signal === null ? (code ?? 0) : exitCodeOf(signal));
      });
    }),
    pass(signal) {
      // The terminal sends these to the whole group.
      const isOfKeyboard = signal === 'SIGINT' || signal === 'SIGQUIT';
      if (!isOfKeyboard || !terminal().isForeground) child.kill(signal);
    },
  };
}

/** Ends the group of a command that has exited. A `tee` in it first gets time to finish its file. */
export async function endLeftovers(group: CommandProcess): Promise<void> {
  if (!(await endsWithin(group, LEFTOVERS_MAX_MS))) await endProcess(group);
}

/** Sends SIGTERM, and SIGKILL to what is still there after some seconds. */
export async function endProcess(command: CommandProcess): Promise<void> {
  if (command.namespace !== namespace() || !send(command, 'SIGTERM')) return;
  if (!(await endsWithin(command, END_MAX_MS))) send(command, 'SIGKILL');
}

export async function endsWithin(
  command: Pick<CommandProcess, 'target'>,
  maxMs: number,
): Promise<boolean> {
  for (const untilMs = performance.now() + maxMs; await isAlive(command);) {
    if (performance.now() > untilMs) return false;
    await delay(50);
  }
  return true;
}

/** A zombie counts as ended. As the first process of a container, `run` inherits orphans, and Node reaps none. */
async function isAlive({ target }: Pick<CommandProcess, 'target'>): Promise<boolean> {
  if (!send({ target }, 0)) return false;
  // `/proc` may be that of another namespace.
  if (readlinkSync('/proc/self') !== String(process.pid)) return true;
  const pids = target > 0 ? [String(target)] : await readdir('/proc');
  const members = pids
    .filter((name) => /^\d+$/.test(name))
    .map(statOf)
    .filter(([state, , group]) => state !== undefined && (target > 0 || Number(group) === -target));
  // Those that hide may be alive, and so is a process that has lost only its first thread.
  const isZombie = (stat: string[]): boolean => stat[0] === 'Z' && stat[THREAD_COUNT_FIELD] === '1';
  return members.length === 0 || !members.every(isZombie);
}

/** The fields of `/proc/PID/stat` from the state on. Empty if the process is gone. */
function statOf(pid: string): string[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  } catch {
    return [];
  }
}

/** @returns false if no process is left */
function send({ target }: Pick<CommandProcess, 'target'>, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal);
  } catch {
    return false;
  }
}

function namespace(): string {
  return readlinkSync('/proc/self/ns/pid');
}

function terminal(): { readonly exists: boolean; readonly isForeground: boolean } {
  const [, , group, , device, foregroundGroup] = statOf('self');
  return { exists: device !== '0', isForeground: group === foregroundGroup };
}
