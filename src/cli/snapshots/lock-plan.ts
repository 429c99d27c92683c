/** `load --from --plan`. Its standard output names each file whose version the store cannot supply. */
import type { RingloadClient } from '../../client/client.ts';
import type { FailedFile } from '../../load/job/report/job-status.ts';
import type { CliContext } from '../context.ts';
import { formatCount, formatSize, plural } from '../text/format.ts';
import { failureLines } from '../text/job-report.ts';
import type { LoadRequest } from '../commands/loads/load-request.ts';
import { withSentLock } from './lock-source.ts';

/** @returns 1 if a version is missing */
export async function planFrom(
  context: CliContext,
  client: RingloadClient,
  { submit }: LoadRequest,
): Promise<number> {
  const missing: FailedFile[] = [];
  const report = await client.lockFiles.plan(await withSentLock(client, submit), (files) => {
    missing.push(...files);
  });
  const all = plural(report.fileCount, 'file');
  const verdict =
    missing.length === 0
      ? `the store can supply all versions of the lock file: ${all} (${formatSize(report.bytes)})`
      : `the store cannot supply ${formatCount(missing.length)} of ${all}`;
  await context.print({ ...report, missing }, () => [
    verdict,
    ...failureLines(missing, missing.length, Infinity),
  ]);
  if (missing.length > 0 && context.terminal.quiet) context.terminal.error(`ringload: ${verdict}`);
  return missing.length === 0 ? 0 : 1;
}
