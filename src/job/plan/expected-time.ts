/** Estimates how long a load takes, from loads that the cluster has done. */
import { runElapsedOf, type JobRecord } from '../../cluster/job-record.ts';
import type { LoadPlan, PlannedCounters } from '../report/load-plan.ts';
import type { JobSpec } from '../spec/spec.ts';

/** Loads that the estimate is drawn from: the newest ones. */
const JOB_MAX_COUNT = 5;
/** What a load takes its time for. */
const WORK = ['loadedFiles', 'loadedBytes', 'replicaBytes'] as const;
/** A range whose end is more times its start helps nobody. */
const SPREAD_MAX = 4;
/** A shorter load spends its time on starting and ending, so its time says little about a large one. */
const SHORT_MS = 1000;
const SHORT_SCALE_MAX = 20;

/**
 * The time of a load is about a sum of a part for each file and a part for each byte. So it lies
 * between what the files alone and the bytes alone make of the time of an earlier load. These two are
 * far apart when that load had files of another size; it is then left out, as is an older load that
 * contradicts newer ones.
 * @returns undefined when nothing is to be loaded, or no earlier load is similar
 */
export function expectedTime(
  jobs: Iterable<JobRecord>,
  { bandwidthBps }: Pick<JobSpec, 'bandwidthBps'>,
  counters: PlannedCounters,
): LoadPlan['time'] {
  if (counters.loadedBytes === 0) return undefined;
  const newestFirst = [...jobs]
    .filter((job) => isTelling(job) && (job.spec as JobSpec).bandwidthBps === bandwidthBps)
    .sort((a, b) => (b.endedAtMs ?? 0) - (a.endedAtMs ?? 0));
  let time: LoadPlan['time'];
  for (const job of newestFirst) {
    const done = job.checkpoint?.counters ?? {};
    const elapsedMs = job.elapsedBeforeMs + runElapsedOf(job);
    const scales = WORK.map((name) => counters[name] / (done[name] ?? Infinity));
    if (elapsedMs < SHORT_MS && Math.max(...scales) > SHORT_SCALE_MAX) continue;
    const minMs = Math.min(time?.minMs ?? Infinity, Math.floor(elapsedMs * Math.min(...scales)));
    const maxMs = Math.max(time?.maxMs ?? 0, Math.ceil(elapsedMs * Math.max(...scales)));
    if (maxMs > SPREAD_MAX * Math.max(minMs, SHORT_MS)) continue;
    time = { minMs, maxMs, jobs: (time?.jobs ?? 0) + 1 };
    if (time.jobs === JOB_MAX_COUNT) break;
  }
  return time;
}

/** Whether the time of the job went into loading, and not into looking at what was cached. */
function isTelling({ state, checkpoint }: JobRecord): boolean {
  const { listedFiles = 0, loadedFiles = 0, loadedBytes = 0 } = checkpoint?.counters ?? {};
  return state === 'SUCCEEDED' && loadedBytes > 0 && loadedFiles >= listedFiles / 2;
}
