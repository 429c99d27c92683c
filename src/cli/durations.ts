/** Warns of the flags of a command, and so of the options in `/etc/fstab`, that are durations without a unit. */
import { bareDurationWarnings, isBareDuration } from '../base/text/bare-durations.ts';
import type { OptionSpec } from './command.ts';
import { flagName } from './input.ts';
import type { Terminal } from './terminal.ts';
import { printWarnings } from './text/warn.ts';

/** @returns the values with the unit that they are read in, so that a peer does not warn again */
export function withUnits(
  values: Readonly<Record<string, unknown>>,
  options: readonly OptionSpec[],
  terminal: Pick<Terminal, 'error'>,
): Record<string, unknown> {
  const flags = options.filter(takesBareDuration).map((it) => /--[\w-]+/.exec(it.flags)?.[0]);
  const entries = Object.entries(values).map(([name, value]): [string, unknown] => {
    if (!flags.includes(flagName(name)) || !isBareDuration(value)) return [name, value];
    printWarnings(terminal, bareDurationWarnings({ [flagName(name)]: value }));
    return [name, `${value}ms`];
  });
  return Object.fromEntries(entries);
}

function takesBareDuration({ flags, bareDuration }: OptionSpec): boolean {
  if (bareDuration) return bareDuration === 'taken';
  return flags.endsWith(' <duration>') && !flags.endsWith('-ms <duration>');
}
