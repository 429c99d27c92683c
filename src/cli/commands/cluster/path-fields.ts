/** What `cluster status` says of the states of loaded paths and snapshots. */
import { type KeptPath, PATH_STATES, pathStateText } from '../../../base/model/path-state.ts';
import { printable, type Field, formatCount } from '../../text/format.ts';
import type { ClusterView } from '../../../http/contract/services.ts';
import type { PathLoad } from '../../../load/job/report/path-load.ts';

const NAMED_MAX_COUNT = 10;

/** Their numbers, and the first ones that lack something, the kept ones first. */
export function pathFields({ keptPaths = [] }: ClusterView, loads: readonly PathLoad[]): Field[] {
  const pinned = new Set(keptPaths.flatMap(({ path, snapshot }) => (snapshot ? [] : path)));
  const others = loads.flatMap(({ paths: [path = ''], pathState, ...load }): KeptPath[] =>
    pathState && !pinned.has(path) ? [{ hasAllBytes: false, ...load, path, pathState }] : [],
  );
  const all = [...keptPaths, ...others];
  const counts = PATH_STATES.flatMap((state) => {
    const { length } = all.filter(({ pathState }) => pathState === state);
    return length > 0 ? `${formatCount(length)} ${state}` : [];
  });
  const named = all
    .filter(({ pathState }) => pathState === 'short' || pathState === 'restoring')
    .slice(0, NAMED_MAX_COUNT)
    .map((it): Field => [keptPaths.includes(it) ? 'kept' : 'loaded', printable(pathStateText(it))]);
  return all.length > 0 ? [['paths', counts.join(', ')], ...named] : [];
}
