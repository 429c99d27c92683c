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
import type { PathCondition } from '../../../base/model/reports/path-state.ts';

export interface PathLoad extends Copies, Partial<PathCondition> {
  readonly jobId: JobId;
  readonly state: JobState;
  readonly paths: readonly string[];
  readonly fileCount: number;
  readonly bytes: number;
  /** The load has cached the bytes of all files at its paths, and no free has touched them since. */
  readonly isWhole: boolean;
  readonly lack?: { readonly text: string; readonly remedy?: string };
}

export function pathLoadOf(record: PathRecord, condition: PathCondition): PathLoad {
  const { jobId, state, paths, fileCount, bytes, proof, metadataOnly } = record;
  const isWhole = proof?.lastFree === 0 && takesAllFiles(record) && !metadataOnly;
  return { jobId, state, paths, fileCount, bytes, ...copiesOf(record), isWhole, ...condition };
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
