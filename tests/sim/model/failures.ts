/** What a run has broken, and the report with its shrunk steps. */
import { commandsOf } from './commands.ts';
import type { Broken } from './manual/reports.ts';
import type { Run } from './manual/steps.ts';
import { play, type Outcome } from './play.ts';
import { shrink } from './shrink.ts';

export interface Failure {
  readonly text: string;
  /** The same failure in another run. */
  readonly findIn: (outcome: Outcome) => Broken | undefined;
}

const textOf = ({ promise, path, text }: Broken): string => `broken: ${promise}: ${path} ${text}`;

/** @param sought excused kinds that count as failures */
export function failureOf({ broken, excused }: Outcome, sought?: RegExp): Failure | undefined {
  if (broken)
    return {
      text: textOf(broken),
      findIn: (it) => (it.broken?.promise === broken.promise ? it.broken : undefined),
    };
  const [kind, known] = [...excused].find(([name]) => sought?.test(name)) ?? [];
  return known && { text: textOf(known), findIn: (it) => it.excused.get(kind!) };
}

/** @param log gets the events of the shrunk run */
export async function reportOf(
  run: Run,
  { findIn }: Failure,
  log?: (line: string) => void,
): Promise<string> {
  const small = await shrink(run, async (smaller) => findIn(await play(smaller)) !== undefined);
  const broken = findIn(await play(small, log))!;
  return [`seed ${run.seed}, ${small.steps.length} steps: ${textOf(broken)}`, ...commandsOf(small)]
    .join('\n')
    .replaceAll('\n', '\n  ');
}
