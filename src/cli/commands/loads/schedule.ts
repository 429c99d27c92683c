/** Schedules in `job list`, and `job unschedule`. */
import { cited, shell } from '../../../base/text/shell.ts';
import { RingloadError } from '../../../base/errors.ts';
import { formatExactDuration } from '../../../base/units.ts';
import { resumeAdviceOf } from '../../../findings/schedule-checks.ts';
import { jobPathOf } from '../../../load/job/spec/canonical-path.ts';
import type { JobStatus } from '../../../load/job/report/job-status.ts';
import { stagedFilesText } from '../../../load/job/report/warnings.ts';
import type { CliContext } from '../../context.ts';
import { formatTime, printable, ownedTableLines } from '../../text/format.ts';
import type { CommandInput } from '../../input.ts';
import { loadedText } from '../../text/job-report.ts';
import type { ScheduleStatus } from '../../../contract/values.ts';

export async function runJobUnschedule(context: CliContext, input: CommandInput): Promise<number> {
  const name = input.argument(0);
  const client = await context.connect();
  const [schedule, other] = schedulesNamed(await client.schedules.list(), name);
  if (!schedule) {
    throw new RingloadError('not_found', `no schedule has the id, alias or path '${name}'`);
  }
  if (other) {
    const message = `'${name}' names several schedules, such as ${schedule.id} and ${other.id}: use the id`;
    throw new RingloadError('conflict', message);
  }
  const { id, spec, running, jobId = '' } = schedule;
  await client.schedules.remove(id);
  await context.print({ removed: id }, () => [
    `ended the schedule of ${printable(loadedText(spec))}`,
    ...(running
      ? [`its job goes on: ${cited(shell`ringload job stop ${jobId}` + context.peerFlag)} stops it`]
      : []),
  ]);
  return 0;
}

/** By id, alias, or the only path or index file. */
export function schedulesNamed(all: readonly ScheduleStatus[], name: string): ScheduleStatus[] {
  const path = name.includes('/') ? jobPathOf(name) : undefined;
  return all.filter(
    ({ id, spec }) =>
      id === name.toLowerCase() || spec.alias === name || (spec.path === path && !spec.paths),
  );
}

/** @param jobs among which those of the schedules are */
export function scheduleLines(
  schedules: readonly ScheduleStatus[],
  jobs: readonly JobStatus[],
): string[] {
  const rows = schedules.map((schedule) => [
    schedule.id,
    stateOf(
      schedule,
      jobs.find(({ id }) => id === schedule.jobId),
    ),
    formatExactDuration(schedule.everyMs),
    formatTime(schedule.lastSuccessAtMs ?? 0).replace(/\.\d+Z$/, 'Z'),
    printable(loadedText(schedule.spec)),
  ]);
  const failures = schedules.flatMap(({ spec, failure, jobId }) => {
    if (!failure) return [];
    const hasRow = jobs.some(({ id, state }) => id === jobId && state === 'FAILED');
    const run = hasRow ? 'in its last run' : 'in its last run, before that began a job';
    return printable(`the schedule of ${loadedText(spec)} has failed ${run}: ${failure.message}`);
  });
  const warnings = schedules.flatMap(({ spec, warning }) =>
    warning === undefined
      ? []
      : printable(`the schedule of ${loadedText(spec)} makes no snapshots, so ${warning}`),
  );
  return [
    ...ownedTableLines(['SCHEDULE ID', 'STATE', '>EVERY', 'LAST SUCCESS', 'PATH'], rows, schedules),
    ...failures,
    ...schedules.flatMap((it) =>
      it.paused
        ? printable(`a rollback has paused the schedule of ${it.spec.path}; ${resumeAdviceOf(it)}`)
        : [],
    ),
    ...schedules.flatMap(({ spec: { path }, stagedId }) =>
      stagedId === undefined
        ? []
        : printable(
            `the schedule of ${path} publishes nothing: ${stagedFilesText(path, stagedId)}`,
          ),
    ),
    ...warnings,
  ];
}

function stateOf(schedule: ScheduleStatus, job: JobStatus | undefined): string {
  const { running, paused, frozen, behind, failure, lastSuccessAtMs } = schedule;
  if (schedule.lostRights !== undefined) return 'FAILED';
  if (frozen) return 'FROZEN';
  if (job?.awaitedMarker !== undefined) return `WAITING for ${printable(job.awaitedMarker)}`;
  if (running) return 'RUNNING';
  if (paused) return 'PAUSED';
  if (behind) return 'BEHIND';
  if (failure) return 'FAILED';
  if (schedule.stagedId !== undefined) return 'STAGED';
  return lastSuccessAtMs === undefined ? 'WAITING' : 'CURRENT';
}
