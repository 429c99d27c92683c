/**
 * `events`: follows the changes of jobs, members, mounts and rules.
 *
 * If its peer stops, it continues at another one, and may then print the whole state again.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { invalidArgument, RingloadError } from '../../../base/errors.ts';
import type { CliContext } from '../../context.ts';
import { formatCount, plural, printable } from '../../text/format.ts';
import type { CommandInput } from '../../input.ts';
import { findJob } from '../loads/job.ts';
import type { EventFilter, RingloadClient } from '../../../client/client.ts';
import { discard, linesOf } from '../../../client/exchange.ts';

const JOB = 'job';

/** Ends by ^C, when stdout is closed, or with an error when no peer responds in time. */
export async function runEvents(context: CliContext, input: CommandInput): Promise<number> {
  const after = input.integer('after', { min: 0, max: Number.MAX_SAFE_INTEGER });
  const isNewOnly = input.flag('new');
  if (isNewOnly && after !== undefined) throw invalidArgument('use either --new or --after');
  const kind = kindOf(input);
  const stopped = context.interrupt();
  const client = await context.connect();
  // In case the peer that is asked ends.
  void client.learnPeers({});
  const [name] = input.args;
  const id = name === undefined ? undefined : (await findJob(client, name)).id;
  try {
    await tellAll(context, followEvents(client, { kind, id }, after), isNewOnly);
    return 0;
  } catch (error) {
    if (!stopped.aborted) throw error;
    return context.interruptExitCode ?? 0;
  }
}

async function tellAll(
  { terminal, json }: CliContext,
  events: AsyncIterable<ReportedEvent>,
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

function jsonOf({ number, kind, value }: ReportedEvent): string {
  return JSON.stringify({ number, kind, ...value });
}

/** The event as a line for people. */
export function lineOf(event: ReportedEvent): string {
  const { number, kind } = event;
  return printable(`${String(number).padEnd(6)}  ${kind.padEnd(6)}  ${wordsOf(event)}`);
}

function wordsOf({ kind, value }: ReportedEvent): string {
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
    doneFiles > 0 && `${plural(doneFiles, 'file')} done`,
    failedFiles > 0 && `${formatCount(failedFiles)} failed`,
    message,
  ]
    .filter((word) => word !== undefined && word !== false)
    .join(' ');
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}

// Follows `GET /v1/events` and goes on at another peer when one ends.
//
// A comment such as `: 17` tells that all events up to number 17 have arrived. From there a new stream
// begins, so that none is left out; what arrives a second time is dropped.

/** An event as a peer tells it. */
export interface ReportedEvent {
  /** `reset`: not every change since the last event is known; all that there is follows. */
  readonly kind: string;
  readonly number: number;
  /** True for a `reset`, and for what was there already and is told after it. */
  readonly isState: boolean;
  readonly value: Readonly<Record<string, unknown>>;
}

export type EventSource = Pick<RingloadClient, 'openEvents' | 'brokenBody'>;

/** Before the next stream, if the last one brought nothing. */
const PAUSE_MS = 500;

/** Ends only with an error: when no peer responds in time, or the client's signal is aborted. */
export async function* followEvents(
  source: EventSource,
  filter: EventFilter,
  after?: number,
): AsyncGenerator<ReportedEvent> {
  const position = new Position(after);
  for (;;) {
    const { body, origin } = await source.openEvents(position.completeNumber, filter);
    let hasProgressed = false;
    try {
      for await (const event of eventsIn(linesOf(body), position)) {
        hasProgressed = true;
        yield event;
      }
      throw new RingloadError('peer_unreachable', 'the peer has ended its stream of events');
    } catch (thrown) {
      const error = source.brokenBody(origin, thrown);
      if (!error.retryable) throw error;
    } finally {
      discard(body);
    }
    if (!hasProgressed) await delay(PAUSE_MS);
  }
}

/** What has arrived so far, over all streams. */
class Position {
  /** Everything up to this number has arrived. */
  completeNumber: number | undefined;
  /** Events after that number that have arrived. */
  readonly #seen = new Set<string>();

  constructor(after: number | undefined) {
    this.completeNumber = after;
  }

  complete(number: number): void {
    this.completeNumber = number;
    this.#seen.clear();
  }

  /** Everything is told again. */
  reset(): void {
    this.completeNumber = undefined;
    this.#seen.clear();
  }

  /** Returns false for an event that has arrived before. */
  take(number: number, kind: string, id: unknown): boolean {
    const name = `${String(number)} ${kind} ${String(id)}`;
    if (this.#seen.has(name)) return false;
    this.#seen.add(name);
    return true;
  }
}

async function* eventsIn(
  lines: AsyncIterable<string>,
  position: Position,
): AsyncGenerator<ReportedEvent> {
  let stateNumber: number | undefined;
  let fields = new Map<string, string>();
  for await (const line of lines) {
    const mark = /^: (\d+)$/.exec(line);
    if (mark) position.complete(Number(mark[1]));
    if (line !== '') {
      const [, name = '', value = ''] = /^([a-z]+): ?(.*)$/s.exec(line) ?? [];
      fields.set(name, value);
      continue;
    }
    const kind = fields.get('event');
    const number = Number(fields.get('id'));
    const text = fields.get('data');
    fields = new Map();
    if (kind === undefined || text === undefined) continue;
    const value = JSON.parse(text) as ReportedEvent['value'];
    if (kind === 'reset') {
      position.reset();
      stateNumber = number;
    } else if (!position.take(number, kind, value['id'])) continue;
    yield { kind, number, isState: number === stateNumber, value };
  }
}
