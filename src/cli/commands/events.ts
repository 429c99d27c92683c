/** `events`: follows the changes of jobs, members, mounts and rules. */
import { invalidArgument } from '../../base/errors.ts';
import { followEvents, type EventFilter, type ToldEvent } from '../client/event-stream.ts';
import type { CliContext } from '../context.ts';
import { formatCount, printable } from '../format.ts';
import type { CommandInput } from '../input.ts';
import { findJob } from './job.ts';

const JOB = 'job';

/** Ends by ^C, when stdout is closed, or with an error when no peer answers in time. */
export async function runEvents(context: CliContext, input: CommandInput): Promise<number> {
  const after = input.integer('after', { min: 0, max: Number.MAX_SAFE_INTEGER });
  const isNewOnly = input.flag('new');
  if (isNewOnly && after !== undefined) throw invalidArgument('use either --new or --after');
  const kind = kindOf(input);
  const stopped = context.interrupt();
  return context.withClient(async (client) => {
    // In case the peer that is asked ends.
    void client.learnPeers({});
    const [name] = input.args;
    const id = name === undefined ? {} : { id: (await findJob(client, name)).id };
    const filter: EventFilter = { ...(kind !== undefined && { kind }), ...id };
    try {
      await tellAll(context, followEvents(client, filter, after), isNewOnly);
      return 0;
    } catch (error) {
      if (!stopped.aborted) throw error;
      return context.interruptExitCode ?? 0;
    }
  });
}

async function tellAll(
  { terminal, json }: CliContext,
  events: AsyncIterable<ToldEvent>,
  isNewOnly: boolean,
): Promise<void> {
  let resetCount = 0;
  for await (const event of events) {
    const isReset = event.kind === 'reset';
    if (isReset) resetCount++;
    if (isNewOnly && resetCount === 1 && event.isState) continue;
    if (json) await terminal.writeLine(jsonOf(event));
    else if (!isReset) await terminal.writeLine(lineOf(event));
    else if (resetCount > 1) {
      terminal.message('ringload: changes may be missing; everything that there is follows');
    }
    if (terminal.stdoutClosed.aborted) return;
  }
}

function kindOf(input: CommandInput): string | undefined {
  const kind = input.text('kind');
  if (input.args.length === 0) return kind;
  if (kind === undefined || kind === JOB) return JOB;
  throw invalidArgument(`--kind ${kind} does not fit the job '${input.argument(0)}'`);
}

function jsonOf({ number, kind, value }: ToldEvent): string {
  return JSON.stringify({ number, kind, ...value });
}

/** The event as a line for people. */
export function lineOf(event: ToldEvent): string {
  const { number, kind } = event;
  return printable(`${String(number).padEnd(6)}  ${kind.padEnd(6)}  ${wordsOf(event)}`);
}

function wordsOf({ kind, value }: ToldEvent): string {
  const { id, paths: _paths, ...rest } = value;
  const name = String(id);
  if (value['gone'] === true) return `${name} is gone`;
  if (kind === JOB) return `${name} ${jobWords(rest)}`;
  const settings = Object.entries(rest)
    .filter(([key, setting]) => setting !== '' && !key.endsWith('Ms'))
    .map(([key, setting]) => `${key}=${textOf(setting)}`);
  return [name, ...settings].join(' ');
}

/** No total and no percentage: the counters of an event leave out the files that are still to do. */
function jobWords({ state, path, alias, failure, counters }: Record<string, unknown>): string {
  const {
    loadedFiles = 0,
    skippedFiles = 0,
    failedFiles = 0,
  } = (counters ?? {}) as Record<string, number>;
  const doneFiles = loadedFiles + skippedFiles;
  const { message } = (failure ?? {}) as { readonly message?: string };
  return [
    state,
    path,
    alias !== undefined && `alias=${textOf(alias)}`,
    doneFiles > 0 && `${formatCount(doneFiles)} ${doneFiles === 1 ? 'file' : 'files'} done`,
    failedFiles > 0 && `${formatCount(failedFiles)} failed`,
    message,
  ]
    .filter((word) => word !== undefined && word !== false)
    .join(' ');
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}
