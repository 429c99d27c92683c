/**
 * Describes commands as values: name, arguments, options and action. Help, usage errors and shell
 * completion are generated from these values, and `program.ts` creates the parser from them. A
 * `run` function imports its module only when it is called, so that `--help` is fast.
 */
import { invalidArgument, toRingloadError } from '../base/errors.ts';
import { parseBytes } from '../base/units.ts';
import type { CliContext } from './context.ts';
import { DEFAULT_PEER } from './client/peer-list.ts';

export interface ArgumentSpec {
  /** `<path>` is required, `[file]` is optional. */
  readonly name: string;
  readonly description: string;
  /** Values that shell completion suggests. */
  readonly completes?: 'job' | 'file' | readonly string[];
}

export interface Example {
  readonly line: string;
  readonly does: string;
}

export interface CommandSpec {
  readonly name: string;
  readonly summary: string;
  readonly examples: readonly Example[];
  readonly arguments?: readonly ArgumentSpec[];
  /** A function, when the options are in a module that other commands need not load. */
  readonly options?: readonly OptionSpec[] | (() => Promise<readonly OptionSpec[]>);
  readonly subcommands?: readonly CommandSpec[];
  /**
   * True for a command that does not contact a peer; the options to choose a peer are then hidden.
   */
  readonly local?: boolean;
  /** True for a command whose result is the bytes of a file, so that `--json` is not possible. */
  readonly bytesOnly?: boolean;
  /** Exit code of a usage error. Default: 2; commands that copy Alluxio use 1. */
  readonly usageExitCode?: number;
  readonly hidden?: boolean;
  /** Resolves with the exit code; throws when the command fails. */
  readonly run?: (context: CliContext, input: CommandInput) => Promise<number>;
}

export interface OptionSpec {
  /** Commander's notation: `-l, --long`, `--bandwidth <size>`, `--no-segmented`. */
  readonly flags: string;
  readonly description: string;
  /** Accepted, but not shown in help and completion; used for alternative names. */
  readonly hidden?: boolean;
  /** May be given more than once; the value is then a list. */
  readonly repeatable?: boolean;
  /** Values that shell completion suggests. */
  readonly choices?: readonly string[];
}

/** Options of every command. */
export const OUTPUT_OPTIONS: readonly OptionSpec[] = [
  { flags: '--json', description: 'print one JSON document on stdout' },
  { flags: '-q, --quiet', description: 'print results and errors only' },
  { flags: '--no-color', description: 'print without colours (also: NO_COLOR)' },
];

/** Options of every command that contacts a cluster. */
export const PEER_OPTIONS: readonly OptionSpec[] = [
  {
    flags: '--peer <addresses>',
    description: `host:port[,host:port…] of peers to ask, after https:// with TLS (also: RINGLOAD_PEER; default ${DEFAULT_PEER})`,
  },
  {
    flags: '--timeout <duration>',
    description: 'stop when no peer answers for this time (default 15s, with --wait 5m)',
  },
  {
    flags: '--token-file <file>',
    description: 'file with the bearer token (also: RINGLOAD_TOKEN)',
  },
  {
    flags: '--ca-file <file>',
    description: 'authorities to trust for https peers (also: RINGLOAD_CA_FILE)',
  },
];

/** Options are stored by their long names in camel case. */
export class CommandInput {
  readonly args: readonly string[];
  readonly #values: ReadonlyMap<string, unknown>;

  constructor(args: readonly string[], values: Readonly<Record<string, unknown>>) {
    this.args = args;
    this.#values = new Map(Object.entries(values));
  }

  /** True when the flag was given or is on by default (`--no-…`). */
  flag(name: string): boolean {
    return this.#values.get(name) === true;
  }

  text(name: string): string | undefined {
    const value = this.#values.get(name);
    return typeof value === 'string' ? value : undefined;
  }

  /** All values of an option that may be given more than once. */
  list(name: string): readonly string[] {
    const value = this.#values.get(name);
    return Array.isArray(value) ? (value as string[]) : [];
  }

  /** @throws invalid_argument with the option, the value and the range. */
  integer(name: string, bounds: { min: number; max: number }): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
    if (value >= bounds.min && value <= bounds.max) return value;
    throw invalidArgument(
      `${flagName(name)} takes a whole number from ${bounds.min} to ${bounds.max}, not '${text}'`,
    );
  }

  /** A size such as `64MiB`, in bytes. @throws invalid_argument with the option and the value. */
  bytes(name: string): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    try {
      return parseBytes(text);
    } catch (thrown) {
      throw invalidArgument(`${flagName(name)}: ${toRingloadError(thrown).message}`);
    }
  }

  /** The argument at `index`. The parser has already checked that required arguments exist. */
  argument(index: number): string {
    const value = this.args[index];
    if (value === undefined) throw invalidArgument(`argument ${index + 1} is missing`);
    return value;
  }

  /** All given options, for commands whose options are generated. */
  entries(): readonly (readonly [string, unknown])[] {
    return [...this.#values];
  }
}

export function withoutSlash(path: string): string {
  return path.length > 1 && path.endsWith('/') ? path.slice(0, -1) : path;
}

/** `fileFilterRegx` → `--file-filter-regx` */
export function flagName(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}
