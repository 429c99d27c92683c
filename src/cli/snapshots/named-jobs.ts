/** `snapshot forget-job`, and the training jobs in `snapshot list`. */
import type { RingloadClient } from '../../client/client.ts';
import type { NamedJobStatus } from '../../contract/values.ts';
import type { CliContext } from '../context.ts';
import type { CommandInput } from '../input.ts';
import { formatTime, isNamed, printable, tableLines } from '../text/format.ts';

export async function runForgetJob(context: CliContext, input: CommandInput): Promise<number> {
  const [name, by] = [input.argument(0), input.text('by')];
  const client = await context.connect();
  const response = await client.snapshots.forgetJob({ name, ...(by !== undefined && { by }) });
  await context.print(response, () =>
    response.forgotten.map(({ id, root }) =>
      printable(`forgot job ${name}, which had snapshot ${id} of ${root}`),
    ),
  );
  return 0;
}

/** Those that have not succeeded. */
export async function namedJobsAt(
  client: RingloadClient,
  path?: string,
): Promise<NamedJobStatus[]> {
  const { jobs } = await client.snapshots.jobs({ path });
  return jobs.filter(({ state }) => state !== 'succeeded');
}

export function namedJobLines(jobs: readonly NamedJobStatus[]): string[] {
  if (jobs.length === 0) return [];
  const hasPrincipals = jobs.some(({ by }) => isNamed(by));
  const rows = jobs.map((job) =>
    [
      job.name,
      ...(hasPrincipals ? [job.by] : []),
      job.id,
      timeOf(job.seenAtMs),
      holdText(job),
      job.root,
    ].map((cell) => printable(cell)),
  );
  const principal = hasPrincipals ? ['PRINCIPAL'] : [];
  return [
    '',
    ...tableLines(['JOB', ...principal, 'SNAPSHOT', 'LAST SEEN', 'HELD UNTIL', 'PATH'], rows),
  ];
}

function holdText({ state, gone, seenAtMs, keepMs }: NamedJobStatus): string {
  if (state === 'rolledBack') return '(rolled back)';
  if (gone) return '(gone)';
  return state === 'open' ? timeOf(seenAtMs + keepMs) : '(expired)';
}

function timeOf(wallMs: number): string {
  return formatTime(wallMs).replace(/\.\d+Z$/, 'Z');
}
