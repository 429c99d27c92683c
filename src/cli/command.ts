/**
 * Describes commands as values: name, arguments, options and action. Help, usage errors and shell
 * completion are generated from these values, and `program.ts` creates the parser from them. A
 * `run` function imports its module only when it is called, so that `--help` is fast.
 */
import type { CliContext } from './context.ts';
import type { CommandInput } from './input.ts';
import { DEFAULT_PEER } from '../client/peer-list.ts';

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
  /** The heading under which the help lists it. */
  readonly group?: string;
  readonly examples: readonly Example[];
  readonly arguments?: readonly ArgumentSpec[];
  /** A function, when the options are in a module that other commands need not load. */
  readonly options?: readonly OptionSpec[] | (() => Promise<readonly OptionSpec[]>);
  readonly subcommands?: readonly CommandSpec[];
  /**
   * True for a command that does not contact a peer; the options to choose a peer are then hidden.
   */
  readonly local?: boolean;
  /** The flag without which the command is local. */
  readonly contactsPeerWith?: string;
  /** True for a command whose result is the bytes of a file, so that `--json` is not possible. */
  readonly bytesOnly?: boolean;
  /** True if the arguments are another command line, which belongs after `--`. */
  readonly takesCommand?: boolean;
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
  /** The heading under which the help lists it. */
  readonly group?: string;
  /** Shown only by `--help --all`. */
  readonly advanced?: boolean;
  /** May be given more than once; the value is then a list. */
  readonly repeatable?: boolean;
  /** Whether a number alone counts as milliseconds. Default: it does for a `<duration>`. */
  readonly bareDuration?: 'taken' | 'refused';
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
    description: `peers to contact, as host:port[,host:port…]; write https://host:port for TLS (also: RINGLOAD_PEER; default ${DEFAULT_PEER})`,
  },
  {
    flags: '--timeout <duration>',
    description:
      'give up when no peer responds for this long (default 15s, and 5m while waiting for a job)',
  },
  {
    flags: '--token-file <file>',
    description: 'file with the bearer token (also: RINGLOAD_TOKEN)',
  },
  {
    flags: '--ca-file <file>',
    description: 'CA certificates to trust for https peers (also: RINGLOAD_CA_FILE)',
  },
];
