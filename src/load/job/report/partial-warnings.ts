/**
 * A partial load switches readers to the store's versions, and does not fetch all their bytes. Below a pin, that
 * gives up what an earlier load has cached. So it gets a warning there, and no remedy advises it.
 */
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { RecordedSpec } from '../../../cluster/state/records/job-record.ts';
import { replacedPinOf } from '../../../cluster/state/replaced-pins.ts';

export function partialLoadWarnings(state: ClusterState, spec: RecordedSpec): string[] {
  const flag = spec.metadataOnly ? '--metadata-only' : spec.fit !== undefined && '--fit';
  const root = flag && replacedPinOf(state, spec);
  if (!root) return [];
  return [
    `a load with ${flag} replaces pinned files of ${root} that the store has changed, and may leave them without their bytes: load the path without ${flag} to keep it whole`,
  ];
}

/** Whether a load of a part is a way out for a load that has no room. */
export function advisesFit(state: ClusterState, spec: RecordedSpec): boolean {
  return !spec.snapshot && spec.fit === undefined && replacedPinOf(state, spec) === undefined;
}
