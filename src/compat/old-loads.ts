/**
 * Loads up to cluster format 7, whose passes have no numbers. The list of jobs orders their records, and
 * `changes.owed` names the jobs that members have missed. A stored log may have such loads, so this version
 * keeps that state, and derives its marks of loads from it.
 */
import type { JobId, PeerId } from '../base/ids.ts';
import { withNumber } from '../cluster/state/apply/apply-change.ts';
import { withLoadMark, withoutGoneInMarks } from '../cluster/state/apply/apply-load-mark.ts';
import type { Applied, ClusterState } from '../cluster/state/cluster-state.ts';
import type { Command } from '../cluster/state/commands.ts';
import { LOADS_FORMAT, type ChangeLog } from '../cluster/state/records/changes.ts';
import { reachOf } from '../cluster/state/records/guests.ts';
import { isSameLoad, type JobRecord } from '../cluster/state/records/job-record.ts';
import { rulesOfMark } from '../cluster/state/records/load-marks.ts';

type Owed = ChangeLog['owed'];

/** What `runIdOf` makes. */
const RUN_ID = /^.{14}8.{9}([0-9a-f]{12})$/;

/** Adds what 0.4.0 notes of missed loads to the outcome of a command. */
export function withOwedAfter(before: ClusterState, command: Command, applied: Applied): Applied {
  const { state } = applied;
  if (command.kind === 'job.finish' && state.jobs !== before.jobs)
    return { ...applied, state: withOwedBy(state, command.jobId) };
  if (command.kind !== 'changes.removed' || state.format >= LOADS_FORMAT) return applied;
  const owed = state.changes.owed.flatMap((each) => {
    if (each.job !== command.job || each.number !== command.number) return each;
    const waitsFor = each.waitsFor.filter((other) => other !== command.peer);
    return waitsFor.length > 0 ? { ...each, waitsFor } : [];
  });
  return { ...applied, state: withOwed(state, owed) };
}

/** Up to format 6 the log does not say which members have caught up. */
export function owedOf({ jobs }: ClusterState): Owed {
  return [...jobs].flatMap(([job, record]) => {
    const waitsFor = unreachedBy(record) ?? [];
    return waitsFor.length > 0 ? { number: 0, job, waitsFor } : [];
  });
}

export function withMarksAfter(before: ClusterState, applied: Applied): Applied {
  return applied.state === before ? applied : { ...applied, state: withMarksOfOwed(applied.state) };
}

/** The first state of format 8 keeps only the marks. */
export function withMarksOfOwed(state: ClusterState): ClusterState {
  const hasNone = state.format >= LOADS_FORMAT || state.loadMarks.length === 0;
  if (state.changes.owed.length === 0 && hasNone) return state;
  const marks = state.changes.owed.flatMap((each) => {
    const spec = state.jobs.get(each.job)?.spec;
    return spec ? { ...each, paths: reachOf(spec), ...rulesOfMark(spec) } : [];
  });
  const marked = withoutGoneInMarks({ ...state, loadMarks: marks });
  if (state.format >= LOADS_FORMAT) return withOwed(marked, []);
  return JSON.stringify(marked.loadMarks) === JSON.stringify(state.loadMarks) ? state : marked;
}

/**
 * The position of a job among all jobs. Undefined: it is older than all that the state has. Jobs of schedules
 * are forgotten before older jobs, so their place follows from the number of the run in their ids.
 */
export function jobPositions(jobs: ClusterState['jobs']): (id: JobId) => number | undefined {
  const inOrder = [...jobs.values()];
  const positions = new Map<JobId, number | undefined>(inOrder.map(({ id }, at) => [id, at]));
  const ofForgotten = (id: JobId): number | undefined => {
    const number = Number.parseInt(RUN_ID.exec(id)?.[1] ?? '', 16);
    const next = inOrder.findIndex(({ afterRun = 0 }) => afterRun >= number);
    return next > 0 ? next - 1 / (number + 1) : undefined;
  };
  return (id) => {
    if (!positions.has(id) && RUN_ID.test(id)) positions.set(id, ofForgotten(id));
    return positions.get(id);
  };
}

/** The entry of a load that has ended replaces those of earlier loads of the same. */
function withOwedBy(state: ClusterState, id: JobId): ClusterState {
  const job = state.jobs.get(id);
  const waitsFor = job && unreachedBy(job);
  if (!job || !waitsFor || job.numbers) return state;
  // The cluster has switched its format during the pass.
  if (state.format >= LOADS_FORMAT)
    return withLoadMark(state, job, { paths: reachOf(job.spec), missed: waitsFor });
  const { owed } = state.changes;
  const others = owed.filter((each) => {
    const spec = state.jobs.get(each.job)?.spec;
    return spec !== undefined && !isSameLoad(spec, job.spec);
  });
  if (waitsFor.length === 0) return others.length === owed.length ? state : withOwed(state, others);
  const next = withNumber(state);
  return withOwed(next, [...others, { number: next.changes.last, job: id, waitsFor }]);
}

/** Undefined: the load has not looked. */
function unreachedBy({ checkpoint }: JobRecord): readonly PeerId[] | undefined {
  return checkpoint?.kept?.unreached ?? checkpoint?.unreached;
}

function withOwed(state: ClusterState, owed: Owed): ClusterState {
  return { ...state, changes: { ...state.changes, owed } };
}
