/**
 * Runs load commands. The texts are those of Alluxio's command line, so that scripts that read them
 * keep working.
 */
import { cited, shell } from '../../../base/text/shell.ts';
import { announcedWaitMs, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { formatExactDuration } from '../../../base/units.ts';
import { JOB_LIMITS } from '../../../load/job/spec/spec.ts';
import type { JobStatus } from '../../../load/job/report/job-status.ts';
import {
  jsonReport,
  longReport,
  reportHeader,
  shortReport,
} from '../../../load/job/report/report.ts';
import { ifNotFound, type SubmitAnswer } from '../../../client/responses.ts';
import type { RingloadClient } from '../../../client/client.ts';
import { pause } from '../../../client/peer-caller.ts';
import type { CliContext } from '../../context.ts';
import { printable } from '../../text/format.ts';
import { planReportLines } from '../../text/plan-report.ts';
import { printWarnings } from '../../text/warn.ts';
import { follow, hasJoined, OUTCOME_WORDS, waitAndReport, WaitEnded } from './job-end.ts';
import { loadIfMissing, submitIfMissing } from './load-missing.ts';
import type { LoadOperation, LoadRequest } from './load-request.ts';
import type { ScheduleStatus } from '../../../contract/values.ts';

/** Exit code of every failed Alluxio command. */
const ALLUXIO_FAILURE_EXIT_CODE = 1;

const FAILURE_WORDS: Readonly<Record<LoadOperation, string>> = {
  submit: 'Failed to submit load job',
  progress: 'Failed to get progress for load job',
  stop: 'Failed to stop load job',
};

/** `job load`, `fs load`: Alluxio's texts and exit codes. */
export async function runAlluxioLoad(context: CliContext, request: LoadRequest): Promise<number> {
  printWarnings(context.terminal, request.warning);
  // Why outside `try`: a malformed peer address is a usage error, not a failed load.
  const client = await context.connect();
  try {
    return await OPERATIONS[request.operation](context, client, request);
  } catch (thrown) {
    const error = toRingloadError(thrown);
    // Why: after a signal or the end of `--max-wait`, the load itself has not failed.
    if (error.code === 'cancelled' || error instanceof WaitEnded || context.json) throw error;
    const path = printable(request.path);
    const line = `${FAILURE_WORDS[request.operation]} ${path}: ${printable(error.message)}`;
    if (request.format === 'JSON') context.terminal.error(line);
    else await context.terminal.writeLine(line);
    return ALLUXIO_FAILURE_EXIT_CODE;
  }
}

const OPERATIONS = { submit, progress, stop } as const;

/** `load`: submits and waits, with Ringload's own texts and exit codes. */
export async function runOwnLoad(context: CliContext, request: LoadRequest): Promise<number> {
  printWarnings(context.terminal, request.warning);
  const client = await context.connect();
  if (request.isPlan && request.submit.from !== undefined)
    return (await import('../../snapshots/lock-plan.ts')).planFrom(context, client, request);
  if (request.isPlan) return printPlan(context, client, request);
  if (request.submit.from !== undefined)
    return (await import('../../snapshots/load-from.ts')).loadFrom(context, client, request);
  if (request.submit.ifMissing) return loadIfMissing(context, client, request);
  const earlier = request.every === undefined ? [] : await client.schedules.list().catch(() => []);
  const send = (): ReturnType<typeof submitAfterWait> => submitAfterWait(context, client, request);
  const { response, waitMaxMs } = await submitWhole(context, client, request, send);
  const path = printable(request.path);
  const { followUpJobId } = response;
  const jobId = followUpJobId ?? response.jobId;
  if (response.schedule) {
    const { id, everyMs } = response.schedule;
    const hint = `${cited(shell`ringload job unschedule ${id}` + context.peerFlag)} ends it`;
    const isResumed = earlier.some((it) => it.id === id && it.paused);
    const every = formatExactDuration(everyMs);
    context.terminal.message(
      `the schedule of ${path} ${isResumed ? 'is resumed, and ' : ''}runs every ${every}; ${hint}`,
    );
  }
  if (!request.wait) {
    await context.print({ path: request.path, ...response }, () => [jobId]);
    return 0;
  }
  context.terminal.message(
    `${OUTCOME_WORDS[followUpJobId ? 'created' : response.outcome]} ${path}, job ${jobId}`,
  );
  const { hasDetails = false } = request;
  return waitAndReport(context, client, jobId, {
    waitMaxMs,
    form: hasDetails ? 'details' : 'summary',
    isJoined: hasJoined(response),
    said: response.warnings,
  });
}

/**
 * A submit joins the active job of its path. If that job does not cover the request, this waits for its
 * end. It submits again only if the leader has named no follow-up.
 * @returns also what is left of `--max-wait` @throws conflict if the command does not wait
 */
async function submitWhole<Response extends SubmitAnswer>(
  context: CliContext,
  client: RingloadClient,
  { path, wait, waitMaxMs = Infinity }: LoadRequest,
  send: () => Promise<Response>,
): Promise<{ response: Response; waitMaxMs: number }> {
  const untilMs = performance.now() + waitMaxMs;
  for (let leftMs = waitMaxMs; ; leftMs = untilMs - performance.now()) {
    const response = await send();
    const { jobId, shortfall, followUpJobId } = response;
    if (followUpJobId ?? !shortfall) printWarnings(context.terminal, response.warnings);
    if ((shortfall ?? followUpJobId) === undefined) return { response, waitMaxMs: leftMs };
    const text = printable(
      `job ${jobId} is loading ${path}, but ${shortfall ?? 'it has begun before this load'}`,
    );
    if (!wait && !followUpJobId) {
      throw new RingloadError('conflict', `${text}; wait until that job has ended, or stop it`);
    }
    context.terminal.message(`${text}: this load follows it`);
    if (wait) await follow(context, client, jobId, { waitMaxMs: leftMs, isJoined: true });
    if (followUpJobId) return { response, waitMaxMs: untilMs - performance.now() };
  }
}

/** A submit needs the version of its index file. If the store announces a wait, it is sent once more. */
async function submitAfterWait(
  context: CliContext,
  client: RingloadClient,
  { submit: load, every, waitMaxMs = Infinity }: LoadRequest,
): Promise<SubmitAnswer & { readonly schedule?: ScheduleStatus }> {
  const send = (): Promise<SubmitAnswer> =>
    every === undefined ? client.submit(load) : client.schedules.set({ ...load, every });
  try {
    return await send();
  } catch (thrown) {
    const error = toRingloadError(thrown);
    const waitMs = announcedWaitMs(error);
    if (waitMs === undefined || !error.retryable || waitMs > waitMaxMs) throw thrown;
    context.terminal.message(`waiting: ${printable(error.message)}`);
    await pause(waitMs, context.interrupt());
    return send();
  }
}

/** @returns 1 when the load does not fit */
async function printPlan(
  context: CliContext,
  client: RingloadClient,
  { submit: load, waitMaxMs = Infinity }: LoadRequest,
): Promise<number> {
  const { planMinMs, planMaxMs } = JOB_LIMITS;
  const withinMs = Math.min(planMaxMs, Math.max(planMinMs, Math.floor(waitMaxMs)));
  const plan = await client.plan(load, withinMs, context.interrupt());
  await context.print(plan, () => planReportLines(plan));
  if (!plan.fits && context.terminal.quiet) {
    context.terminal.error(`ringload: ${printable(plan.warnings[0] ?? 'the load does not fit')}`);
  }
  return plan.fits ? 0 : 1;
}

async function submit(
  context: CliContext,
  client: RingloadClient,
  request: LoadRequest,
): Promise<number> {
  const send = (): Promise<SubmitAnswer> =>
    request.submit.ifMissing
      ? submitIfMissing(context, client, request)
      : client.submit(request.submit);
  // Alluxio's submit succeeds whatever the options of the job that runs.
  const { response, waitMaxMs } = request.wait
    ? await submitWhole(context, client, request, send)
    : { response: await send(), waitMaxMs: undefined };
  if (!request.wait) printWarnings(context.terminal, response.warnings);
  const path = printable(request.path);
  const waits = request.wait && response.outcome !== 'present';
  if (context.json) {
    if (!waits) await context.terminal.writeJson({ path: request.path, ...response });
  } else if (response.outcome === 'present') {
    await context.terminal.writeLine(`Path '${path}' is loaded already.`);
  } else {
    await context.terminal.writeLine(
      response.outcome === 'created'
        ? `Load '${path}' is successfully submitted. JobId: ${response.jobId}`
        : `Load already running for path '${path}' `,
    );
  }
  if (!waits) return 0;
  const jobId = response.followUpJobId ?? response.jobId;
  const options = { waitMaxMs, isJoined: hasJoined(response), said: response.warnings };
  const exitCode = await waitAndReport(context, client, jobId, options);
  return exitCode === 0 ? 0 : ALLUXIO_FAILURE_EXIT_CODE;
}

async function progress(
  context: CliContext,
  client: RingloadClient,
  request: LoadRequest,
): Promise<number> {
  const status = await client.jobOf(request.source).catch(ifNotFound);
  const { terminal } = context;
  if (context.json) {
    if (!status) throw new RingloadError('not_found', `there is no load job for '${request.path}'`);
    await terminal.writeJson(status);
    return 0;
  }
  const missing = `Load for path '${printable(request.path)}' cannot be found.`;
  const header = reportHeader(request.path);
  if (request.format === 'JSON') {
    terminal.message(header.trimEnd());
    if (!status) terminal.error(missing);
    else {
      const report = jsonReport(status, { verbose: request.verbose, processedInodes: true });
      await terminal.writeLine(report);
    }
  } else {
    await terminal.write(
      `${header}${status ? reportText(status, request.verbose) : `${missing}\n`}`,
    );
  }
  return status ? 0 : 1;
}

function reportText(status: JobStatus, verbose: boolean): string {
  return verbose ? longReport(status, { verbose }) : shortReport(status);
}

async function stop(
  context: CliContext,
  client: RingloadClient,
  request: LoadRequest,
): Promise<number> {
  const job = await client.jobOf(request.source).catch(ifNotFound);
  const stopped = job !== undefined && (await client.stop(job.id));
  const path = printable(request.path);
  await context.print({ path: request.path, stopped, ...(stopped && { jobId: job.id }) }, () => [
    stopped
      ? `Load '${path}' is successfully stopped.`
      : `Cannot find load job for path ${path}, it might have already been stopped or finished`,
  ]);
  return stopped ? 0 : 1;
}
