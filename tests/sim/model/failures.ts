/** The report of a run that has broken a promise: what is broken, and the few commands that lead to it. */
import { groundOf } from './commands.ts';
import type { Broken } from './manual/reports.ts';
import type { Run } from './manual/steps.ts';
import { play, type Options, type Outcome } from './play.ts';
import { shrink } from './shrink.ts';

export const textOf = ({ promise, path, text }: Broken): string =>
  `promise ${promise}: ${path} ${text}`;

/** @param options.log gets the events of the shrunk run */
export async function reportOf(
  run: Run,
  { broken, commands }: Outcome,
  { log }: Options = {},
): Promise<string> {
  const small = await shrink(
    { ...run, steps: run.steps.slice(0, commands.length) },
    async (smaller) => (await play(smaller)).broken?.promise === broken?.promise,
  );
  const last = await play(small, { log });
  const head = `seed ${run.seed}, ${last.commands.length} step${last.commands.length === 1 ? '' : 's'}: ${textOf(last.broken ?? broken!)}`;
  return [head, groundOf(small), ...last.commands].join('\n').replaceAll('\n', '\n  ');
}
