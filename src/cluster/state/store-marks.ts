/**
 * The changes that put all records of one store in doubt.
 *
 * A store gets them before it stops being live. While it was live, its readers have asked the store, so nothing
 * has kept its records true. Each peer compares a doubted record with the store, and keeps it if it is right.
 */
import { isAtOrBelow, mountOf } from '../../stores/path.ts';
import type { ClusterState } from './cluster-state.ts';
import type { ChangeDraft } from './records/changes.ts';
import { isWithin } from './records/guests.ts';
import { activeJobsIn, rootsOf } from './records/job-record.ts';
import { loadedPathsOf } from './records/loaded-paths.ts';

/**
 * A mark covers all below its path, and cannot name a whole scheme. So a store of a whole scheme, or one with other
 * stores inside, gets a mark for each of its loaded paths.
 * @param stores the paths of all stores
 */
export function marksOfStore(
  state: ClusterState,
  store: string,
  stores: readonly string[],
): ChangeDraft[] {
  const isScheme = store.endsWith('://');
  const hasInner = stores.some((other) => other !== store && isAtOrBelow(store, other));
  const paths = isScheme || hasInner ? loadedIn(state, store, stores) : [store];
  return [...new Set(paths)]
    .filter((path) => !path.endsWith('://'))
    .map((path) => ({ kind: 'removal', path, isDeep: true }));
}

function loadedIn(state: ClusterState, store: string, stores: readonly string[]): string[] {
  const loaded = [
    ...loadedPathsOf(state).flatMap(({ paths }) => paths),
    ...activeJobsIn(state.jobs).flatMap(({ spec }) => rootsOf(spec)),
  ];
  return loaded.flatMap((path) => {
    if (isWithin(path, store)) return store;
    return mountOf(path, [store, ...stores]) === store ? path : [];
  });
}
