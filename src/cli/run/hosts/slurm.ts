/** What Slurm tells a process about its job. */
import { readFileSync } from 'node:fs';

/**
 * Slurm numbers a batch script and the shell of `salloc` from here, and may print these numbers as negative
 * ones. They run once, on one node.
 */
const SPECIAL_STEP_MIN = 0xfffffff0;

/** The same after a requeue. Each task of an array has its own. Undefined outside Slurm. */
export function batchJobOf(env: NodeJS.ProcessEnv): string | undefined {
  const [cluster, id] = [env['SLURM_CLUSTER_NAME'], env['SLURM_JOB_ID']];
  return id ? ['slurm', cluster, id].filter(Boolean).join('-') : undefined;
}

/** One run of that job. A requeue begins another, and so does each turn of a recurring job. */
export function batchRunOf(env: NodeJS.ProcessEnv): string | undefined {
  const [job, count] = [batchJobOf(env), Number(env['SLURM_RESTART_COUNT'])];
  return job !== undefined && count > 0 ? `${job} (restart ${count})` : job;
}

/**
 * Whether this process is a task of `srun`. Up to Slurm 25.11, a batch script inherits the variables of the step that
 * has submitted it. So the title of Slurm's own process decides. Where that is hidden, as in a container, the step's
 * counts have to fit those that Slurm has set for this job.
 */
export function isInStep(env: NodeJS.ProcessEnv, titles = titlesAbove()): boolean {
  const step = env['SLURM_STEP_ID'] ?? '';
  const hostCount = env['SLURM_STEP_NUM_NODES'];
  if (!/^\d+$/.test(step) || Number(step) >= SPECIAL_STEP_MIN || !hostCount) return false;
  for (const title of titles) {
    const [, job, own] = /^slurmstepd: \[(\d+)\.(\w+)/.exec(title) ?? [];
    if (job !== undefined && job === env['SLURM_JOB_ID']) return own === step;
  }
  const [taskCount = 0, ownCount] = [
    taskCountOf(env['SLURM_STEP_TASKS_PER_NODE'] ?? '', Number(env['SLURM_NODEID'])),
    env['SLURM_GTIDS']?.split(',').length,
  ];
  const exceeds = (ofStep: string, ofJob: string): boolean =>
    Number(env[`SLURM_STEP_${ofStep}`]) > Number(env[`SLURM_${ofJob}`]);
  if (exceeds('NUM_NODES', 'JOB_NUM_NODES')) return false;
  // With `srun --preserve-env`, a step may have more tasks than SLURM_NTASKS.
  return ownCount === undefined ? !exceeds('NUM_TASKS', 'NTASKS') : taskCount <= ownCount;
}

/** @param counts `2(x3),1`: three nodes with two tasks each, then one with one task */
export function taskCountOf(counts: string, hostIndex: number): number | undefined {
  let hostCount = 0;
  for (const item of counts.split(',')) {
    const [, count, repeats = '1'] = /^(\d+)(?:\(x(\d+)\))?$/.exec(item) ?? [];
    if (count === undefined) break;
    hostCount += Number(repeats);
    if (hostIndex < hostCount) return Number(count);
  }
  return undefined;
}

/** Of the ancestors of this process, from its parent on. */
function* titlesAbove(): Iterable<string> {
  try {
    for (let pid = process.ppid; pid > 0;) {
      yield readFileSync(`/proc/${pid}/cmdline`, 'latin1');
      pid = Number(/^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]);
    }
  } catch {
    // The processes of other users may be hidden.
  }
}
