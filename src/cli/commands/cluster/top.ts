/**
 * `top`: whether readers wait for data, and why, once a second.
 *
 * If its output is redirected, it writes one line a second, and each other problem of the cluster once on
 * stderr.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { invalidArgument, toRingloadError } from '../../../base/errors.ts';
import { isWaiting, type ReaderRow } from '../../../base/waits/reader-rows.ts';
import type { Readers } from '../../../contract/schemas/readers.ts';
import type { CliContext } from '../../context.ts';
import type { CommandInput } from '../../input.ts';
import { plural, printable } from '../../text/format.ts';
import { FIGURE_NAMES, figureCells, readerTable } from '../../text/reader-text.ts';
import { findingLines, urgentFindings, withPeer } from '../../findings.ts';
import { findingsOf, READERS, type Finding } from '../../../findings/findings.ts';

const EVERY_MS = 1000;
/** The other facts cost more than the readers, and a silent member delays them. */
const FINDINGS = { everyMs: 10_000, waitMs: 3000, shownCount: 3 };
const HISTORY_MAX_COUNT = 200;
const CSI = '\u001b[';
const KINDS = { fuse: 'FUSE mount', guest: 'guest', member: 'member' } as const;

type View = Readers & { readonly findings?: readonly Finding[] };
type Look = () => Promise<View>;

export async function runTop(context: CliContext, input: CommandInput): Promise<number> {
  const { terminal } = context;
  const count = input.integer('count', { min: 1, max: 2 ** 31 }) ?? Infinity;
  const [directory] = input.args;
  const look = await (directory === undefined ? lookAtCluster(context) : lookAtMount(directory));
  const signal = AbortSignal.any([context.interrupt(), terminal.stdoutClosed]);
  let history: ReaderRow[] = [];
  let told: string[] = [];
  let drawnCount = 0;
  for (let number = 1; !signal.aborted; number++) {
    const nextMs = performance.now() + EVERY_MS;
    const view = await look().catch((thrown: unknown): View => {
      const { retryable, message } = toRingloadError(thrown);
      if (number === 1 || !retryable) throw thrown;
      return { sentence: `It is not known whether anybody waits: ${message}`, readers: [] };
    });
    const time = new Date().toTimeString().slice(0, 8);
    const { screen } = terminal;
    if (context.json) await terminal.writeLine(JSON.stringify({ atMs: Date.now(), ...view }));
    else if (!screen) {
      for (const line of otherLines(view)) if (!told.includes(line)) terminal.message(line);
      told = otherLines(view);
      await terminal.writeLine(lineOf(view, time));
    } else {
      const now = view.readers.slice(0, 1).map((row) => ({ ...row, name: time }));
      history = [...now, ...history].slice(0, HISTORY_MAX_COUNT);
      const lines = screenOf(view, directory === undefined ? time : history, screen);
      const up = drawnCount > 0 ? `${CSI}${drawnCount}F` : '';
      await terminal.write(`${up}${lines.map((line) => `${CSI}K${line}\n`).join('')}${CSI}J`);
      drawnCount = lines.length;
    }
    if (number === count) break;
    await delay(Math.max(0, nextMs - performance.now()), 0, { signal }).catch(() => undefined);
  }
  return context.interruptExitCode ?? 0;
}

async function lookAtCluster(context: CliContext): Promise<Look> {
  const client = await context.connect();
  let others: readonly Finding[] = [];
  let dueMs = 0;
  const refresh = async (): Promise<void> => {
    dueMs = Infinity;
    others = (await urgentFindings(client).catch(() => [])).filter((it) => it.subject !== READERS);
    dueMs = performance.now() + FINDINGS.everyMs;
  };
  const first = Promise.race([refresh(), delay(FINDINGS.waitMs, 0, { ref: false })]);
  return async () => {
    if (performance.now() >= dueMs) void refresh();
    // That request has begun the plans that the causes need.
    await first;
    const { sentence, readers } = await client.readers.view();
    const findings = findingsOf({ readers, probed: others });
    return { sentence: withPeer(sentence, context.peerFlag), readers, findings };
  };
}

async function lookAtMount(directory: string): Promise<Look> {
  if (directory.includes('://'))
    throw invalidArgument(`${directory}: must be the directory of a FUSE mount, such as /mnt/data`);
  const fuse = await import('../../../fuse/control.ts');
  const mountpoint = fuse.mountpointOf(directory);
  return async () => {
    const [status] = await fuse.statusOfFuseMounts(mountpoint);
    if (!status) throw fuse.notMounted(mountpoint);
    const reader = (await fuse.waitsOf(status))?.reader;
    if (reader) return { sentence: reader.sentence, readers: [reader] };
    return {
      sentence: `It is not known whether ${mountpoint} waits: it is ${status.state}.`,
      readers: [],
    };
  };
}

/** The sentence and the table have the findings of readers. */
function otherLines({ findings = [] }: View): string[] {
  return findingLines(
    findings.filter((it) => it.subject !== READERS).slice(0, FINDINGS.shownCount),
  );
}

/** The figures are those of the reader that the sentence names. */
function lineOf({ sentence, readers: [first] }: Readers, time: string): string {
  const cells = first?.figures && first.cause !== 'idle' ? figureCells(first) : [];
  const figures = cells.map((cell, at) => `${FIGURE_NAMES[at] ?? ''}=${cell.replace(' ', '')}`);
  return printable([time, ...figures, sentence].join(' '));
}

/** @param past of one mount, its earlier rows; of the cluster, the time */
export function screenOf(
  view: View,
  past: readonly ReaderRow[] | string,
  { columns, rows }: { readonly columns: number; readonly rows: number },
): string[] {
  const { sentence, readers } = view;
  const parts = [...printable(sentence).split(/ (?=Run: )/), ...otherLines(view)];
  const wrapping = new RegExp(`\\S.{0,${columns - 1}}(?= |$)|\\S{${columns}}`, 'g');
  const lines = [...parts.flatMap((part) => part.match(wrapping) ?? []), ''];
  if (typeof past !== 'string') lines.push(...readerTable(past, 'TIME'));
  else if (readers.length > 0) {
    const shown = readers.slice(0, Math.max(1, rows - lines.length - 4));
    const counts = Object.entries(KINDS).map(([kind, noun]) =>
      plural(readers.filter((row) => row.kind === kind).length, noun),
    );
    const waiting = `${readers.filter(isWaiting).length} waiting`;
    const rest =
      readers.length > shown.length ? `; ${readers.length - shown.length} not shown` : '';
    lines.push(...readerTable(shown, 'READER', columns), '');
    lines.push(`${past}  ${counts.join(', ')}: ${waiting}${rest}`);
  }
  return lines.slice(0, rows - 1).map((line) => line.slice(0, columns));
}
