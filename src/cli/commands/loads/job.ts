/**
 * `job list`, `status`, `stop`, `retry`, `verify`. A job is named by its id, its alias, or its path
 * (the newest job of the path).
 */
import { cited, shell } from '../../../base/text/shell.ts';
import { type ErrorCode, invalidArgument, RingloadError } from '../../../base/errors.ts';
import { isUuid } from '../../../base/ids.ts';
import { meantAmong } from '../../../base/model/meant-job.ts';
import {
  isActive,
  JOB_STATES,
  type JobState,
  type JobStatus,
} from '../../../load/job/report/job-status.ts';
import type {
  Difference,
  VerifyProgress,
  VerifyReport,
} from '../../../repair/verify/verify-report.ts';
import type { CopySums } from '../../../base/model/reports/copy-sums.ts';
import type { RingloadClient } from '../../../client/client.ts';
import {
  fieldLines,
  formatCount,
  formatSize,
  plural,
  printable,
  ownedTableLines,
  tableLines,
  formatDuration,
} from '../../text/format.ts';
import { type CommandInput, withoutSlash } from '../../input.ts';
import type { CliContext } from '../../context.ts';
import { jobReportLines, loadedText } from '../../text/job-report.ts';
import { averageRates, markerText, percentOf, progressView } from '../../progress/view.ts';
import { didYouMean } from '../../../admin/config/nearest.ts';
import { wasRefused } from '../../text/job-outcome.ts';
import { waitAndReport } from './job-end.ts';
import { scheduleLines, schedulesNamed } from './schedule.ts';

const ANY_STATE = 'ALL';
const PROGRESS_INTERVAL_MS = 5000;

export async function runJobList(context: CliContext, input: CommandInput): Promise<number> {
  const state = stateOf(input.text('jobState'));
  checkType(input.text('jobType'));
  const path = input.text('path');
  const client = await context.connect();
  const jobs = await client.jobs({ state, path });
  const all = state === undefined && !input.flag('ids') ? await client.schedules.list() : [];
  const schedules = path === undefined ? all : schedulesNamed(all, path);
  if (jobs.length === 0 && !context.json && !input.flag('ids')) context.terminal.message('no jobs');
  await context.print({ jobs, ...(schedules.length > 0 && { schedules }) }, () => {
    if (input.flag('ids')) return jobs.map((job) => job.id);
    const lines = jobs.length > 0 ? ownedTableLines(LIST_COLUMNS, jobs.map(listRow), jobs) : [];
    return schedules.length > 0 ? [...lines, '', ...scheduleLines(schedules, jobs)] : lines;
  });
  return 0;
}

export async function runJobStatus(context: CliContext, input: CommandInput): Promise<number> {
  const client = await context.connect();
  const status = await findJob(client, input.argument(0));
  const { hasDetails } = context;
  if (input.flag('wait'))
    return waitAndReport(context, client, status.id, { form: hasDetails ? 'details' : 'report' });
  await context.print(status, () => jobReportLines(status, hasDetails));
  return 0;
}

export async function runJobStop(context: CliContext, input: CommandInput): Promise<number> {
  const client = await context.connect();
  const status = await findJob(client, input.argument(0));
  const stopped = await client.stop(status.id);
  if (context.json) await context.terminal.writeJson({ jobId: status.id, stopped });
  else if (stopped) await context.terminal.writeLine(`stopped ${status.id}`);
  else context.terminal.error(`ringload: job ${status.id} is not running: ${status.state}`);
  const { scheduleId } = status;
  if (scheduleId && (await client.schedules.list()).some(({ id }) => id === scheduleId)) {
    const end = `${cited(shell`ringload job unschedule ${scheduleId}` + context.peerFlag)} ends it`;
    context.terminal.message(`ringload: its schedule goes on: ${end}`);
  }
  return stopped ? 0 : 1;
}

export async function runJobRetry(context: CliContext, input: CommandInput): Promise<number> {
  const client = await context.connect();
  const status = await findJob(client, input.argument(0));
  const jobId = await client.retry(status.id);
  if (input.flag('wait')) return waitAndReport(context, client, jobId, { form: 'summary' });
  await context.print({ jobId, retryOf: status.id }, () => [jobId]);
  return 0;
}

/** Exit code 0 when all certified data is present, including repaired data; else 1. */
export async function runJobVerify(context: CliContext, input: CommandInput): Promise<number> {
  const client = await context.connect();
  const { id, spec } = await findJob(client, input.argument(0));
  const snapshots = spec.snapshot ? (await client.snapshots.list(spec.path)).snapshots : [];
  const other = snapshots.find(({ current, jobId }) => current && jobId !== id);
  if (other) {
    const text = `readers get snapshot ${other.id}, which job ${id} has not made: 'ringload snapshot list --check' looks for its files`;
    context.terminal.error(printable(`ringload: ${text}`));
  }
  let nextLineMs = performance.now() + PROGRESS_INTERVAL_MS;
  const report = await client.verify(id, {
    repair: input.flag('repair'),
    onProgress: (progress) => {
      // At most one line per interval keeps logs short.
      if (performance.now() < nextLineMs) return;
      nextLineMs = performance.now() + PROGRESS_INTERVAL_MS;
      context.terminal.message(`checked ${progressText(progress)}`);
    },
  });
  await context.print(report, () => verifyReportLines(report));
  return report.equal ? 0 : 1;
}

/** @param name id, alias or path of a job. @throws not_found */
export async function findJob(client: RingloadClient, name: string): Promise<JobStatus> {
  if (isUuid(name.toLowerCase())) return client.job(name);
  const mayBePath = name.includes('/');
  const path = withoutSlash(name);
  for (const filter of [...(mayBePath ? [{ path }, { index: path }] : []), { alias: name }]) {
    const job = meantAmong((await client.jobs(filter)).toReversed(), isActive);
    // A list leaves out the failed files and the peers.
    if (job) return client.job(job.id);
  }
  throw new RingloadError(
    'not_found',
    mayBePath ? `there is no load job for '${path}'` : `no job has the id or alias '${name}'`,
  );
}

function stateOf(text: string | undefined): JobState | undefined {
  const upper = text?.toUpperCase();
  if (upper === undefined || upper === ANY_STATE) return undefined;
  const state = JOB_STATES.find((candidate) => candidate === upper);
  if (state) return state;
  const states = [...JOB_STATES, ANY_STATE];
  const hint = didYouMean(upper, states);
  throw invalidArgument(
    `--job-state must be one of ${states.join(', ')}, not '${text ?? ''}'${hint}`,
  );
}

/** Alluxio has other types of jobs, too. */
function checkType(text: string | undefined): void {
  if (text !== undefined && !/^(load|all)$/i.test(text))
    throw invalidArgument(`--job-type must be LOAD or ALL, not '${text}'`);
}

const LIST_COLUMNS = [
  'JOB ID',
  'STATE',
  '>DONE',
  '>FILES',
  '>BYTES',
  '>FAILED',
  '>ELAPSED',
  'PATH',
] as const;

function listRow(job: JobStatus): string[] {
  const { counters } = job;
  const known = (text: string): string => (wasRefused(job) ? '-' : text);
  return [
    job.id,
    stateCell(job),
    percentOf(progressView(job, averageRates(job))) || '-',
    known(formatCount(counters.listedFiles)),
    known(formatSize(counters.listedBytes)),
    known(formatCount(counters.failedFiles)),
    formatDuration(job.elapsedMs),
    printable(loadedText(job.spec)),
  ];
}

const CAUSE_WORDS: Readonly<Partial<Record<ErrorCode, string>>> = {
  cache_full: 'no room',
  ufs_unavailable: 'store unreachable',
};

function stateCell(job: JobStatus): string {
  const remark =
    job.queuePlace ?? (job.failure && CAUSE_WORDS[job.failure.code]) ?? markerText(job);
  return remark === '' ? job.state : `${job.state} (${remark})`;
}

const SHOWN_MAX_COUNT = 50;

const EQUAL_TEXT = 'EQUAL: the caches have all that the job has loaded';
const DIFFERENT_TEXT = 'DIFFERENT: the caches do not have all that the job has loaded';

/** The result of a verification, for people. */
function verifyReportLines(report: VerifyReport): string[] {
  const { checked, differences } = report;
  return [
    ...fieldLines([
      ['result', report.equal ? EQUAL_TEXT : DIFFERENT_TEXT],
      ['path', printable(report.path)],
      ['differences', countsText(report)],
      ['checked', progressText(checked)],
      ['job', report.jobId],
      !report.equal && ['expected', sumsText(report.certified)],
      !report.equal && ['found', sumsText(report.found)],
    ]),
    ...(differences.length === 0 ? [] : ['', ...differenceTable(differences)]),
    ...restLines(report),
    ...(report.notes.length === 0 ? [] : ['']),
    ...report.notes.map((note) => `note: ${printable(note)}`),
  ];
}

function progressText(progress: VerifyProgress): string {
  const { fileCount, copyCount, bytes } = progress;
  return `${plural(fileCount, 'file')}, ${plural(copyCount, 'copy', 'copies')} of segments, ${formatSize(bytes)}`;
}

function sumsText(sums: CopySums): string {
  return `${plural(sums.segmentCount, 'segment')} ${sums.digest}, ${plural(sums.recordCount, 'metadata entry', 'metadata entries')} ${sums.recordDigest}`;
}

function countsText({ counts, repaired }: VerifyReport): string {
  const found = Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([kind, count]) => `${formatCount(count)} ${kind}`);
  const mended = [
    ...(repaired.fromPeer > 0 ? [`${formatCount(repaired.fromPeer)} repaired from peers`] : []),
    ...(repaired.fromUfs > 0 ? [`${formatCount(repaired.fromUfs)} repaired from the store`] : []),
    ...(repaired.failed > 0 ? [`${formatCount(repaired.failed)} not repaired`] : []),
  ];
  return [...(found.length === 0 ? ['none'] : found), ...mended].join(', ');
}

function differenceTable(differences: readonly Difference[]): string[] {
  return tableLines(
    ['KIND', '>SEGMENT', 'PEER', 'REPAIRED', 'PATH'],
    differences
      .slice(0, SHOWN_MAX_COUNT)
      .map(({ kind, segment, peerId, repaired, path, message }) => [
        kind,
        segment === undefined ? 'metadata' : String(segment),
        peerId ?? '-',
        repaired ?? '-',
        printable(message === undefined ? path : `${path} (${message})`),
      ]),
  );
}

function restLines({ differences, checked }: VerifyReport): string[] {
  const shown = Math.min(SHOWN_MAX_COUNT, differences.length);
  const restCount = checked.differenceCount - shown;
  return restCount > 0 ? [`… and ${formatCount(restCount)} more`] : [];
}
