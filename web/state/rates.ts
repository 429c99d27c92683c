/** How fast loads run and caches fill, from the counters of the jobs that run. */
import { RateMeter } from '../../src/cli/progress/reporter.ts';
import type { JobStatus } from '../../src/load/job/report/job-status.ts';
import { Cell } from './cell.ts';
import { active } from './polled.ts';

export interface Rates {
  /** By job: unique bytes, and files, per second. */
  readonly jobs: ReadonlyMap<string, JobRates>;
  /** By member: bytes per second that loads store in its cache. */
  readonly peers: ReadonlyMap<string, number>;
}

export interface JobRates {
  readonly bytesPerSecond: number | undefined;
  readonly filesPerSecond: number | undefined;
}

export const rates = new Cell<Rates>({ jobs: new Map(), peers: new Map() });

/** By job and figure, and by job and member. */
let meters = new Map<string, RateMeter>();

active.watch(() => {
  const jobs = active.value.value?.jobs ?? [];
  const kept = new Map<string, RateMeter>();
  const rateOf = (name: string, value: number): number | undefined => {
    const meter = meters.get(name) ?? new RateMeter();
    kept.set(name, meter);
    meter.add(performance.now(), value);
    return meter.perSecond();
  };
  const byJob = new Map(jobs.map((job) => [job.id as string, jobRates(job, rateOf)]));
  const byPeer = new Map<string, number>();
  for (const { id, peers } of jobs) {
    for (const { peerId, storedBytes } of peers) {
      const rate = rateOf(`${id} ${peerId}`, storedBytes) ?? 0;
      byPeer.set(peerId, (byPeer.get(peerId) ?? 0) + rate);
    }
  }
  meters = kept;
  rates.set({ jobs: byJob, peers: byPeer });
});

function jobRates(
  { id, counters }: JobStatus,
  rateOf: (name: string, value: number) => number | undefined,
): JobRates {
  const { loadedBytes, loadedFiles } = counters;
  return {
    bytesPerSecond: rateOf(`${id} bytes`, loadedBytes),
    filesPerSecond: rateOf(`${id} files`, loadedFiles),
  };
}
