/** The answers that several pages share. */
import type { Usage } from '../../src/contract/schemas/usage.ts';
import type {
  CheckResult,
  ClusterView,
  MountList,
  ScheduleStatus,
} from '../../src/contract/values.ts';
import type { Readers } from '../../src/contract/schemas/readers.ts';
import type { JobStatus } from '../../src/load/job/report/job-status.ts';
import { ask } from './api.ts';
import { onEvent } from './book.ts';
import { byAddress } from '../words/names.ts';
import { Polled } from './polled-cell.ts';
import type { PathLoad } from '../../src/load/job/report/path-load.ts';

export const cluster = new Polled(
  async () => {
    const view = await ask<ClusterView>('v1/cluster');
    return { ...view, members: view.members.toSorted(byAddress) };
  },
  () => 3000,
);
export const readers = new Polled(
  () => ask<Readers>('v1/readers'),
  () => 2000,
);
/** What `ringload doctor` finds wrong. */
export const faults = new Polled(
  async () => (await ask<{ readonly faults: readonly CheckResult[] }>('v1/doctor/faults')).faults,
  () => 3000,
);
export const mounts = new Polled(
  () => ask<MountList>('v1/mounts'),
  () => 15_000,
);

/** The loaded paths, with their states. */
export const loads = new Polled(
  async () => (await ask<{ readonly loads: readonly PathLoad[] }>('v1/loads')).loads,
  () => 15_000,
);

export const schedules = new Polled(
  () => ask<{ readonly schedules: readonly ScheduleStatus[] }>('v1/schedules'),
  () => 5000,
);

/** Of more jobs the list alone is asked, which does not tell what each peer does. */
const DETAILED_MAX_COUNT = 4;

/** Jobs that run or wait. */
export const active = new Polled(
  async () => {
    const address = 'v1/jobs?state=WAITING,RUNNING,VERIFYING';
    const { jobs } = await ask<{ readonly jobs: readonly JobStatus[] }>(address);
    const running = jobs.filter(({ state }) => state !== 'WAITING').slice(0, DETAILED_MAX_COUNT);
    const detail = async (job: JobStatus): Promise<JobStatus> =>
      running.includes(job) ? ask<JobStatus>(`v1/jobs/${job.id}`).catch(() => job) : job;
    return { jobs: await Promise.all(jobs.map(detail)) };
  },
  (value) => (value && value.jobs.length > 0 ? 1000 : 10_000),
);

onEvent((kind) => {
  if (kind === 'job') active.refresh();
  if (kind === 'job') schedules.refresh();
  loads.refresh();
  if (kind === 'member') cluster.refresh();
  if (kind === 'mount') mounts.refresh();
});

export const USAGE_MAX_COUNT = 500;
export const usage = new Polled(
  () => ask<Usage>(`v1/cache/usage?limit=${USAGE_MAX_COUNT}`),
  () => 15_000,
);
