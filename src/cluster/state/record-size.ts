/**
 * Sizes of records in the cluster state, in bytes of their serialized form. States are immutable, so
 * each record is measured once, and a sum costs as little as looking at each record.
 */
import type { JobRecord } from './records/job-record.ts';

const known = new WeakMap<object, number>();
const encoder = new TextEncoder();

export function sizeOf(record: object): number {
  return known.getOrInsertComputed(record, () => encoder.encode(JSON.stringify(record)).length);
}

export function jobsSize(jobs: Iterable<JobRecord>): number {
  let sizeBytes = 0;
  for (const job of jobs) sizeBytes += jobSize(job);
  return sizeBytes;
}

/** The spec is measured apart: it is the largest part, and each checkpoint replaces the others. */
export function jobSize(job: JobRecord): number {
  let sizeBytes = known.get(job);
  if (sizeBytes === undefined) {
    const { spec, ...rest } = job;
    sizeBytes = sizeOf(spec) + encoder.encode(JSON.stringify(rest)).length;
    known.set(job, sizeBytes);
  }
  return sizeBytes;
}
