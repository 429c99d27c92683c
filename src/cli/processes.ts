/** The processes of `demo` and `run`. Each runs this program, and all of them are ended, whatever happens. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

export interface Started {
  readonly child: ChildProcess;
  /** What it has written so far. */
  readonly stdout: Buffer[];
  readonly stderr: Buffer[];
  /** Undefined while it runs. */
  exit: number | string | undefined;
}

interface StartOptions {
  /** Gets a copy of all its output. */
  readonly log?: string;
  /** Its stderr is that of this process. */
  readonly isLive?: boolean;
  readonly settings?: NodeJS.ProcessEnv;
  /**
   * A module that Node loads first, and that ends the process when its stdin ends. Such a process may run
   * for days, so only the end of its output is kept.
   */
  readonly tether?: URL;
}

const WAIT_MAX_MS = 60_000;
/** A FUSE mount with `--write`, and a peer that hands a snapshot over, may each need 10 s. */
const END_MAX_MS = 15_000;
const TETHERED_CHUNK_MAX_COUNT = 200;

export class Processes {
  readonly #folder: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #signal: AbortSignal;
  readonly #running = new Set<Started>();

  /** @param folder for the logs. @param signal ends all waiting */
  constructor(folder: string, env: NodeJS.ProcessEnv, signal: AbortSignal) {
    this.#folder = folder;
    this.#signal = signal;
    this.#env = env;
  }

  start(words: readonly string[], { log, isLive, settings, tether }: StartOptions = {}): Started {
    this.#signal.throwIfAborted();
    const child = spawn(process.execPath, wordsOfNode(words, tether), {
      env: { ...this.#env, ...settings },
      stdio: [tether ? 'pipe' : 'ignore', 'pipe', isLive === true ? 'inherit' : 'pipe'],
    });
    const started: Started = { child, stdout: [], stderr: [], exit: undefined };
    const file = log === undefined ? undefined : createWriteStream(join(this.#folder, log));
    for (const name of ['stdout', 'stderr'] as const) {
      child[name]?.on('data', (chunk: Buffer) => {
        if (started[name].push(chunk) > TETHERED_CHUNK_MAX_COUNT && tether) started[name].shift();
        file?.write(chunk);
      });
    }
    this.#running.add(started);
    child.once('close', (code, signal) => {
      started.exit = code ?? signal ?? '';
      this.#running.delete(started);
      file?.end();
    });
    return started;
  }

  /** Runs a command to its end. */
  async run(words: readonly string[]): Promise<Started> {
    const started = this.start(words);
    await this.until(`ringload ${words[0] ?? ''} to end`, () => started.exit !== undefined);
    return started;
  }

  /** Waits for a result that is neither undefined nor false. */
  async until<Result>(
    what: string,
    probe: () => Promise<Result | undefined | false> | Result | undefined | false,
    maxMs = WAIT_MAX_MS,
  ): Promise<Result> {
    for (const untilMs = performance.now() + maxMs; performance.now() < untilMs;) {
      const result = await probe();
      if (result !== undefined && result !== false) return result;
      await delay(50, undefined, { signal: this.#signal });
    }
    throw new Error(`waited ${maxMs / 1000} s in vain for ${what}`);
  }

  async end(started: Started, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    if (started.exit !== undefined) return;
    const timer = setTimeout(() => started.child.kill('SIGKILL'), END_MAX_MS);
    if (started.child.stdin) started.child.stdin.destroy();
    else started.child.kill(signal);
    await once(started.child, 'close');
    clearTimeout(timer);
  }

  async endAll(): Promise<void> {
    await Promise.all([...this.#running].map((started) => this.end(started)));
  }
}

/** The arguments with which Node runs this program. */
export function wordsOfNode(words: readonly string[], preload?: URL): string[] {
  return [
    ...(preload ? [`--import=${preload.href}`] : []),
    resolve(process.argv[1] ?? ''),
    ...words,
  ];
}

export function textOf(chunks: readonly Buffer[]): string {
  return Buffer.concat(chunks).toString();
}

/** @throws with the end of its output if it has ended */
export function requireAlive({ exit, stdout, stderr }: Started, name: string): void {
  if (exit === undefined) return;
  const lines = `${textOf(stdout)}${textOf(stderr)}`.trimEnd().split('\n').slice(-15);
  throw new Error(`${name} ended with ${exit}\n${lines.join('\n')}`);
}
