/** A submit joins the active job of its path, whatever that job's options are. This tells what it then misses. */
import { EVERY_PEER, selectionText, type Copies } from './copies.ts';

/** The filters of a load that do not depend on the time. */
export interface LastingFilters {
  readonly fileFilterRegex?: string;
  readonly include?: readonly string[];
  readonly exclude?: readonly string[];
  readonly minSizeBytes?: number;
  readonly maxSizeBytes?: number;
}

export interface Wanted extends Copies, LastingFilters {
  readonly modifiedAfterMs?: number;
  readonly modifiedBeforeMs?: number;
  readonly metadataOnly?: boolean;
  readonly reload?: boolean;
  readonly verify?: boolean;
}

/** What the job does not do that was asked for; undefined if it does all of it. */
export function shortfallOf(job: Wanted, asked: Wanted): string | undefined {
  const reasons = [
    !hasAllFiles(job, asked) && 'its filters leave out other files',
    job.metadataOnly && !asked.metadataOnly && 'it loads only metadata',
    job.replicaCount < asked.replicaCount &&
      `it makes ${job.replicaCount} of ${asked.replicaCount} copies`,
    asked.on &&
      !job.on?.includes(EVERY_PEER) &&
      !isSubset(asked.on, job.on) &&
      `it makes no copies on ${selectionText(asked.on)}`,
    asked.reload && !job.reload && 'it does not reload',
    asked.verify && !job.verify && 'it does not verify',
  ].filter((reason) => typeof reason === 'string');
  return reasons.length > 0 ? reasons.join(', and ') : undefined;
}

/** False also where different patterns happen to mean the same. */
export function hasAllFiles(job: Partial<Wanted>, asked: Partial<Wanted>): boolean {
  return (
    (job.fileFilterRegex === undefined || job.fileFilterRegex === asked.fileFilterRegex) &&
    (job.include === undefined ||
      (asked.include !== undefined && isSubset(asked.include, job.include))) &&
    isSubset(job.exclude, asked.exclude) &&
    (job.minSizeBytes ?? 0) <= (asked.minSizeBytes ?? 0) &&
    (job.maxSizeBytes ?? Infinity) >= (asked.maxSizeBytes ?? Infinity) &&
    (job.modifiedAfterMs ?? -Infinity) <= (asked.modifiedAfterMs ?? -Infinity) &&
    (job.modifiedBeforeMs ?? Infinity) >= (asked.modifiedBeforeMs ?? Infinity)
  );
}

function isSubset(some: readonly string[] = [], all: readonly string[] = []): boolean {
  return some.every((each) => all.includes(each));
}
