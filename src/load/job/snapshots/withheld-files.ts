/**
 * What becomes of a load that finds exactly the files about which the directory's publisher has decided already. Pure.
 *
 * The leader asks before it commits a success, and a plan asks too. A rollback stops the running loads, so no verdict
 * is older than a rejection.
 *
 * Files are compared as `filesOf` does it, so a load with another segment size finds other files.
 */
import type { WireError } from '../../../base/errors.ts';
import { partsOfId } from '../../../base/model/snapshots/snapshot-path.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import { repeatCommandOf } from '../../../cluster/state/load-command.ts';
import type { RecordedSpec } from '../../../cluster/state/records/job-record.ts';
import { rejectionOf } from '../../../cluster/state/snapshots/rejected-files.ts';
import { needsReset } from '../../../cluster/state/snapshots/directory-filters.ts';
import { REPUBLISH_REMEDY } from '../report/warnings.ts';
import type { Listed } from './settled-listing.ts';

/** Why the load may not publish these files. Undefined: it may, or it is an import, which replaces no snapshot. */
export function whyWithheld(
  state: Pick<ClusterState, 'jobs' | 'snapshots'>,
  spec: RecordedSpec,
  found: Listed,
): WireError | undefined {
  const { path, from, republish } = spec;
  const { id } = (!from && rejectionOf(state.snapshots.get(path), found)) || {};
  if (id === undefined || republish === id || republish === String(partsOfId(id).number))
    return undefined;
  // This load will have ended by then.
  const reset = needsReset({ ...state, jobs: new Map() }, spec) && { reset: true as const };
  const command = repeatCommandOf({ ...spec, ...reset, republish: id });
  return {
    code: 'files_rejected',
    message: `the store has exactly the files of snapshot ${id} of ${path}, which a rollback has rejected; ${REPUBLISH_REMEDY} ${command}`,
  };
}
