/** The paths that the leader checks: those of plain loads, ended or running, cut at the stores. */
import { isWithin, reachOf } from '../../../cluster/state/records/guests.ts';
import { activeJobsIn } from '../../../cluster/state/records/job-record.ts';
import {
  fewPathsAbove,
  loadedPathsOf,
  type LoadedState,
} from '../../../cluster/state/records/loaded-paths.ts';
import { mountOf } from '../../../stores/path.ts';
import type { CheckedPath } from './round.ts';

const fewPaths = new WeakMap<readonly string[], readonly string[]>();

/** By root. `fileCount` is that of its largest load. */
export function checkedPathsOf(
  state: LoadedState,
  mounts: readonly string[],
): Map<string, CheckedPath & { readonly fileCount: number }> {
  const running = activeJobsIn(state.jobs).flatMap(({ spec }) =>
    spec.snapshot ? [] : { paths: reachOf(spec), fileCount: 0 },
  );
  const found: ReturnType<typeof checkedPathsOf> = new Map();
  for (const { paths, fileCount } of [...loadedPathsOf(state), ...running]) {
    const tops = paths.length > 1 ? fewPaths.getOrInsertComputed(paths, fewPathsAbove) : paths;
    const inner = mounts.filter((mount) => tops.some((top) => isWithin(top, mount)));
    for (const root of [...tops, ...inner].map((path) => path.replace(/(?<=[^/])\/$/, ''))) {
      const mount = mountOf(root, mounts);
      if (mount !== undefined && (found.get(root)?.fileCount ?? -1) < fileCount)
        found.set(root, { root, mount, fileCount });
    }
  }
  return found;
}
