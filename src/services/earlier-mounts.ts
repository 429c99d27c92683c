/**
 * A FUSE mount of 0.9.0 keeps the names of loaded files until it is told of a change. So it is told, once in the
 * bound of each loaded path, that the path has changed. Its next lookups are then tested as those of any reader.
 */
import type { Clock } from '../base/clock.ts';
import type { AgeBounds } from '../cache/evidence/age-bounds.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { isWithin } from '../cluster/state/records/guests.ts';
import { recordsAround, touches } from '../cluster/state/records/loaded-paths.ts';

export function needsExpiries(release: string | undefined): boolean {
  return release?.startsWith('0.9.') === true;
}

/** The result gives the paths at and below the root whose time has come. */
export function watchExpiries(
  root: string,
  bounds: Pick<AgeBounds, 'borderOf'>,
  clock: Pick<Clock, 'nowMs'>,
): (state: ClusterState) => string[] {
  const toldAtMs = new Map<string, number>();
  return (state) => {
    const loaded = recordsAround(state, root).flatMap(({ paths }) => paths);
    const paths = loaded.flatMap((path) =>
      touches([path], root) ? (isWithin(root, path) ? path : root) : [],
    );
    const nowMs = clock.nowMs();
    return [...new Set(paths)].filter((path) => {
      const { boundMs = Infinity } = bounds.borderOf(path);
      const isDue = nowMs - toldAtMs.getOrInsert(path, nowMs) >= boundMs;
      if (isDue) toldAtMs.set(path, nowMs);
      return isDue;
    });
  };
}
