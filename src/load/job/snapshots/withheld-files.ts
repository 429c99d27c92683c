/**
 * What becomes of a load that finds exactly the files about which the directory's publisher has decided already. Pure.
 *
 * The leader asks before it commits a success, and a plan asks too. A rollback stops the running loads, so no verdict
 * is older than a rejection.
 *
 * Files are compared as `filesOf` does it, so a load with another segment size finds other files.
 */
import type { WireError } from '../../../base/errors.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { repeatCommandOf } from '../../../cluster/state/load-command.ts';
import type { RecordedSpec } from '../../../cluster/state/records/job-record.ts';
import { barringRejectionOf } from '../../../cluster/state/snapshots/rejected-files.ts';
import { needsReset } from '../../../cluster/state/snapshots/directory-filters.ts';
import { stagedWith } from '../../../cluster/state/snapshots/snapshot-ids.ts';
import { whyNotTagged } from '../../../cluster/state/snapshots/tag-rules.ts';
import { REPUBLISH_REMEDY, stagedFilesText } from '../report/warnings.ts';
import type { Listed } from './settled-listing.ts';

/**
 * Why the load has to fail with these files. Undefined: it may publish them, or it replaces no snapshot anyway, because
 * it is an import or stages them, or because they are staged.
 */
export function whyWithheld(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  spec: RecordedSpec,
  found: Listed,
): WireError | undefined {
  const { path, from, stage, republish } = spec;
  const set = state.snapshots.get(path);
  if (from ?? stage ?? stagedWith(set, found)) return undefined;
  const { id } = barringRejectionOf(set, found, republish) ?? {};
  if (id === undefined) return undefined;
  // This load will have ended by then.
  const reset = needsReset({ ...state, jobs: new Map() }, spec) && { reset: true as const };
  const command = repeatCommandOf({ ...spec, ...reset, republish: id });
  return {
    code: 'files_rejected',
    message: `the store has exactly the files of snapshot ${id} of ${path}, which a rollback has rejected; ${REPUBLISH_REMEDY} ${command}`,
  };
}

/** What a plan says of the files that it has found. Undefined: the load would do what it was asked for. */
export function withheldWarning(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  spec: RecordedSpec,
  found: Listed,
): string | undefined {
  const set = state.snapshots.get(spec.path);
  const failure = whyWithheld(state, spec, found)?.message ?? whyNotTagged(set, spec, found);
  if (failure !== undefined) return `the load would fail: ${failure}`;
  const staged = spec.stage ? undefined : stagedWith(set, found);
  return staged && `the load would publish nothing: ${stagedFilesText(spec.path, staged.id)}`;
}
