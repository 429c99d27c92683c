/** Prepares the values of a progress display, for the bar and for the plain line. */
import { isActive, type JobStatus } from '../../job/report/job-status.ts';
import { formatCount, formatDuration, formatRate, formatSize, printable } from '../format.ts';

export interface ProgressView {
  readonly state: string;
  /** 0 to 1; undefined while the listing is not complete and the total is unknown. */
  readonly fraction: number | undefined;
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
  const doneBytes = counters.loadedBytes + counters.skippedBytes + counters.failedBytes;
  const doneFiles =
    counters.loadedFiles + counters.skippedFiles + counters.failedFiles + counters.filteredFiles;
  const countsBytes = !spec.metadataOnly && counters.listedBytes > 0;
  const done = countsBytes ? doneBytes : doneFiles;
  const total = countsBytes ? counters.listedBytes : counters.listedFiles;
  const perSecond = countsBytes ? rates.bytesPerSecond : rates.filesPerSecond;
  const atLeast = status.listingDone ? '' : '≥';
  return {
    state: status.state,
    fraction: fractionOf(status, done, total),
    bytes: `${formatSize(doneBytes)}/${atLeast}${formatSize(counters.listedBytes)}`,
    files: `${formatCount(doneFiles)}/${atLeast}${formatCount(counters.listedFiles)} files`,
    rate: rateOf(spec.metadataOnly, rates),
    eta: etaOf(status, total - done, perSecond),
    peers:
      status.peers.length === 0
        ? ''
        : `${status.peers.length} peers`.replace(/^1 peers$/, '1 peer'),
    failed: counters.failedFiles === 0 ? '' : `${formatCount(counters.failedFiles)} failed`,
    note: note || missedText(status.missedPeers),
  };
}

/** The rates over all the time that the job ran. */
export function averageRates({ counters, elapsedMs }: JobStatus): ProgressRates {
  const perSecond = (count: number): number | undefined =>
    elapsedMs > 0 && count > 0 ? (1000 * count) / elapsedMs : undefined;
  return {
    bytesPerSecond: perSecond(counters.loadedBytes),
    filesPerSecond: perSecond(counters.loadedFiles),
  };
}

/** Returns 1 only when the job has succeeded, so that rounding never shows 100% too early. */
function fractionOf(status: JobStatus, done: number, total: number): number | undefined {
  if (status.state === 'SUCCEEDED') return 1;
  if (!status.listingDone && isActive(status.state)) return undefined;
  if (total <= 0) return 0;
  return Math.max(0, Math.min(0.99, done / total));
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
  if (!isActive(status.state)) return '';
  if (!status.listingDone) return 'listing';
  if (perSecond === undefined || !(perSecond > 0) || left <= 0) return 'ETA -';
  const leftMs = Math.ceil(left / perSecond) * 1000;
  const { elapsedMs } = status;
  const isFounded =
    elapsedMs >= SETTLED_MS ||
    (elapsedMs >= ETA_AFTER_MS && leftMs <= ETA_EARLY_MAX_FACTOR * elapsedMs);
  return `ETA ${isFounded ? formatDuration(leftMs) : '-'}`;
}
