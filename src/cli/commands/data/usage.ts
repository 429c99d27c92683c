/** `cache usage`: who uses the caches, by path and by owner. */
import { LOOKUP_REMEDY, lookupCostOf } from '../../../contract/lookup-cost.ts';
import type { Usage } from '../../../contract/schemas/usage.ts';
import type { CliContext } from '../../context.ts';
import { requireAllMembers } from '../../partial.ts';
import { formatSize, formatTime, isNamed, printable, tableLines } from '../../text/format.ts';
import {
  figuresOf,
  limitsOf,
  nothingCachedText,
  removableOf,
  pinnedText,
  summaryOf,
} from '../../text/usage-text.ts';
import { removalAdviceOf, UNREAD_TITLE } from '../../../findings/room-checks.ts';

export async function runUsage(context: CliContext): Promise<number> {
  const client = await context.connect();
  const usage = await client.usage();
  await context.print(usage, () => usageLines(usage));
  await requireAllMembers(client, usage.unanswered, 'their figures are missing');
  return 0;
}

function dateOf(atMs: number | undefined): string {
  return atMs === undefined ? '-' : formatTime(atMs).replace(/\.\d+Z$/, 'Z');
}

function unreadLines(usage: Usage): string[] {
  const unread = removableOf(usage, Date.now());
  if (unread.length === 0) return [];
  const rows = unread.map((it) => [
    formatSize(it.bytes),
    dateOf(it.loadedAtMs),
    dateOf(it.lastReadAtMs),
    printable(removalAdviceOf(it)),
  ]);
  return [
    '',
    `${UNREAD_TITLE}:`,
    ...tableLines(['>CACHED', 'LOADED', 'LAST READ', 'TO REMOVE THEM'], rows),
  ];
}

function usageLines(usage: Usage): string[] {
  const { paths, owners } = usage;
  const summary = summaryOf(usage);
  const reads = ['LAST READ', '>HITS', '>FROM STORE'];
  const readsOf = (row: Usage['paths' | 'owners'][number]): string[] => [
    dateOf(row.lastReadAtMs),
    ...figuresOf(row),
  ];
  const hasOwners = owners.some(({ name }) => isNamed(name));
  const byPath = paths.map((row) => [
    formatSize(row.cachedBytes),
    pinnedText(row),
    row.quotaBytes === undefined ? '-' : formatSize(row.quotaBytes),
    ...readsOf(row),
    ...(hasOwners ? [printable(row.owner ?? '-')] : []),
    printable(row.path),
  ]);
  const byOwner = owners.map((row) => [
    formatSize(row.cachedBytes),
    formatSize(row.pinnedBytes),
    ...limitsOf(row),
    ...readsOf(row),
    printable(row.name),
  ]);
  const isEmpty = paths.every(({ cachedBytes }) => cachedBytes === 0);
  const title = isEmpty
    ? 'earlier reads:'
    : 'sizes with all copies, and reads without those of loads:';
  const owner = hasOwners ? ['PRINCIPAL'] : [];
  const pathColumns = ['>CACHED', '>PROTECTED', '>QUOTA', ...reads, ...owner, 'PATH'];
  const ownerColumns = [
    '>CACHED',
    '>PROTECTED',
    '>KEPT',
    '>JOBS',
    '>SCHEDULES',
    ...reads,
    'PRINCIPAL',
  ];
  const costs = paths.flatMap((row) => lookupCostOf(row) ?? []).map(printable);
  return [
    ...(isEmpty ? [nothingCachedText(usage)] : []),
    ...summary,
    ...(byPath.length > 0 ? ['', title, ...tableLines(pathColumns, byPath)] : []),
    ...(hasOwners ? ['', ...tableLines(ownerColumns, byOwner)] : []),
    ...(costs.length > 0 ? ['', ...costs, `to avoid that, ${LOOKUP_REMEDY}`] : []),
    ...unreadLines(usage),
  ];
}
