/**
 * `load --if-missing`, with which a job starts. Its standard output is the id of the path's snapshot, or nothing for
 * a plain path, so that a script can hand it to a mount.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { RingloadClient } from '../../../client/client.ts';
import { pause } from '../../../client/peer-caller.ts';
import type { SubmitAnswer } from '../../../client/responses.ts';
import type { JobStatus } from '../../../load/job/report/job-status.ts';
import type { CliContext } from '../../context.ts';
import { printable } from '../../text/format.ts';
import { printWarnings } from '../../text/warn.ts';
import { Outage } from '../../wait.ts';
import {
  failureLine,
  follow,
  hasJoined,
  jobExitCode,
  OUTCOME_WORDS,
  type WaitContext,
} from './job-end.ts';
import type { LoadRequest } from './load-request.ts';

const PENDING_PAUSE_MS = 1000;

export type Start = Pick<LoadRequest, 'path' | 'submit' | 'wait' | 'waitMaxMs'>;

export async function loadIfMissing(
  context: CliContext,
  client: RingloadClient,
  request: LoadRequest,
): Promise<number> {
  const { answer, failed } = await untilPresent(context, client, request);
  if (failed) {
    await context.print(failed, () => []);
    context.terminal.error(`ringload: ${failureLine(failed)}`);
    return jobExitCode(failed);
  }
  const lines = request.wait ? [answer.snapshot ?? []].flat() : [answer.jobId];
  await context.print({ path: request.path, ...answer }, () => lines);
  return 0;
}

/** Resolves with the last response, and with its job if that has not succeeded. */
export async function untilPresent(
  context: WaitContext,
  client: RingloadClient,
  request: Start,
): Promise<{ readonly answer: SubmitAnswer; readonly failed?: JobStatus }> {
  const { terminal } = context;
  const { path, wait, waitMaxMs = Infinity } = request;
  const untilMs = performance.now() + waitMaxMs;
  const said: string[] = [];
  const warn = (texts: string | readonly string[] = []): void => {
    const unsaid = [texts].flat().filter((text) => !said.includes(text));
    printWarnings(terminal, unsaid);
    said.push(...unsaid);
  };
  for (;;) {
    const left = { ...request, waitMaxMs: untilMs - performance.now() };
    const answer = await submitIfMissing(context, client, left);
    warn(answer.warnings);
    const { jobId, outcome, snapshot } = answer;
    const source = outcome === 'present' ? snapshot && `snapshot ${snapshot}` : `job ${jobId}`;
    terminal.message(`${OUTCOME_WORDS[outcome]} ${printable(path)}${source ? `, ${source}` : ''}`);
    if (wait && outcome !== 'present') {
      const status = await follow(context, client, jobId, {
        waitMaxMs: untilMs - performance.now(),
        said,
        isJoined: hasJoined(answer),
      });
      if (status.state !== 'SUCCEEDED') return { answer, failed: status };
      warn(status.warning);
      if (status.spec.snapshot) continue;
    }
    return { answer };
  }
}

/**
 * Asks again while the path is on its way, if the command waits.
 * @throws deadline_exceeded after `--max-wait`
 */
export function submitIfMissing(
  context: WaitContext,
  client: RingloadClient,
  request: Start,
): Promise<SubmitAnswer> {
  return whilePending(context, request, () => client.submit(request.submit));
}

/** @throws deadline_exceeded after `waitMaxMs`, naming the flag that has set it */
export async function whilePending<Response>(
  context: WaitContext,
  {
    wait,
    waitMaxMs = Infinity,
    flag = '--max-wait',
  }: Pick<Start, 'wait' | 'waitMaxMs'> & { readonly flag?: string },
  send: () => Promise<Response>,
): Promise<Response> {
  const untilMs = performance.now() + waitMaxMs;
  const outage = new Outage(context.outageMaxMs());
  for (let reason: string | undefined; ;) {
    try {
      return await send();
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (wait && error.code === 'pending') {
        outage.end();
        if (reason !== error.message)
          context.terminal.message(`waiting: ${printable(error.message)}`);
        reason = error.message;
      } else if (reason !== undefined && error.retryable) outage.record(error, performance.now());
      else throw thrown;
    }
    const leftMs = untilMs - performance.now();
    if (leftMs <= 0) throw new RingloadError('deadline_exceeded', `${flag} is over: ${reason}`);
    await pause(Math.min(PENDING_PAUSE_MS, leftMs), context.interrupt());
  }
}
