/** `load --from`. Its standard output is the id of the snapshot, so that a script can hand it to a mount. */
import { RingloadError } from '../../base/errors.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { SubmitAnswer } from '../../client/responses.ts';
import type { JobStatus } from '../../load/job/report/job-status.ts';
import type { CliContext } from '../context.ts';
import { printable } from '../text/format.ts';
import { failedFileLines } from '../text/job-report.ts';
import { printWarnings } from '../text/warn.ts';
import {
  importFailureLine,
  follow,
  hasJoined,
  jobExitCode,
  OUTCOME_WORDS,
} from '../commands/loads/job-end.ts';
import type { WaitContext } from '../commands/loads/job-end.ts';
import type { LoadRequest } from '../commands/loads/load-request.ts';
import { withSentLock } from './lock-source.ts';

type Import = Pick<LoadRequest, 'path' | 'submit' | 'wait' | 'waitMaxMs'>;

export async function loadFrom(
  context: CliContext,
  client: RingloadClient,
  request: LoadRequest,
): Promise<number> {
  const { answer, failed } = await untilImported(context, client, request);
  if (failed) {
    await context.print(failed, () => []);
    const lines = [`ringload: ${importFailureLine(failed)}`, ...failedFileLines(failed)];
    context.terminal.error(lines.join('\n'));
    return jobExitCode(failed);
  }
  const { snapshot = '', jobId, followUpJobId = jobId } = answer;
  await context.print({ path: request.path, ...answer }, () => [
    request.wait ? snapshot : followUpJobId,
  ]);
  return 0;
}

/** If it waits and the job has not failed, the answer has the id of the snapshot. */
export async function untilImported(
  context: WaitContext,
  client: RingloadClient,
  { path, submit, wait, waitMaxMs }: Import,
): Promise<{ readonly answer: SubmitAnswer; readonly failed?: JobStatus }> {
  const { terminal } = context;
  const answer = await client.submit(await withSentLock(client, submit));
  const { outcome, snapshot, warnings: said, followUpJobId: jobId = answer.jobId } = answer;
  printWarnings(terminal, said);
  const source = snapshot === undefined ? `job ${jobId}` : `snapshot ${snapshot}`;
  terminal.message(`${OUTCOME_WORDS[outcome]} ${printable(path)}, ${source}`);
  if (!wait || snapshot !== undefined) return { answer };
  const isJoined = hasJoined(answer);
  const status = await follow(context, client, jobId, { waitMaxMs, said, isJoined });
  if (status.state !== 'SUCCEEDED') return { answer, failed: status };
  printWarnings(terminal, status.warning);
  if (status.snapshotId === undefined)
    throw new RingloadError('not_found', `the snapshot of job ${jobId} was removed already`);
  return { answer: { ...answer, snapshot: status.snapshotId } };
}
