/** The plan of a load for people: what it would load, where it would lie, and what would go. */
import { leftOutText } from '../../load/job/report/filters-text.ts';
import type { LoadPlan, PlannedEviction, PlannedPeer } from '../../load/job/report/load-plan.ts';
import {
  type Field,
  fieldLines,
  formatCopies,
  formatCount,
  formatDurationRange,
  formatSize,
  plural,
  printable,
  tableLines,
} from './format.ts';
import { MORE_ROOM } from '../../findings/check.ts';
import { changedCountOf, changeLine, changesText } from './file-changes.ts';
import { caveatFields, countsText, failureLines, pathField, removedField } from './job-report.ts';

const EVICTIONS_SHOWN_MAX = 20;

export function planReportLines(plan: LoadPlan): string[] {
  return [
    ...fieldLines(fields(plan)),
    ...exampleLines(plan),
    ...(lacksRoom(plan) ? lackTable(plan.peers) : peerTable(plan.peers)),
    ...evictionTable(plan.evictions),
    ...failedLines(plan),
  ];
}

function fields(plan: LoadPlan): (Field | false)[] {
  const { spec, counters, storeRequests, time, warnings, fits } = plan;
  const filtered = plan.filtered.filter(({ files }) => files > 0);
  const copies = formatCopies(spec);
  return [
    ['fits', fitsText(plan)],
    ...warnings.map((warning): Field => [fits ? 'note' : 'reason', printable(warning)]),
    lacksRoom(plan) && ['to do', `${MORE_ROOM}, or load fewer files`],
    ...caveatFields(plan),
    pathField(spec),
    plan.changes !== undefined && ['for readers', changesText(plan.changes)],
    ['files', filesText(plan)],
    removedField(counters),
    ...filtered.map(({ filter, files, bytes }): Field => {
      return [
        'left out',
        `${plural(files, 'file')}, ${formatSize(bytes)}, by ${printable(filter)}`,
      ];
    }),
    [
      'bytes',
      `${formatSize(counters.listedBytes)}: ${formatSize(counters.loadedBytes)} to load, ${formatSize(counters.skippedBytes)} cached`,
    ],
    ['room needed', `${formatSize(counters.replicaBytes)} for ${copies}`],
    fits && [
      'from store',
      `${formatSize(counters.ufsBytes)} in ${plural(storeRequests.get, 'read')}`,
    ],
    fits && ['from peers', formatSize(counters.copiedBytes)],
    plan.crossZoneBytes !== undefined && ['between zones', formatSize(plan.crossZoneBytes)],
    fits && ['requests', requestsText(plan)],
    time !== undefined && ['time', timeText(time)],
  ];
}

function fitsText({ fits, spec, wantedReplicaCount }: LoadPlan): string {
  if (!fits) return 'no, so the load would fail';
  if (wantedReplicaCount === undefined) return 'yes';
  return `only with ${spec.replicaCount} of the ${wantedReplicaCount} copies`;
}

function exampleLines({ changes }: LoadPlan): string[] {
  const { totals, examples = [] } = changes ?? {};
  if (!totals || examples.length === 0) return [];
  const rest = changedCountOf(totals) - examples.length;
  return [
    '',
    ...examples.map(changeLine),
    ...(rest > 0 ? [`… and ${formatCount(rest)} more`] : []),
  ];
}

function filesText({ spec, counters, complete }: LoadPlan): string {
  const counts = {
    'cached already': counters.skippedFiles,
    failed: counters.failedFiles,
    [`left out ${leftOutText(spec)}`]: counters.filteredFiles,
  };
  const listed = `${formatCount(counters.listedFiles)} listed${complete ? '' : ' so far'}`;
  return `${listed}: ${formatCount(counters.loadedFiles)} to load${countsText(counts, formatCount)}`;
}

function requestsText({ storeRequests: { list, head, get } }: LoadPlan): string {
  const total = plural(list + head + get, 'request');
  return `${total} to the store: ${formatCount(list)} list, ${formatCount(head)} head, ${formatCount(get)} get`;
}

function timeText({ minMs, maxMs, jobs }: NonNullable<LoadPlan['time']>): string {
  const loads = jobs === 1 ? 'the last load' : `the last ${formatCount(jobs)} loads`;
  return `${formatDurationRange(minMs, maxMs)}, judging by ${loads}`;
}

function lacksRoom({ fits, peers }: LoadPlan): boolean {
  return !fits && peers.some(({ lackingBytes }) => lackingBytes > 0);
}

function lackTable(peers: readonly PlannedPeer[]): string[] {
  const rows = peers.map(({ address, storedBytes, lackingBytes }) => [
    printable(address),
    formatSize(storedBytes + lackingBytes),
    lackingBytes === 0 ? '-' : formatSize(lackingBytes),
  ]);
  return ['', ...tableLines(['PEER', '>NEEDS', '>NO ROOM FOR'], rows)];
}

function peerTable(peers: readonly PlannedPeer[]): string[] {
  const size = (bytes: number | undefined): string =>
    bytes === undefined ? '?' : formatSize(bytes);
  return [
    '',
    ...tableLines(
      ['PEER', '>HAS ALREADY', '>ADDS', '>EVICTS', '>USED THEN', '>USABLE'],
      peers.map((peer) => [
        printable(peer.address),
        formatSize(peer.skippedBytes),
        formatSize(peer.storedBytes),
        size(peer.evictedBytes),
        size(peer.usedAfterBytes),
        size(peer.capacityBytes),
      ]),
    ),
  ];
}

function evictionTable(evictions: readonly PlannedEviction[]): string[] {
  if (evictions.length === 0) return [];
  const rest = evictions.length - EVICTIONS_SHOWN_MAX;
  return [
    '',
    ...tableLines(
      ['EVICTED BELOW', 'RULE', 'PRIORITY', '>SEGMENTS', '>BYTES'],
      evictions
        .slice(0, EVICTIONS_SHOWN_MAX)
        .map(({ path, rule, priority, segments, bytes }) => [
          printable(path ?? 'other paths'),
          printable(rule ?? '-'),
          priority,
          formatCount(segments),
          formatSize(bytes),
        ]),
    ),
    ...(rest > 0 ? [`… and ${plural(rest, 'directory', 'directories')} more`] : []),
  ];
}

function failedLines({ failedFiles, counters }: LoadPlan): string[] {
  if (failedFiles.length === 0) return [];
  return ['', 'cannot be loaded:', ...failureLines(failedFiles, counters.failedFiles)];
}
