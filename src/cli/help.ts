/** Creates help texts from the descriptions of commands: a summary, examples, then all details. */
import {
  type ArgumentSpec,
  type CommandSpec,
  type OptionSpec,
  OUTPUT_OPTIONS,
  PEER_OPTIONS,
} from './command.ts';

const WIDTH_MIN = 40;
const WIDTH_MAX = 100;
const TERM_MAX_WIDTH = 28;
const HELP_OPTION: OptionSpec = { flags: '-h, --help', description: 'show this text' };

export interface HelpRequest {
  /** The names of the command, beginning with the program: `['ringload', 'job', 'load']`. */
  readonly names: readonly string[];
  readonly command: CommandSpec;
  readonly options: readonly OptionSpec[];
  readonly columns: number;
  /** Whether advanced options are listed; otherwise one line tells how to see them. */
  readonly all: boolean;
}

export function helpText({ names, command, options, columns, all }: HelpRequest): string {
  const width = Math.max(WIDTH_MIN, Math.min(WIDTH_MAX, columns));
  const line = names.join(' ');
  const isGroup = command.subcommands !== undefined;
  const usage = [
    line,
    ...(isGroup ? ['<command>'] : []),
    '[options]',
    ...(command.arguments ?? []).map((argument) => argument.name),
  ].join(' ');
  const everyday = options.filter((option) => option.advanced !== true);
  const advanced = options.filter((option) => option.advanced === true);
  const commands = (command.subcommands ?? []).filter(({ hidden }) => hidden !== true);
  const nameWidth = Math.max(...commands.map(({ name }) => name.length));
  const sections = [
    `${command.summary}\n`,
    section(
      'Examples:',
      command.examples.map(({ line: example, does }) => [`ringload ${example}`, does]),
      { width, termMaxWidth: 64 },
    ),
    `Usage: ${usage}\n`,
    ...groupsOf(commands, 'Commands').map(([title, members]) =>
      section(
        title,
        members.map(({ name, summary }) => [name.padEnd(nameWidth), summary]),
        { width },
      ),
    ),
    section('Arguments:', argumentTerms(command.arguments ?? []), { width }),
    ...groupsOf([...everyday, ...(isGroup ? [HELP_OPTION] : [])], 'Options').map(
      ([title, members]) => section(title, optionTerms(members), { width }),
    ),
    section('Common options:', isGroup ? [] : optionTerms(commonOptions(command)), { width }),
    all || advanced.length === 0
      ? section('Advanced options:', optionTerms(advanced), { width })
      : `${advanced.length} advanced options: ${line} --help --all\n`,
  ];
  return sections.filter((text) => text !== '').join('\n');
}

/** Options that every command has, or every command that contacts a peer. */
export function commonOptions(command: CommandSpec): readonly OptionSpec[] {
  return [
    ...(command.local ? [] : PEER_OPTIONS),
    ...OUTPUT_OPTIONS.filter(({ flags }) => flags !== '--json' || command.bytesOnly !== true),
    HELP_OPTION,
  ];
}

type Term = readonly [term: string, description: string];

function groupsOf<Spec extends CommandSpec | OptionSpec>(
  specs: readonly Spec[],
  other: string,
): [title: string, members: Spec[]][] {
  const titles = new Set(specs.map(({ group = other }) => group));
  return [...titles].map((title) => [
    `${title}:`,
    specs.filter(({ group = other }) => group === title),
  ]);
}

function argumentTerms(specs: readonly ArgumentSpec[]): Term[] {
  return specs.map(({ name, description }) => [name, description]);
}

function optionTerms(specs: readonly OptionSpec[]): Term[] {
  return specs
    .filter(({ hidden }) => hidden !== true)
    .map((spec) => [spec.flags, spec.description]);
}

function section(
  title: string,
  terms: readonly Term[],
  { width, termMaxWidth = TERM_MAX_WIDTH }: { width: number; termMaxWidth?: number },
): string {
  if (terms.length === 0) return '';
  const longest = Math.max(...terms.map(([term]) => term.length));
  const fitted = Math.min(termMaxWidth, longest, width - 22);
  // Where long terms leave a narrow column, or an example is longer than its column, all descriptions go below their terms.
  const isCramped = width - fitted < 28 || (termMaxWidth > TERM_MAX_WIDTH && longest > fitted);
  const termWidth = longest > TERM_MAX_WIDTH && isCramped ? 2 : fitted;
  const indent = ' '.repeat(termWidth + 4);
  const lines = terms.flatMap(([term, description]) => {
    const text = wrap(description, width - indent.length);
    const first = text[0] ?? '';
    const rest = text.slice(1).map((part) => `${indent}${part}`);
    return term.length <= termWidth
      ? [`  ${term.padEnd(termWidth)}  ${first}`.trimEnd(), ...rest]
      : [`  ${term}`, `${indent}${first}`.trimEnd(), ...rest];
  });
  return `${title}\n${lines.join('\n')}\n`;
}

function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(/\s+/)) {
    if (line !== '' && line.length + 1 + word.length > width) {
      lines.push(line);
      line = word;
    } else {
      line = line === '' ? word : `${line} ${word}`;
    }
  }
  return [...lines, line];
}
