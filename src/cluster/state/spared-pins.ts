/**
 * The loaded paths that an admin had pinned when the cluster began to follow its stores. The caches may have the
 * only copy of a file that the store has deleted, so no check touches such a path until its next load.
 */
import { isAtOrBelow } from '../../stores/path.ts';
import type { ClusterState } from './cluster-state.ts';
import { isWithin } from './records/guests.ts';
import { recordsAround, recordsThatMayCover } from './records/loaded-paths.ts';
import { adminPinsOf } from './rule-book.ts';

export function withSparedPins(state: ClusterState): ClusterState {
  const pinned = adminPinsOf(state.rules.values()).pinnedRoots();
  const paths = pinned.filter((path) => recordsAround(state, path).length > 0);
  if (paths.length === 0) return state;
  return { ...state, sparedPins: { paths, afterChange: state.changes.last } };
}

export function isSpared(state: ClusterState, path: string): boolean {
  const { paths = [], afterChange = 0 } = state.sparedPins ?? {};
  if (!paths.some((pin) => isAtOrBelow(pin, path) && state.rules.get(pin)?.pinned)) return false;
  return !recordsThatMayCover(state, path).some(
    (load) =>
      load.state === 'SUCCEEDED' &&
      load.number > afterChange &&
      load.paths.some((root) => isWithin(root, path)),
  );
}

export function sparedPathsOf(state: ClusterState): string[] {
  return state.sparedPins?.paths.filter((pin) => isSpared(state, pin)) ?? [];
}

/** The outermost spared paths at and below a loaded one. */
export function sparedWithin(state: ClusterState, root: string): string[] {
  const below = state.sparedPins?.paths.filter((pin) => isAtOrBelow(root, pin)) ?? [];
  return isSpared(state, root) ? [root] : below.filter((pin) => isSpared(state, pin));
}
