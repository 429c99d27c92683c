/**
 * Formats values for people. Every function returns text for any input, including invalid ones, so
 * that a report never shows `undefined`, `NaN` or `Infinity`.
 */

import { printable } from '../../base/text/printable.ts';
import { selectionText, type Copies } from '../../base/model/copies.ts';
import type { PeerId } from '../../base/ids.ts';
import { ANYONE_NAME } from '../../base/model/principal-limits.ts';
import { formatSize } from '../../base/units.ts';

export { formatSize };

export function formatRate(bytesPerSecond: number): string {
  return `${formatSize(bytesPerSecond)}/s`;
}

/** `12,345` */
export function formatCount(count: number): string {
  if (!Number.isFinite(count)) return '-';
  return String(Math.trunc(count)).replace(/\B(?=(\d{3})+$)/g, ',');
}

export function plural(count: number, noun: string, nouns = `${noun}s`): string {
  return `${formatCount(count)} ${count === 1 ? noun : nouns}`;
}

/** `2 copies`, `a copy on every peer`, `2 copies and one on every peer with team=a` */
export function formatCopies({ replicaCount, on }: Copies): string {
  const counted = plural(replicaCount, 'copy', 'copies');
  if (!on) return counted;
  return `${replicaCount > 1 ? `${counted} and one` : 'a copy'} on ${printable(selectionText(on))}`;
}

/** `950ms`, `42s`, `3m07s`, `2h05m`, `3d04h`; `-` for an invalid duration. */
export function formatDuration(durationMs: number): string {
  if (!Number.isFinite(durationMs) || durationMs < 0) return '-';
  if (durationMs < 1000) return `${Math.round(durationMs)}ms`;
  const seconds = Math.round(durationMs / 1000);
  if (seconds < 60) return `${seconds}s`;
  const pad = (value: number): string => String(value).padStart(2, '0');
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m${pad(seconds % 60)}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 1440) return `${Math.floor(minutes / 60)}h${pad(minutes % 60)}m`;
  return `${Math.floor(minutes / 1440)}d${pad(Math.floor(minutes / 60) % 24)}h`;
}

/** `3s to 8s`, `up to 4s`, `about 2m10s`, `less than 1s` */
export function formatDurationRange(minMs: number, maxMs: number): string {
  if (maxMs < 1000) return 'less than 1s';
  const [min, max] = [formatDuration(minMs), formatDuration(maxMs)];
  if (minMs < 1000) return `up to ${max}`;
  return min === max ? `about ${max}` : `${min} to ${max}`;
}

/** `3.00 MiB of 525 MiB`; `all but 12 B of 525 MiB` where rounding would make a part look whole. */
export function formatPartOf(partBytes: number, wholeBytes: number): string {
  const [part, whole] = [formatSize(partBytes), formatSize(wholeBytes)];
  const looksWhole = part === whole && partBytes < wholeBytes;
  return `${looksWhole ? `all but ${formatSize(wholeBytes - partBytes)}` : part} of ${whole}`;
}

/** RFC 3339 in UTC; `-` for 0 and for times that a date cannot represent. */
export function formatTime(wallMs: number): string {
  if (!Number.isFinite(wallMs) || wallMs <= 0 || wallMs > 8.64e15) return '-';
  return new Date(wallMs).toISOString();
}

export function formatPercent(part: number, whole: number): string {
  if (!(whole > 0) || !Number.isFinite(part)) return '-';
  return `${Math.floor((100 * part) / whole)}%`;
}

export { printable };

/**
 * Formats a table with two blanks between columns and no trailing blanks.
 * @param columns the titles; a column of `>TITLE` is aligned to the right.
 */
export function tableLines(
  columns: readonly string[],
  rows: readonly (readonly string[])[],
): string[] {
  const titles = columns.map((column) => column.replace('>', ''));
  const widths = titles.map((title, index) =>
    Math.max(title.length, ...rows.map((row) => (row[index] ?? '').length)),
  );
  const line = (cells: readonly string[]): string =>
    columns
      .map((column, index) => {
        const cell = cells[index] ?? '';
        const width = widths[index] ?? 0;
        return column.startsWith('>') ? cell.padStart(width) : cell.padEnd(width);
      })
      .join('  ')
      .trimEnd();
  return [line(titles), ...rows.map(line)];
}

export type Field = readonly [label: string, value: string];

/** Formats lines of `label value`, with all values in one column. Leaves out what is false. */
export function fieldLines(given: readonly (Field | false)[]): string[] {
  const fields = given.filter((field) => field !== false);
  const width = Math.max(0, ...fields.map(([label]) => label.length));
  return fields.map(([label, value]) => `${label.padEnd(width)}  ${value}`.trimEnd());
}

/** The address of a peer; its id if it is not a member. */
export type NameOf = (id: PeerId) => string;

export function peerNames(view: {
  readonly members: readonly { readonly id: PeerId; readonly address: string }[];
}): NameOf {
  const addresses = new Map(view.members.map(({ id, address }) => [id, address]));
  return (id) => addresses.get(id) ?? id;
}

/** The message of a failed system call, without the path and the call that Node adds. */
export function systemWords(thrown: unknown): string {
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  return message.replace(/^[A-Z0-9_]+: /, '').replace(/, \w+(?: '[^]*)?$/, '');
}

/** Without an access file, everybody is the same principal, which is not worth a column. */
export function isNamed(principal: string | undefined): boolean {
  return principal !== undefined && principal !== ANYONE_NAME;
}

/** As {@link tableLines}. If any row has a named owner, the owners stand before the last column. */
export function ownedTableLines(
  columns: readonly string[],
  rows: readonly (readonly string[])[],
  owned: readonly { readonly spec: { readonly owner?: string } }[],
): string[] {
  if (!owned.some(({ spec }) => isNamed(spec.owner))) return tableLines(columns, rows);
  const withOwners = rows.map((row, at) =>
    row.toSpliced(-1, 0, printable(owned[at]?.spec.owner ?? '-')),
  );
  return tableLines(columns.toSpliced(-1, 0, 'PRINCIPAL'), withOwners);
}
