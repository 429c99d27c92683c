/** The values of a progress display, and the bar that shows them. */
import { isActive, type JobStatus } from '../../load/job/report/job-status.ts';
import {
  formatCount,
  formatDuration,
  formatRate,
  formatSize,
  plural,
  printable,
} from '../text/format.ts';

export interface ProgressView {
  readonly state: string;
  /** The share that is cached, 0 to 1; undefined while the listing is not complete and the total is unknown. */
  readonly fraction: number | undefined;
  /** The job stands still, or has only work left that is not counted. A percentage would promise its end. */
  readonly isWaiting?: boolean;
  readonly bytes: string;
  readonly files: string;
  readonly rate: string;
  readonly eta: string;
  readonly peers: string;
  /** Number of failures; empty when there are none. */
  readonly failed: string;
  /** An unusual state; empty when there is none. */
  readonly note: string;
}

export interface ProgressRates {
  readonly bytesPerSecond: number | undefined;
  readonly filesPerSecond: number | undefined;
}

/**
 * At its start a load has finished only its smallest files, so its rate is far too low. There is no
 * estimate in the first seconds, and until the load has settled only one that reaches not far ahead.
 */
const ETA_AFTER_MS = 2000;
const ETA_EARLY_MAX_FACTOR = 10;
const SETTLED_MS = 30_000;

export function progressView(status: JobStatus, rates: ProgressRates, note = ''): ProgressView {
  const { counters, spec } = status;
  const cachedBytes = counters.loadedBytes + counters.skippedBytes;
  const doneFiles =
    counters.loadedFiles + counters.skippedFiles + counters.failedFiles + counters.filteredFiles;
  const countsBytes = !spec.metadataOnly && counters.listedBytes > 0;
  const done = countsBytes ? cachedBytes + counters.failedBytes : doneFiles;
  const total = countsBytes ? counters.listedBytes : counters.listedFiles;
  const perSecond = countsBytes ? rates.bytesPerSecond : rates.filesPerSecond;
  const peerCount = status.peers.filter(({ absence }) => absence === undefined).length;
  const atLeast = status.listingDone ? '' : '≥';
  const isCopying =
    status.state === 'RUNNING' &&
    status.listingDone &&
    done >= total &&
    doneFiles < counters.listedFiles;
  const hasCounts = status.listingDone || counters.listedFiles > 0;
  return {
    state: status.state,
    fraction: fractionOf(status),
    isWaiting:
      isActive(status.state) &&
      (status.stalledMs !== undefined || (status.listingDone && total > 0 && done >= total)),
    bytes: hasCounts
      ? `${formatSize(cachedBytes)}/${atLeast}${formatSize(counters.listedBytes)}`
      : '',
    files: hasCounts
      ? `${formatCount(doneFiles)}/${atLeast}${formatCount(counters.listedFiles)} files`
      : '',
    rate: status.awaitedMarker === undefined ? rateOf(spec.metadataOnly, rates) : '',
    eta: etaOf(status, total - done, perSecond),
    peers: peerCount === 0 ? '' : plural(peerCount, 'peer'),
    failed: counters.failedFiles === 0 ? '' : `${formatCount(counters.failedFiles)} failed`,
    note:
      note ||
      markerText(status) ||
      guestWaitText(status) ||
      missedText(status.missedPeers) ||
      startText(status) ||
      stallText(status) ||
      (isCopying ? 'finishing the last files' : ''),
  };
}

/** The rates over all the time that the job ran. A job with a marker has none, because that time includes its wait. */
export function averageRates(status: JobStatus): ProgressRates {
  const { counters, elapsedMs, spec } = status;
  const perSecond = (count: number): number | undefined =>
    elapsedMs > 0 && count > 0 && spec.when === undefined ? (1000 * count) / elapsedMs : undefined;
  return {
    bytesPerSecond: perSecond(movedBytesOf(status)),
    filesPerSecond: perSecond(counters.loadedFiles),
  };
}

/**
 * The new bytes, and the copies that the job has made of bytes that some peer had already. The counter `loadedBytes`
 * leaves out the latter.
 */
export function movedBytesOf({ counters, spec, peers }: JobStatus): number {
  const copyCount = Math.max(spec.replicaCount, spec.on ? peers.length : 0);
  const { loadedBytes, replicaBytes } = counters;
  return loadedBytes + Math.max(0, replicaBytes - copyCount * loadedBytes);
}

/**
 * The share of a job that is cached. It is 1 only when the job has succeeded, so that rounding never shows
 * 100% too early. Undefined while the total is unknown: a job that ends early counts only its first files.
 */
function fractionOf({ state, listingDone, spec, counters }: JobStatus): number | undefined {
  if (state === 'SUCCEEDED') return 1;
  if (!listingDone) return undefined;
  const [cached, total] =
    !spec.metadataOnly && counters.listedBytes > 0
      ? [counters.loadedBytes + counters.skippedBytes, counters.listedBytes]
      : [
          counters.loadedFiles + counters.skippedFiles,
          counters.listedFiles - counters.filteredFiles,
        ];
  return total > 0 ? Math.max(0, Math.min(0.99, cached / total)) : 0;
}

/** Empty unless the store lacks the file of `--when`. */
export function markerText({ awaitedMarker }: Pick<JobStatus, 'awaitedMarker'>): string {
  return awaitedMarker === undefined ? '' : `waiting for ${printable(awaitedMarker)}`;
}

/** Empty unless the ring has all files, and guests still copy them. */
export function guestWaitText({ state, guests }: JobStatus): string {
  if (!guests || !isActive(state)) return '';
  const count = guests.count - guests.completeCount - guests.incompleteCount;
  if (count <= 0) return '';
  const { awaited = [] } = guests;
  return `waiting for ${awaited.length > 0 ? `guest ${firstOf(awaited, count)}` : plural(count, 'guest')}`;
}

/** Empty while the job gets on. */
export function stallText({ stalledMs, peers }: JobStatus): string {
  if (stalledMs === undefined) return '';
  const busy = peers.filter((it) => it.inflightTaskCount > 0).map(({ address }) => address);
  const where = busy.length > 0 ? ` at ${firstOf(busy, busy.length)}` : '';
  return `nothing finished for ${formatDuration(stalledMs)}${where}`;
}

function firstOf([first = '']: readonly string[], count: number): string {
  return `${printable(first)}${count > 1 ? ` and ${formatCount(count - 1)} more` : ''}`;
}

/** Bytes count when their segment is complete, so a load from a slow store shows none for a while. */
function startText(status: JobStatus): string {
  const { counters, elapsedMs } = status;
  const isEmpty = counters.loadedBytes + counters.ufsBytes + counters.copiedBytes === 0;
  const isWaiting = isEmpty && elapsedMs >= ETA_AFTER_MS && inflightCountOf(status) > 0;
  return isWaiting ? 'first segments in flight' : '';
}

/** The tasks that peers have been given and have not finished; 0 unless the job is loading data. */
export function inflightCountOf({ state, spec, peers }: JobStatus): number {
  if (state !== 'RUNNING' || spec.metadataOnly) return 0;
  return peers.reduce((sum, { inflightTaskCount }) => sum + inflightTaskCount, 0);
}

function missedText(missed: readonly string[] = []): string {
  return missed.length === 0 ? '' : `no answer from ${printable(missed.join(' '))}`;
}

function rateOf(metadataOnly: boolean, rates: ProgressRates): string {
  if (metadataOnly) {
    return rates.filesPerSecond === undefined
      ? ''
      : `${formatCount(Math.round(rates.filesPerSecond))} files/s`;
  }
  return rates.bytesPerSecond === undefined ? '' : formatRate(rates.bytesPerSecond);
}

function etaOf(status: JobStatus, left: number, perSecond: number | undefined): string {
  if (!isActive(status.state) || status.awaitedMarker !== undefined) return '';
  if (!status.listingDone) return 'listing';
  if (status.stalledMs !== undefined) return 'ETA -';
  if (perSecond === undefined || !(perSecond > 0) || left <= 0) return 'ETA -';
  const leftMs = Math.ceil(left / perSecond) * 1000;
  const { elapsedMs } = status;
  const isFounded =
    elapsedMs >= SETTLED_MS ||
    (elapsedMs >= ETA_AFTER_MS && leftMs <= ETA_EARLY_MAX_FACTOR * elapsedMs);
  return `ETA ${isFounded ? formatDuration(leftMs) : '-'}`;
}

// Formats the progress bar. A pure function of the progress and the width of the screen. Parts that
// do not fit are left out, the least important first. The line never reaches the last column,
// because some terminals would wrap it.

const BAR_MIN_WIDTH = 10;
const BAR_MAX_WIDTH = 30;

export interface BarOptions {
  /** Width of the screen in characters. */
  readonly columns: number;
  readonly color: boolean;
  /** Grows with every drawing; moves the mark in a bar whose total is unknown. */
  readonly frame: number;
}

export function renderBar(view: ProgressView, options: BarOptions): string {
  const widthMax = Math.max(1, options.columns - 1);
  // Sorted by importance. Unusual states come before the usual figures.
  const parts = [
    percentOf(view),
    ...(view.isWaiting ? [view.note, view.bytes] : [view.bytes, view.note]),
    view.rate,
    view.eta,
    view.failed,
    view.files,
    view.peers,
  ].filter((part) => part !== '');
  const room = widthMax - view.state.length - 1;
  const kept = fitting(parts, room);
  const tail = inReadingOrder(view, kept).join('  ');
  const left = widthMax - view.state.length - tail.length - 4;
  const bar =
    left >= BAR_MIN_WIDTH
      ? `[${barBody(view.fraction, Math.min(BAR_MAX_WIDTH, left), options.frame)}] `
      : '';
  const plain = `${view.state} ${bar}${tail}`.trimEnd();
  if (plain.length > widthMax) return plain.slice(0, widthMax);
  return options.color ? colored(plain, view) : plain;
}

function fitting(parts: readonly string[], room: number): ReadonlySet<string> {
  const kept = new Set<string>();
  let used = 0;
  for (const part of parts) {
    const cost = part.length + (kept.size === 0 ? 0 : 2);
    if (used + cost > room) break;
    used += cost;
    kept.add(part);
  }
  return kept;
}

function inReadingOrder(view: ProgressView, kept: ReadonlySet<string>): string[] {
  const all = [
    percentOf(view),
    view.bytes,
    view.files,
    view.rate,
    view.eta,
    view.peers,
    view.failed,
    view.note,
  ];
  return all.filter((part) => kept.has(part));
}

export function percentOf(view: ProgressView): string {
  return view.fraction === undefined || view.isWaiting ? '' : `${Math.floor(view.fraction * 100)}%`;
}

function barBody(fraction: number | undefined, width: number, frame: number): string {
  if (fraction === undefined) {
    const mark = '<=>';
    const span = Math.max(1, 2 * (width - mark.length));
    const phase = frame % span;
    const at = Math.min(phase, span - phase);
    return `${' '.repeat(at)}${mark}`.padEnd(width);
  }
  const filled = Math.floor(fraction * width);
  return `${'='.repeat(filled)}${filled < width ? '>' : ''}`.padEnd(width);
}

function colored(plain: string, view: ProgressView): string {
  const code = STATE_COLORS.get(view.state);
  if (code === undefined || !plain.startsWith(view.state)) return plain;
  return `\u001b[${code}m${view.state}\u001b[0m${plain.slice(view.state.length)}`;
}

const STATE_COLORS: ReadonlyMap<string, number> = new Map([
  ['RUNNING', 36],
  ['VERIFYING', 36],
  ['SUCCEEDED', 32],
  ['FAILED', 31],
  ['STOPPED', 33],
]);
