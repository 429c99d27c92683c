/**
 * Runs the command line: builds the parser from the command tree, runs the named command, and
 * converts the result to an exit code and at most one error line on stderr.
 */
import { Command, CommanderError, Option } from 'commander';
import { invalidArgument, RingloadError, toRingloadError } from '../base/errors.ts';
import { type CommandSpec, type OptionSpec, OUTPUT_OPTIONS, PEER_OPTIONS } from './command.ts';
import { withUnits } from './durations.ts';
import { CommandInput } from './input.ts';
import { CliContext } from './context.ts';
import { meantBy, settingAdvice } from './guesses.ts';
import { commonOptions, helpText } from './help.ts';
import { openStandardOutput, Terminal, type TerminalOptions } from './terminal.ts';

const USAGE_EXIT_CODE = 2;
const PEER_ADVICE = ': check --peer or RINGLOAD_PEER';
const NO_PEER_ADVICE = `${PEER_ADVICE}, start a peer with 'ringload serve', or use 'ringload run', which needs no cluster`;
const STORE_AWAY = /: the store cannot be reached \(\w+\)$/;
const STORE_ADVICE =
  "; only loaded files can be read meanwhile, and 'ringload doctor' checks the store";

/** As {@link runCli}, with the streams, the environment and the exit code of this process. */
export async function runInProcess(tree: CommandSpec, words: readonly string[]): Promise<void> {
  const { stderr, env } = process;
  const output = openStandardOutput();
  process.exitCode = await runCli(tree, words, { stdout: output.stream, stderr, env });
  output.close();
}

/** @param words the command line without the program's name. Resolves with the exit code. */
export async function runCli(
  tree: CommandSpec,
  words: readonly string[],
  io: TerminalOptions,
): Promise<number> {
  const run = new Run(tree, io);
  try {
    const argv = words[0] === 'help' ? helpRequest(words) : plainFlags(tree, words);
    const root = await run.build([tree.name], tree, argv);
    addOptions(root, [...PEER_OPTIONS, ...OUTPUT_OPTIONS]);
    root.enablePositionalOptions();
    if (argv.some((word) => word === '-V' || word === '--version')) {
      const { packageVersion } = await import('./commands/version.ts');
      root.version(await packageVersion(), '-V, --version');
    }
    await root.parseAsync([...argv], { from: 'user' });
    return run.exitCode;
  } catch (thrown) {
    return await run.fail(thrown, words);
  } finally {
    run.release();
  }
}

class Run {
  exitCode = 0;
  readonly #tree: CommandSpec;
  readonly #terminal: Terminal;
  readonly #env: NodeJS.ProcessEnv;
  readonly #columns: number;
  #context: CliContext | undefined;
  #usageExitCode = USAGE_EXIT_CODE;
  #noPeerAdvice = NO_PEER_ADVICE;
  /** Text from the parser: a help text or the version. */
  #parserText = '';

  constructor(tree: CommandSpec, io: TerminalOptions) {
    this.#tree = tree;
    this.#terminal = new Terminal(io);
    this.#env = io.env;
    this.#columns = io.stdout.columns ?? 80;
  }

  /** Builds the parser of a command and of those subcommands that `words` names. */
  async build(
    names: readonly string[],
    spec: CommandSpec,
    words: readonly string[],
  ): Promise<Command> {
    const command = new Command(spec.name);
    const options = await optionsOf(spec, names, words);
    const all = words.includes('--all');
    const keep = (text: string): void => {
      this.#parserText = text;
    };
    command
      .exitOverride((error) => {
        this.#usageExitCode = spec.usageExitCode ?? USAGE_EXIT_CODE;
        const isInCommand =
          error.code === 'commander.unknownOption' && command.args[0]?.startsWith('-') === false;
        if (spec.takesCommand && !words.includes('--') && isInCommand) {
          const program = command.args[0] ?? '';
          const [option] = error.message.split('\n');
          error.message = `${option ?? ''}: if it is one of ${program}, write -- before ${program}`;
        } else if (error.code === 'commander.unknownOption') {
          const [option = ''] = /--[\w-]+/.exec(error.message) ?? [];
          const advice = settingAdvice(option);
          if (advice !== undefined) error.message = `unknown option '${option}': ${advice}`;
        }
        if (error.code === 'commander.unknownCommand') {
          const [word = ''] = command.args;
          const meant = meantBy(this.#tree, spec, word).map((line) => `'ringload ${line}'`);
          if (meant.length > 0)
            error.message = `unknown command '${word}' (did you mean ${meant.join(' or ')}?)`;
          else if (!error.message.includes('\n'))
            error.message += `: see '${names.join(' ')} --help'`;
        }
        throw error;
      })
      // Why kept: `fail` chooses the stream for a text, and prints errors on one line.
      .configureOutput({ writeOut: keep, writeErr: keep, outputError: () => undefined })
      .configureHelp({
        formatHelp: () => helpText({ names, command: spec, options, columns: this.#columns, all }),
      })
      .helpCommand(false)
      // Why: commander's own message does not name the unexpected argument.
      .allowExcessArguments(true);
    for (const argument of spec.arguments ?? []) command.argument(argument.name);
    addOptions(command, options);
    for (const child of spec.subcommands ?? []) {
      // A command that is not named cannot run: the parser only has to know its name.
      const built = words.includes(child.name)
        ? await this.build([...names, child.name], child, words)
        : new Command(child.name);
      command.addCommand(built, { hidden: child.hidden === true });
    }
    if (spec.run) {
      addOptions(command, commonOptions(spec));
      command.action(async () => this.#run(command, spec, options));
    }
    return command;
  }

  /** Prints the reason of a failure and resolves with the exit code. */
  async fail(thrown: unknown, words: readonly string[]): Promise<number> {
    if (thrown instanceof CommanderError && PARSER_TEXT_CODES.has(thrown.code)) {
      return this.#showParserText(thrown).catch((unwritten: unknown) =>
        this.fail(unwritten, words),
      );
    }
    const error =
      thrown instanceof CommanderError
        ? invalidArgument(oneLine(thrown.message))
        : toRingloadError(thrown);
    const exitCode = this.#exitCodeOf(error);
    const wantsJson = this.#context?.json ?? words.includes('--json');
    this.#terminal.error(
      wantsJson ? jsonError(error, exitCode) : textError(error, this.#noPeerAdvice),
    );
    return exitCode;
  }

  release(): void {
    this.#context?.release();
  }

  async #run(command: Command, spec: CommandSpec, options: readonly OptionSpec[]): Promise<void> {
    this.#usageExitCode = spec.usageExitCode ?? USAGE_EXIT_CODE;
    const argumentSpecs = spec.arguments ?? [];
    const isOpen = argumentSpecs.at(-1)?.name.includes('...') === true;
    const excess = isOpen ? undefined : command.args[argumentSpecs.length];
    if (excess !== undefined) {
      const names = argumentSpecs.map((argument) => argument.name).join(' ');
      throw invalidArgument(
        `unexpected argument '${excess}': ${spec.name} takes ${names || 'no arguments'}`,
      );
    }
    if (spec.contactsPeerWith !== undefined) {
      refusePeerOptions(command, spec.contactsPeerWith);
      this.#noPeerAdvice = PEER_ADVICE;
    }
    const values = withUnits(givenValues(command), [...options, ...PEER_OPTIONS], this.#terminal);
    const input = new CommandInput(command.args, values);
    const context = (this.#context = new CliContext(this.#terminal, this.#env, input));
    try {
      this.exitCode = (await spec.run?.(context, input)) ?? 0;
    } catch (thrown) {
      throw await (
        await import('./snapshots/snapshot-names.ts')
      ).explainSpelling(context, input, thrown);
    }
  }

  /**
   * Prints text that the user requested to stdout. When help is shown because a command is missing,
   * it is an error and goes to stderr.
   */
  async #showParserText(error: CommanderError): Promise<number> {
    if (error.code !== 'commander.help') {
      await this.#terminal.write(this.#parserText);
      return 0;
    }
    this.#terminal.error(this.#parserText.trimEnd());
    return USAGE_EXIT_CODE;
  }

  #exitCodeOf(error: RingloadError): number {
    const interrupt = this.#context?.interruptExitCode;
    if (error.code === 'cancelled' && interrupt !== undefined) return interrupt;
    const isOurs = error.details['httpStatus'] === undefined;
    return error.code === 'invalid_argument' && isOurs ? this.#usageExitCode : error.exitCode;
  }
}

const PARSER_TEXT_CODES: ReadonlySet<string> = new Set([
  'commander.help',
  'commander.helpDisplayed',
  'commander.version',
]);

function jsonError(error: RingloadError, exitCode: number): string {
  const { code, message, details } = error;
  const requestId = details['requestId'];
  return JSON.stringify({
    error: { code, message, exitCode, ...(requestId === undefined ? {} : { requestId }) },
  });
}

/** Adds the request id only to internal errors, for which it helps to find the log lines. */
function textError(error: RingloadError, noPeerAdvice: string): string {
  const { requestId } = error.details;
  const request =
    error.code === 'internal' && requestId !== undefined ? ` (request ${String(requestId)})` : '';
  const isAlone = error.code === 'peer_unreachable' && /^no peer answers .*\)$/.test(error.message);
  // After any other failure, something listens there or the address is wrong.
  const isRefused =
    error.cause instanceof RingloadError && error.cause.details['systemCode'] === 'ECONNREFUSED';
  const ofPeer = isRefused ? noPeerAdvice : PEER_ADVICE;
  const advice = isAlone ? ofPeer : STORE_AWAY.test(error.message) ? STORE_ADVICE : '';
  return `ringload: ${error.message}${request}${advice}`;
}

/**
 * A boolean flag with a value. Go's flag parser accepts this form, and so does Alluxio's launcher.
 */
const FLAG_WITH_VALUE = /^(--[a-z][a-z-]*)=(true|false|t|f|1|0)$/i;
const TRUE_WORDS: ReadonlySet<string> = new Set(['true', 't', '1']);

/**
 * Converts between Ringload's command descriptions and the parser `commander`: options, values and
 * messages.
 */
function addOptions(command: Command, specs: readonly OptionSpec[]): void {
  for (const { flags, description, hidden, repeatable } of specs) {
    if (flags.includes('--help')) continue;
    const option = new Option(flags, description).hideHelp(hidden === true);
    if (repeatable) {
      option.argParser((value: string, earlier: readonly string[] | undefined) => [
        ...(earlier ?? []),
        value,
      ]);
    }
    command.addOption(option);
  }
}

/** Loads options that are in a separate module only for the command that is being run. */
async function optionsOf(
  spec: CommandSpec,
  names: readonly string[],
  words: readonly string[],
): Promise<readonly OptionSpec[]> {
  const { options = [] } = spec;
  if (typeof options !== 'function') return options;
  const isNamed = names.slice(1).every((name) => words.includes(name));
  return isNamed ? options() : [];
}

/** Unless the command has the flag. Those before its name pass, as for any local command. */
function refusePeerOptions(command: Command, flag: string): void {
  if (command.getOptionValue(flag) === true) return;
  const given = PEER_OPTIONS.map(({ flags }) => new Option(flags)).find(
    (option) => command.getOptionValue(option.attributeName()) !== undefined,
  );
  if (given) throw invalidArgument(`--${given.name()} needs --${flag}`);
}

/** Returns the options given to a command, including those before its name. */
function givenValues(command: Command): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (let current: Command | null = command; current; current = current.parent) {
    for (const [name, value] of Object.entries(current.opts())) {
      const isDefault = current.getOptionValueSource(name) === 'default';
      if (!Object.hasOwn(values, name) || !isDefault) values[name] = value;
    }
  }
  return values;
}

/** Converts `help job list` to `job list --help`. What follows an option is dropped, so nothing runs. */
function helpRequest(words: readonly string[]): readonly string[] {
  const end = words.findIndex((word) => word.startsWith('-'));
  const all = words.filter((word) => word === '--all');
  return [...words.slice(1, end < 0 ? undefined : end), '--help', ...all];
}

/** Converts `--verify=true` to `--verify` and removes `--verify=false`. Only for boolean flags. */
function plainFlags(root: CommandSpec, words: readonly string[]): readonly string[] {
  const flags = booleanFlags(root);
  const end = words.indexOf('--');
  return words.flatMap((word, index) => {
    const match = end >= 0 && index > end ? null : FLAG_WITH_VALUE.exec(word);
    if (!match?.[1] || !match[2] || !flags.has(match[1])) return [word];
    return TRUE_WORDS.has(match[2].toLowerCase()) ? [match[1]] : [];
  });
}

/** Converts `error: unknown option '--x'\n(Did you mean --y?)` to one line. */
function oneLine(message: string): string {
  return message
    .replace(/^error: /, '')
    .replace(/\s*\n\s*/g, ' ')
    .replace('(Did you mean', '(did you mean');
}

function booleanFlags(spec: CommandSpec): Set<string> {
  const flags = new Set<string>();
  const options = typeof spec.options === 'function' ? [] : (spec.options ?? []);
  for (const { flags: notation } of options) {
    const match = /(--[a-z-]+)$/.exec(notation);
    if (match?.[1] && !match[1].startsWith('--no-')) flags.add(match[1]);
  }
  for (const child of spec.subcommands ?? []) {
    for (const flag of booleanFlags(child)) flags.add(flag);
  }
  return flags;
}
