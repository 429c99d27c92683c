/**
 * `load --if-missing`, with which a job starts. Its standard output is the id of the path's snapshot, or nothing for
 * a plain path, so that a script can hand it to a mount.
 */
import { RingloadError, toRingloadError } from '../../../base/errors.ts';
import type { RingloadClient } from '../../../client/client.ts';
import { pause } from '../../../client/peer-caller.ts';
import type { SubmitAnswer } from '../../../client/responses.ts';
import type { CliContext } from '../../context.ts';
import { printable } from '../../text/format.ts';
import { printWarnings } from '../../text/warn.ts';
import { Outage } from '../../wait.ts';
import { failureLine, follow, hasJoined, jobExitCode, OUTCOME_WORDS } from './job-end.ts';
import type { LoadRequest } from './load-request.ts';

const PENDING_PAUSE_MS = 1000;

export async function loadIfMissing(
  context: CliContext,
  client: RingloadClient,
  request: LoadRequest,
): Promise<number> {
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
      if (status.state !== 'SUCCEEDED') {
        await context.print(status, () => []);
        terminal.error(`ringload: ${failureLine(status)}`);
        return jobExitCode(status);
      }
      warn(status.warning);
      if (status.spec.snapshot) continue;
    }
    await context.print({ path, ...answer }, () => (wait ? [snapshot ?? []].flat() : [jobId]));
    return 0;
  }
}

/**
 * Asks again while the path is on its way, if the command waits.
 * @throws deadline_exceeded after `--max-wait`
 */
export async function submitIfMissing(
  context: CliContext,
  client: RingloadClient,
  { submit: load, wait, waitMaxMs = Infinity }: LoadRequest,
): Promise<SubmitAnswer> {
  const untilMs = performance.now() + waitMaxMs;
  const outage = new Outage(context.outageMaxMs());
  for (let reason: string | undefined; ;) {
    try {
      return await client.submit(load);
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
    if (leftMs <= 0) throw new RingloadError('deadline_exceeded', `--max-wait is over: ${reason}`);
    await pause(Math.min(PENDING_PAUSE_MS, leftMs), context.interrupt());
  }
}
