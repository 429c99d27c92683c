/**
 * Readers of a published directory get nothing of a plain load, so none may lie at or below one. Pure.
 *
 * That holds from the submit of the first publication on. A plain load that was submitted before it needs no rule,
 * because the snapshot lists the store later. A load above such a directory, and one in a live store, has readers.
 */
import { isAtOrBelow } from '../../../stores/path.ts';
import { TEAMS_FORMAT } from '../cluster-format.ts';
import type { ClusterState } from '../cluster-state.ts';
import {
  activeJobsIn,
  mayPublish,
  rootsOf,
  type JobRecord,
  type RecordedSpec,
} from '../records/job-record.ts';
import { snapshotSetAt } from './snapshot-record.ts';

/** The state does not know the stores of the peers' configurations, so a command says which are live. */
export interface InLive {
  /** Those of the load's paths that lie in live stores. */
  readonly livePaths?: readonly string[];
}

export function inLiveOf(spec: RecordedSpec, live: { has(path: string): boolean }): InLive {
  const livePaths = spec.snapshot ? [] : rootsOf(spec).filter((path) => live.has(path));
  return livePaths.length > 0 ? { livePaths } : {};
}

/** The active load that is to publish the path. */
export function publisherOf({ jobs }: ClusterState, path: string): JobRecord | undefined {
  return activeJobsIn(jobs).find(({ spec }) => mayPublish(spec) && isAtOrBelow(spec.path, path));
}

/** Undefined: the load may run. The state does not have the lines of an index file. */
export function whyUnseen(
  state: ClusterState,
  spec: RecordedSpec,
  { livePaths = [] }: InLive,
): string | undefined {
  if (spec.snapshot || spec.index !== undefined) return undefined;
  return rootsOf(spec)
    .values()
    .map((path) => (livePaths.includes(path) ? undefined : whyUnseenAt(state, path)))
    .find(Boolean);
}

/** @param path outside live stores */
export function whyUnseenAt(state: ClusterState, path: string): string | undefined {
  if (state.format < TEAMS_FORMAT) return undefined;
  const set = snapshotSetAt(state, path);
  const job = set ? undefined : publisherOf(state, path);
  const root = set?.root ?? job?.spec.path;
  if (root === undefined) return undefined;
  const cause = job ? `job ${job.id} is publishing ${root}` : `${root} is published`;
  return `load ${path}: ${cause}, so readers would get nothing of a plain load. To publish the store's files, load ${root} with --snapshot. To use its snapshot, add --if-missing`;
}
