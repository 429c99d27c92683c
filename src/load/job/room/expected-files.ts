/** Says which cached files a load would fetch again if it evicted them. */
import type { ExpectedFiles } from '../../../cache/index/eviction-order.ts';
import { filtersOf, reachOf } from '../../../cluster/state/records/guests.ts';
import type { RecordedSpec } from '../../../cluster/state/records/job-record.ts';
import {
  type LoadedState,
  type PathRecord,
  loadedPathsOf,
} from '../../../cluster/state/records/loaded-paths.ts';

/** Longer lists are known by the jobs that have loaded them. */
const ROOT_MAX_COUNT = 64;

/** Undefined: the load fetches all files anyway, or chooses a part by the room. */
export function expectedFilesOf(state: LoadedState, spec: RecordedSpec): ExpectedFiles | undefined {
  if (spec.reload === true || spec.fit !== undefined) return undefined;
  const [paths, filters] = [reachOf(spec), JSON.stringify(filtersOf(spec))];
  const isSame = (load: PathRecord): boolean =>
    spec.index === undefined
      ? load.paths[0] === paths[0] &&
        load.paths.length === paths.length &&
        JSON.stringify(load.filters) === filters
      : load.index === spec.path;
  return {
    roots: filters === '{}' && paths.length <= ROOT_MAX_COUNT ? paths : [],
    jobs: loadedPathsOf(state)
      .filter(isSame)
      .map(({ jobId }) => jobId),
  };
}
