/** The schedules whose runs fail, or do not reach readers. */
import { cited, shell } from '../base/text/shell.ts';
import type { CheckResult, ScheduleStatus } from '../contract/values.ts';
import { hint, note, ok, wrong } from './check.ts';

export const SCHEDULE = 'schedule';

export function checkSchedules(schedules: readonly ScheduleStatus[]): readonly CheckResult[] {
  const results = schedules.flatMap((schedule) =>
    [...checkRuns(schedule), ...checkReach(schedule)].map((it) => ({
      ...it,
      path: schedule.spec.path,
    })),
  );
  if (results.length > 0 || schedules.length === 0) return results;
  return [ok(SCHEDULE, 'no schedule is behind')];
}

function checkRuns(schedule: ScheduleStatus): CheckResult[] {
  const { id, spec, behind, failure, lostRights } = schedule;
  const { path, when } = spec;
  if (lostRights !== undefined) {
    const remedy = `give the rights back, or let an admin set the schedule again or end it: ${shell`ringload job unschedule ${id}`}`;
    return [wrong(SCHEDULE, `the schedule of ${path} does not run: ${lostRights}`, remedy)];
  }
  const delay = `a run takes long${when === undefined ? '' : `, or waits for its marker ${when}`}`;
  const [reason, remedy] = failure
    ? [
        `its last run has failed: ${failure.message}`,
        'when the cause is fixed, the next run catches up',
      ]
    : [delay, `${cited(shell`ringload job status ${path}`)} shows what the run does`];
  if (behind) return [wrong(SCHEDULE, `the schedule of ${path} is behind: ${reason}`, remedy)];
  return failure ? [note(SCHEDULE, `the schedule of ${path}: ${reason}`, remedy)] : [];
}

/** For a schedule that a rollback has paused. */
export function resumeAdviceOf({ command }: ScheduleStatus): string {
  const step = command === undefined ? 'repeat the command that has set it' : `run: ${command}`;
  return `when the store has good files again, ${step}`;
}

function checkReach(schedule: ScheduleStatus): CheckResult[] {
  const { id, spec, paused, frozen, warning } = schedule;
  const { path } = spec;
  if (frozen) {
    const text = `the schedule of ${path} does not reach readers: it makes no snapshots, and they stay on one`;
    const remedy = `let the snapshot directory have a schedule with --snapshot, and end this one: ${shell`ringload job unschedule ${id}`}`;
    return [wrong(SCHEDULE, text, remedy)];
  }
  if (paused) {
    const text = `the schedule of ${path} is paused by a rollback, so readers get no new version`;
    return [hint(SCHEDULE, text, resumeAdviceOf(schedule))];
  }
  if (warning === undefined) return [];
  return [hint(SCHEDULE, `the schedule of ${path} makes no snapshots, so ${warning}`)];
}
