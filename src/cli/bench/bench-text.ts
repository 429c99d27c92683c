/** The output of `ringload bench`: plain text that says by itself where it was measured. */
import type { BenchPlan, BenchReport } from '../../contract/schemas/bench.ts';
import {
  formatCount,
  formatDuration,
  formatPercent,
  formatRate,
  formatSize,
  plural,
  printable,
  tableLines,
} from '../text/format.ts';
import { medianOf, slowestFirst, type Limit, type Row } from './limit.ts';

export interface BenchResult extends Pick<
  BenchReport,
  'plan' | 'fetchedBytes' | 'notes' | 'failures'
> {
  readonly path: string;
  readonly rows: readonly Row[];
  readonly limit: Limit | undefined;
}

const TITLES: Readonly<Record<Row['part'], string>> = {
  firstByte: 'store, first byte',
  listing: 'store, listing',
  onePeer: 'store, one peer',
  allPeers: 'store, all peers',
  diskWrite: 'disk, write',
  diskRead: 'disk, read',
  linkSend: 'link, send',
  linkReceive: 'link, receive',
  http1: 'HTTP, 1 reader',
  http32: 'HTTP, 32 readers',
  mount1: 'mount, 1 reader',
  mount32: 'mount, 32 readers',
};
const COLUMNS = ['PART', '>HOSTS', '>MEDIAN', '>SLOWEST', 'AT', '>THREAD', 'NOTE'];
/** With more different paths, all disks share a row. */
const DISK_ROW_MAX_COUNT = 16;

export function planText({ fetchMaxBytes, hosts }: BenchPlan, timeMs: number): string {
  return `${plural(hosts.length, 'peer')} will fetch at most ${formatSize(fetchMaxBytes)} from the store, in about ${formatDuration(timeMs)}; ^C stops the run`;
}

export function benchLines({
  path,
  plan,
  fetchedBytes,
  rows,
  notes,
  failures,
  limit,
}: BenchResult): string[] {
  const kinds = Map.groupBy(
    plan.hosts,
    (it) => `${plural(it.cpuCount, 'CPU')}, ${formatSize(it.memoryBytes)}, ${it.software}`,
  );
  return [
    `${path}: a sample of ${plural(plan.sampleFiles, 'file')} with ${formatSize(plan.sampleBytes)}; ${formatSize(fetchedBytes)} fetched`,
    ...[...kinds].map(([kind, hosts]) => `${plural(hosts.length, 'peer')}: ${kind}`),
    '',
    ...tableLines(COLUMNS, rows.flatMap(byDirectory).map(cellsOf)),
    '',
    ...notes.map((text) => `Note: ${text}`),
    ...failures.map((text) => `Not measured: ${text}`),
    `Limit${failures.length > 0 ? ' of what was measured' : ''}: ${limit?.text ?? 'unknown'}.`,
  ].map(printable);
}

function byDirectory(row: Row): Row[] {
  const groups = [...Map.groupBy(row.figures, ({ directory = '' }) => directory)].sort(([a], [b]) =>
    a.localeCompare(b),
  );
  return groups.length > DISK_ROW_MAX_COUNT
    ? [row]
    : groups.map(([, figures]) => ({ ...row, figures }));
}

function cellsOf(row: Row): string[] {
  const { part, total } = row;
  const figures = slowestFirst(row);
  const { host = '', value = 0, directory = '' } = figures[0] ?? {};
  const shown = (amount: number): string => {
    if (part === 'firstByte') return `${amount.toFixed(1)} ms`;
    return part === 'listing' ? `${formatCount(amount)} files/s` : formatRate(amount);
  };
  const memoryCount = figures.filter(({ isFromMemory }) => isFromMemory).length;
  const notes = [
    directory,
    total !== undefined && `${formatRate(total)} together`,
    memoryCount > 0 &&
      (memoryCount < figures.length ? `page cache at ${memoryCount} of them` : 'page cache'),
  ];
  return [
    TITLES[part],
    formatCount(new Set(figures.map((it) => it.host)).size),
    shown(medianOf(figures)),
    shown(value),
    host,
    formatPercent(Math.max(...figures.flatMap(({ busyShare }) => busyShare ?? [])), 1),
    notes.filter(Boolean).join(', '),
  ];
}
