/**
 * Text reports of a job in Alluxio's layouts: the short one of the command line, and the long one
 * for `--verbose` and the worker dialect. Formats a {@link JobStatus}, without side effects.
 *
 * Invariant: each row is one line. Names and messages may contain any character, so control
 * characters are escaped. A key can never look like another row.
 */
import { formatBytes } from '../../../base/units.ts';
import type { JobStatus, TaskIncident, JobCounters, JobState } from './job-status.ts';

export interface ReportOptions {
  /** Adds the stage and the recent incidents. */
  readonly verbose: boolean;
  /** Default `all`. */
  readonly states?: StateStyle;
}

/** One line of a report, and the indented lines below it. */
export interface ReportRow {
  readonly key: string;
  readonly value: string;
  readonly details?: readonly string[];
}

/** The line above every report, newline included. */
export function reportHeader(path: string): string {
  return `Progress for loading path '${oneLine(path)}':\n`;
}

/** The seven rows of the reference page, without header. */
export function shortReport(status: JobStatus): string {
  const { counters } = status;
  const total = status.listingDone ? totalBytes(status) : undefined;
  return print([
    settings(status, [`verify: ${status.spec.verify}`]),
    { key: 'Job State', value: jobStateText(status) },
    { key: 'Files Processed', value: String(counters.loadedFiles + counters.skippedFiles) },
    { key: 'Bytes Loaded', value: outOf(counters.replicaBytes, total) },
    ...throughput(status),
    { key: 'Block load failure rate', value: percent(failureTasksPercent(counters)) },
    { key: 'Files Failed', value: String(counters.failedFiles) },
  ]);
}

/** The report of Alluxio's main line, without header. */
export function longReport(status: JobStatus, options: ReportOptions): string {
  return print(longReportRows(status, options));
}

/** The rows of {@link longReport} as keys and values. */
export function longReportRows(status: JobStatus, options: ReportOptions): readonly ReportRow[] {
  const { counters } = status;
  return [
    settings(status, [
      `verify: ${status.spec.verify}`,
      `metadata-only: ${status.spec.metadataOnly}`,
    ]),
    { key: 'Time Elapsed', value: clockText(status.elapsedMs) },
    { key: 'Job State', value: jobStateText(status, options.states) },
    ...stage(status, options),
    { key: 'Inodes Scanned', value: String(counters.listedFiles) },
    { key: 'Inodes Processed', value: String(counters.loadedFiles) },
    ...byteRows(status),
    { key: 'File Failure rate', value: percent(failureFilesPercent(counters)) },
    { key: 'Subtask Failure rate', value: percent(failureTasksPercent(counters)) },
    { key: 'Files Failed', value: String(counters.failedFiles) },
    ...incidents(status, options),
    { key: 'Subtask Retry rate', value: percent(retryTasksPercent(counters)) },
    { key: 'Subtasks on Retry Dead Letter Queue', value: String(status.retryQueueLength) },
    ...(status.failedFilesSavedTo === undefined
      ? []
      : [{ key: 'Failed files saved to', value: oneLine(status.failedFilesSavedTo) }]),
  ];
}

/** `RUNNING`, or `FAILED (<code>: <message>)` for a failed job. */
export function jobStateText(status: JobStatus, states: StateStyle = 'all'): string {
  const state = shownState(status.state, states);
  const { failure } = status;
  return status.state === 'FAILED' && failure
    ? `${state} (${failure.code}: ${oneLine(failure.message)})`
    : state;
}

/** `Reason: <R>, message: <m>` */
function incidentText(incident: TaskIncident): string {
  return `Reason: ${incident.reason}, message: ${incident.message}`;
}

function settings(status: JobStatus, flags: readonly string[]): ReportRow {
  const bandwidth = status.spec.bandwidthBps ?? 'unlimited';
  return { key: 'Settings', value: [`bandwidth: ${bandwidth}`, ...flags].join('\t') };
}

function stage(status: JobStatus, options: ReportOptions): ReportRow[] {
  const value = options.verbose ? runningStage(status, options.states) : '';
  return value === '' ? [] : [{ key: 'Stage', value }];
}

function byteRows(status: JobStatus): ReportRow[] {
  const { counters, spec } = status;
  const totalsKnown = status.listingDone && !spec.partialListing;
  const rows: ReportRow[] = [];
  if (spec.skipIfExists) {
    const total = totalsKnown ? counters.listedBytes : undefined;
    rows.push({ key: 'Bytes Skipped', value: outOf(counters.skippedBytes, total) });
  }
  if (!spec.metadataOnly) {
    const total = totalsKnown ? totalBytes(status) : undefined;
    rows.push({ key: 'Bytes Loaded', value: outOf(counters.replicaBytes, total) });
    rows.push(...throughput(status));
  }
  return rows;
}

function throughput(status: JobStatus): ReportRow[] {
  const bytesPerSecond = throughputBps(status);
  return bytesPerSecond === undefined
    ? []
    : [{ key: 'Throughput', value: `${formatBytes(bytesPerSecond)}/s` }];
}

function incidents(status: JobStatus, options: ReportOptions): ReportRow[] {
  if (!options.verbose) return [];
  const lines = (list: readonly TaskIncident[]): string[] =>
    list.map((incident) => oneLine(`${incident.task}: ${incidentText(incident)}`));
  return [
    { key: 'Recent failed subtasks', value: '', details: lines(status.recentFailedTasks) },
    { key: 'Recent retrying subtasks', value: '', details: lines(status.recentRetryingTasks) },
  ];
}

function print(rows: readonly ReportRow[]): string {
  return rows
    .map((row) => {
      // The settings are tab-separated columns, so a tab follows the colon.
      const separator = row.key === 'Settings' ? '\t' : ' ';
      const details = row.details?.map((line) => `\t\t${line}\n`).join('') ?? '';
      return `\t${row.key}:${separator}${row.value}\n${details}`;
    })
    .join('');
}

function outOf(bytes: number, total: number | undefined): string {
  return total === undefined
    ? formatBytes(bytes)
    : `${formatBytes(bytes)} out of ${formatBytes(total)}`;
}

function percent(value: number): string {
  return `${value.toFixed(2)}%`;
}

/** `HH:mm:ss`. Hours may exceed 24. */
function clockText(elapsedMs: number): string {
  const seconds = Math.max(0, Math.floor(elapsedMs / 1000));
  return [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60, seconds % 60]
    .map((part) => String(part).padStart(2, '0'))
    .join(':');
}

function oneLine(text: string): string {
  return text.replace(/[\p{Cc}\u2028\u2029]/gu, (character) =>
    JSON.stringify(character).length > 3
      ? JSON.stringify(character).slice(1, -1)
      : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export interface JsonReportOptions {
  /** Fills the stage and the recent incidents. */
  readonly verbose: boolean;
  /** Default `all`. */
  readonly states?: StateStyle;
  /** Adds `mProcessedInodesCount`, which the reference page does not have. Default false. */
  readonly processedInodes?: boolean;
}

/**
 * The `m*` progress object of Alluxio: the same fields in the same order, printed as Alluxio's
 * client does.
 *
 * It is built by hand because clients compare the exact text, and percentages are Java doubles
 * (`0.0`, `12.5`, `5.4E-4`), which JSON.stringify cannot write.
 *
 * The object as JSON text without blanks. The reference dialect puts it into quotes once more.
 */
export function jsonReport(status: JobStatus, options: JsonReportOptions): string {
  const { spec, counters, failure } = status;
  const { verbose, states = 'all' } = options;
  const totalsKnown = status.listingDone && !spec.partialListing && !spec.metadataOnly;
  const incidents = (list: readonly TaskIncident[]): unknown[] => (verbose ? list.map(pair) : []);
  const fields: readonly (readonly [string, string | undefined])[] = [
    ['mVerbose', json(verbose)],
    ['mJobState', json(shownState(status.state, states))],
    ['mBandwidth', json(spec.bandwidthBps)],
    ['mVerificationEnabled', json(spec.verify)],
    ['mSkippedByteCount', json(counters.skippedBytes)],
    ['mLoadedByteCount', json(counters.replicaBytes)],
    ['mScannedInodesCount', json(counters.listedFiles)],
    ['mProcessedInodesCount', options.processedInodes ? json(counters.loadedFiles) : undefined],
    ['mLoadedNonEmptyFileCopiesCount', json(counters.replicaFiles)],
    ['mTotalByteCount', totalsKnown ? json(totalBytes(status)) : undefined],
    ['mThroughput', json(throughputBps(status))],
    ['mFailureFilesPercentage', javaDouble(failureFilesPercent(counters))],
    ['mFailureSubTasksPercentage', javaDouble(failureTasksPercent(counters))],
    ['mRetrySubTasksPercentage', javaDouble(retryTasksPercent(counters))],
    ['mFailureReason', failure && json({ class: failure.code, message: failure.message })],
    ['mFailedFileCount', json(counters.failedFiles)],
    ['mRecentFailedSubtasksWithReasons', json(incidents(status.recentFailedTasks))],
    ['mRecentRetryingSubtasksWithReasons', json(incidents(status.recentRetryingTasks))],
    ['mSkipIfExists', json(spec.skipIfExists)],
    ['mMetadataOnly', json(spec.metadataOnly)],
    ['mRunningStage', json(verbose ? runningStage(status, states) : '')],
    ['mRetryDeadLetterQueueSize', json(status.retryQueueLength)],
    ['mTimeElapsed', json(Math.floor(status.elapsedMs))],
    ['mFailedFileSavedPath', json(status.failedFilesSavedTo)],
    ['mSegmentEnabled', json(spec.segmented)],
  ];
  const members = fields.flatMap(([name, value]) =>
    value === undefined ? [] : [`"${name}":${value}`],
  );
  return `{${members.join(',')}}`;
}

/** A finite number >= 0 as Java prints a double. */
export function javaDouble(value: number): string {
  if (value !== 0 && (value < 1e-3 || value >= 1e7)) {
    const [mantissa = '0', exponent = '0'] = value.toExponential().split('e');
    return `${mantissa.includes('.') ? mantissa : `${mantissa}.0`}E${Number(exponent)}`;
  }
  return Number.isInteger(value) ? `${value}.0` : String(value);
}

function pair(incident: TaskIncident): { first: string; second: string } {
  return { first: incident.task, second: incidentText(incident) };
}

function json(value: unknown): string | undefined {
  return value === undefined ? undefined : JSON.stringify(value);
}

/** `classic`: WAITING is shown as RUNNING, for clients that know only Alluxio's five states. */
export type StateStyle = 'all' | 'classic';

function shownState(state: JobState, style: StateStyle = 'all'): JobState {
  return style === 'classic' && state === 'WAITING' ? 'RUNNING' : state;
}

/** Stored bytes per whole second, rounded down. Undefined in the first second. */
function throughputBps(status: JobStatus): number | undefined {
  const seconds = Math.floor(status.elapsedMs / 1000);
  return seconds < 1 ? undefined : Math.floor(status.counters.replicaBytes / seconds);
}

/** The value of {@link JobCounters.replicaBytes} when everything is loaded, with all copies. */
function totalBytes(status: JobStatus): number {
  return status.spec.metadataOnly ? 0 : bytesOfAllCopies(status);
}

/** With selected peers the number of copies is that of the bytes that were loaded so far. */
export function bytesOfAllCopies({ spec, counters }: JobStatus): number {
  const { listedBytes, loadedBytes, replicaBytes } = counters;
  const seen = spec.on && loadedBytes > 0 ? replicaBytes / loadedBytes : 0;
  return Math.round(listedBytes * Math.max(spec.replicaCount, seen));
}

/**
 * `LOADING` or `RETRYING` while the job runs, else empty. `RETRYING` means that the listing is
 * complete and tasks wait for their retry. The last tasks of a load without failures are still
 * `LOADING`.
 */
function runningStage(status: JobStatus, style: StateStyle = 'all'): string {
  if (shownState(status.state, style) !== 'RUNNING') return '';
  return status.listingDone && status.retryQueueLength > 0 ? 'RETRYING' : 'LOADING';
}

const failureFilesPercent = (counters: JobCounters): number =>
  percentOf(counters.failedFiles, counters.listedFiles);
const failureTasksPercent = (counters: JobCounters): number =>
  percentOf(counters.failedTaskCount, counters.taskCount);
const retryTasksPercent = (counters: JobCounters): number =>
  percentOf(counters.retriedTaskCount, counters.taskCount);

function percentOf(part: number, whole: number): number {
  return whole === 0 ? 0 : (100 * part) / whole;
}
