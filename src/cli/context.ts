/**
 * Provides a running command with the terminal, the environment, the global options and a client of
 * the cluster. Everything is loaded or opened only when a command needs it.
 */
import { shell } from '../base/text/shell.ts';
import { setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import { invalidArgument, RingloadError } from '../base/errors.ts';
import { textOf } from '../base/text/saved-text.ts';
import { parseDurationMs } from '../base/units.ts';
import type { RingloadClient } from '../client/client.ts';
import { DEFAULT_PEER, parsePeers } from '../client/peer-list.ts';
import { systemWords } from './text/format.ts';
import type { CommandInput } from './input.ts';
import type { Terminal } from './terminal.ts';
import { printWarnings } from './text/warn.ts';

/** Most calls take milliseconds; the default allows for an election and a busy leader. */
const CALL_TIMEOUT_DEFAULT_MS = 15_000;
/** How long `--wait` tolerates a cluster that does not respond. */
export const OUTAGE_MAX_DEFAULT_MS = 300_000;
const TIMER_MAX_MS = 2_147_483_647;
const TOKEN_MAX_LENGTH = 4096;
const INTERRUPT_LISTENERS_MAX = 64;

/** Signals that end a command, with their exit codes. */
const INTERRUPTS = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 } as const;

export interface ClusterAccess {
  readonly peers: readonly string[];
  readonly timeoutMs: number | undefined;
  readonly token: string | undefined;
  readonly caFile: string | undefined;
}

export class CliContext {
  readonly terminal: Terminal;
  readonly env: NodeJS.ProcessEnv;
  readonly json: boolean;
  /** The exit code for the signal that ended the command; undefined without a signal. */
  interruptExitCode: number | undefined;
  readonly #input: CommandInput;
  #interrupt: AbortController | undefined;
  readonly #cleanups: (() => unknown)[] = [];

  constructor(terminal: Terminal, env: NodeJS.ProcessEnv, input: CommandInput) {
    this.terminal = terminal;
    this.env = env;
    this.json = input.flag('json');
    this.#input = input;
    terminal.quiet = input.flag('quiet');
    // Why: `--no-color` sets `color` to false; commands without the option have no such value.
    if (input.entries().some(([name, value]) => name === 'color' && value === false)) {
      terminal.colorAllowed = false;
    }
  }

  /**
   * Returns a signal that is aborted by ^C, SIGTERM and SIGHUP. The first call installs the
   * handlers; a second signal then ends the process immediately.
   */
  interrupt(): AbortSignal {
    if (this.#interrupt) return this.#interrupt.signal;
    const controller = new AbortController();
    this.#interrupt = controller;
    // Why the limit is raised: every request of a parallel download adds a listener.
    setMaxListeners(INTERRUPT_LISTENERS_MAX, controller.signal);
    for (const [name, exitCode] of Object.entries(INTERRUPTS)) {
      const onSignal = (): void => {
        this.interruptExitCode ??= exitCode;
        controller.abort(new RingloadError('cancelled', 'interrupted'));
      };
      process.once(name, onSignal);
      this.#cleanups.push(() => process.off(name, onSignal));
    }
    return controller.signal;
  }

  /** Closes the client and removes the signal handlers after the command has ended. */
  release(): void {
    for (const cleanUp of this.#cleanups.splice(0)) cleanUp();
  }

  /**
   * The `--peer` option for commands that are suggested to the user; empty when it was not given.
   */
  get peerFlag(): string {
    const given = this.#input.text('peer');
    return given === undefined ? '' : shell` --peer ${given}`;
  }

  /** Whether a report has its internals: with `--details`, and in a log or a pipe, where nobody can ask again. */
  get hasDetails(): boolean {
    return this.#input.flag('details') || !this.terminal.isStdoutScreen;
  }

  outageMaxMs(): number {
    return timeoutMsOf(this.#input) ?? OUTAGE_MAX_DEFAULT_MS;
  }

  /**
   * Opens a client, which is closed when the command has ended.
   * @throws invalid_argument for malformed peers or durations, config_invalid for a token or a file
   *   of authorities.
   */
  async connect(
    own: { readonly snapshots?: string; readonly token?: string } = {},
  ): Promise<RingloadClient> {
    const { peers, token, caFile, timeoutMs = CALL_TIMEOUT_DEFAULT_MS } = await this.access();
    const ca = caFile === undefined ? undefined : await authoritiesIn(caFile);
    const signal = this.interrupt();
    const { RingloadClient } = await import('../client/client.ts');
    const onNotice = (text: string): void => this.terminal.message(`ringload: ${text}`);
    const client = new RingloadClient({
      peers,
      timeoutMs,
      signal,
      onNotice,
      onWarning: (text) => printWarnings(this.terminal, text),
      token: own.token ?? token,
      snapshots: own.snapshots,
      ca,
      explainsTimeouts: true,
    });
    this.#cleanups.push(() => client.close());
    return client;
  }

  access(): Promise<ClusterAccess> {
    return clusterAccessOf(this.#input, this.env);
  }

  /** Writes a result: the value with `--json`, otherwise the lines. */
  async print(value: unknown, lines: () => readonly string[]): Promise<void> {
    if (this.json) await this.terminal.writeJson(value);
    else for (const line of lines()) await this.terminal.writeLine(line);
  }
}

/** How the options and the environment say to reach the cluster. @throws invalid_argument, config_invalid */
export async function clusterAccessOf(
  input: CommandInput,
  env: NodeJS.ProcessEnv,
): Promise<ClusterAccess> {
  const caFile = input.text('caFile') ?? env['RINGLOAD_CA_FILE'];
  return {
    peers: peersOf(input, env),
    timeoutMs: timeoutMsOf(input),
    token: await tokenOf(input, env),
    caFile: caFile === '' ? undefined : caFile,
  };
}

function peersOf(input: CommandInput, env: NodeJS.ProcessEnv): string[] {
  const flag = input.text('peer');
  const variable = env['RINGLOAD_PEER'];
  try {
    return parsePeers(
      flag ?? (variable === undefined || variable === '' ? DEFAULT_PEER : variable),
    );
  } catch (error) {
    const source = flag === undefined ? 'RINGLOAD_PEER' : '--peer';
    throw invalidArgument(`${source}: ${error instanceof Error ? error.message : String(error)}`);
  }
}

function timeoutMsOf(input: CommandInput): number | undefined {
  const text = input.text('timeout');
  return text === undefined ? undefined : parseTimeoutMs('--timeout', text);
}

async function tokenOf(input: CommandInput, env: NodeJS.ProcessEnv): Promise<string | undefined> {
  const file = input.text('tokenFile');
  const text = file === undefined ? env['RINGLOAD_TOKEN'] : await readGiven('token file', file);
  return checkedToken(text?.trim());
}

export async function authoritiesIn(file: string): Promise<string> {
  const content = await readGiven('CA file', file);
  if (content.includes('-----BEGIN CERTIFICATE-----')) return content;
  const message = `the CA file ${file} has no certificate in PEM form`;
  throw new RingloadError('config_invalid', message);
}

async function readGiven(what: string, file: string): Promise<string> {
  try {
    return textOf(await readFile(file));
  } catch (error) {
    const message = `read the ${what} ${file}: ${systemWords(error)}`;
    throw new RingloadError('config_invalid', message, { cause: error });
  }
}

/** @throws invalid_argument with the option and the rule. */
export function parseTimeoutMs(option: string, text: string): number {
  let durationMs: number;
  try {
    durationMs = parseDurationMs(text);
  } catch {
    throw invalidArgument(`${option} takes a duration such as 250ms, 2s or 1h, not '${text}'`);
  }
  if (durationMs >= 1 && durationMs <= TIMER_MAX_MS) return durationMs;
  throw invalidArgument(`${option} must be from 1ms to 24d, not '${text}'`);
}

/**
 * Checks that a token is valid in an HTTP header, so that a line break in it cannot add another
 * header.
 */
function checkedToken(token: string | undefined): string | undefined {
  if (token === undefined || token === '') return undefined;
  if (token.length <= TOKEN_MAX_LENGTH && /^[\x21-\x7e]+$/.test(token)) return token;
  throw new RingloadError('config_invalid', 'the bearer token must be one line of printable ASCII');
}
