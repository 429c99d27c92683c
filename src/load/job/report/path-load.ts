/** What clients see of the record of a loaded path. */
import type { JobId } from '../../../base/ids.ts';
import { copiesOf, type Copies } from '../../../base/model/copies.ts';
import {
  loadedPathsOf,
  takesAllFiles,
  touches,
  unfinishedLoadOf,
  type LoadedState,
  type PathRecord,
} from '../../../cluster/state/records/loaded-paths.ts';
import type { JobState } from './job-status.ts';
import { commonDirectoryOf, isWithin, reachOf } from '../../../cluster/state/records/guests.ts';
import type { PathCondition } from '../../../base/model/path-state.ts';
import type { PathCheck } from '../../../base/model/path-check.ts';
import { pathsUpwards } from '../../../cluster/state/rule-book.ts';

export interface PathLoad extends Copies, Partial<PathCondition> {
  readonly jobId: JobId;
  readonly state: JobState;
  readonly paths: readonly string[];
  readonly fileCount: number;
  readonly bytes: number;
  /** The load has cached the bytes of all files at its paths, and no free has touched them since. */
  readonly isWhole: boolean;
  /** When the last whole comparison with the store began. */
  readonly checkedAtMs?: number;
  readonly lack?: { readonly text: string; readonly remedy?: string };
}

export function pathLoadOf(record: PathRecord, condition: PathCondition): PathLoad {
  const { jobId, state, paths, fileCount, bytes, proof, metadataOnly } = record;
  const isWhole = proof?.lastFree === 0 && takesAllFiles(record) && !metadataOnly;
  return { jobId, state, paths, fileCount, bytes, ...copiesOf(record), isWhole, ...condition };
}

const timesOfChecks = new WeakMap<readonly PathCheck[], ReadonlyMap<string, number | undefined>>();

/** A load of several paths is as late as the least recently checked of them. */
export function lastCheckOf(
  paths: readonly string[],
  checks: readonly PathCheck[],
): Pick<PathLoad, 'checkedAtMs'> {
  const times = timesOfChecks.getOrInsertComputed(
    checks,
    () => new Map(checks.map(({ path, checkedAtMs }) => [path, checkedAtMs])),
  );
  const timeOf = (path: string): number =>
    times.get(pathsUpwards(path).find((above) => times.has(above)) ?? path) ?? 0;
  const checkedAtMs = paths.reduce((earliest, path) => Math.min(earliest, timeOf(path)), Infinity);
  return checkedAtMs > 0 && paths.length > 0 ? { checkedAtMs } : {};
}

/** It names nothing outside the path that was asked for. */
export interface UnfinishedLoad {
  readonly state: JobState;
  /** The part of that path in which files may be missing. */
  readonly path: string;
}

export function unfinishedLoadAt(state: LoadedState, path: string): UnfinishedLoad | undefined {
  const load = unfinishedLoadOf(state, path);
  if (!load) return undefined;
  const job = state.jobs.get(load.jobId);
  const roots = job
    ? reachOf(job.spec)
    : loadedPathsOf(state).find(({ jobId }) => jobId === load.jobId)?.paths;
  const common = commonDirectoryOf((roots ?? []).filter((root) => touches([root], path)));
  return { state: load.state, path: isWithin(path, common) ? common : path };
}
