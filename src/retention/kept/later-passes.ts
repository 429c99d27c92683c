/**
 * Says whether the loads after a certain point in the log can have loaded one file. Loads whose paths or
 * filters leave its name out do not count.
 */
import { choosesByName, type LoadFilters } from '../../base/model/load-filters.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { reachOf } from '../../cluster/state/records/guests.ts';
import { recordsThatMayCover } from '../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../cluster/state/records/snapshot-record.ts';
import type { MarkTable } from '../../versions/loads/mark-table.ts';

type Names = Pick<MarkTable, 'names'>;

const NO_FILTERS: LoadFilters = {};

/** Whether a pass with a higher number may have loaded the file. */
export function mayBeLoadedAfter(
  state: ClusterState,
  marks: Names,
  path: string,
  number: number,
): boolean {
  return (
    snapshotSetAt(state, path) !== undefined ||
    recordsThatMayCover(state, path).some(
      ({ paths, filters = NO_FILTERS, number: last }) =>
        last > number && marks.names({ paths, filters }, { path }),
    ) ||
    [...state.jobs.values()].some(
      ({ numbers, spec }) =>
        (numbers?.last ?? 0) > number &&
        marks.names({ paths: reachOf(spec), filters: spec }, { path }),
    )
  );
}

/**
 * Whether a pass with a higher number has surely seen the file, and so has loaded it unless the store has
 * deleted it.
 */
export function isListedAfter(
  state: ClusterState,
  marks: Names,
  path: string,
  number: number,
): boolean {
  return recordsThatMayCover(state, path).some(
    ({ paths, filters, state: result, number: last }) =>
      last > number &&
      result === 'SUCCEEDED' &&
      filters !== undefined &&
      choosesByName(filters) &&
      marks.names({ paths, filters }, { path }),
  );
}
