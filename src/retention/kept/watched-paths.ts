/**
 * Lists the loads and snapshots whose state the leader watches, and says which of them are *kept*: pinned, or
 * a snapshot. Pure.
 */
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  loadedPathsOf,
  type PathRecord,
  recordsThatMayCover,
  takesAllFiles,
  fewPathsAbove,
} from '../../cluster/state/records/loaded-paths.ts';
import { RootSet } from '../../cluster/state/root-set.ts';
import { pathsUpwards, RuleBook } from '../../cluster/state/rule-book.ts';
import {
  currentOf,
  type SnapshotRecord,
  snapshotSetAt,
} from '../../cluster/state/records/snapshot-record.ts';
import type { LimitsOf } from '../../base/model/principal-limits.ts';
import { keptItems, sumOfBytes, copyCountOf } from '../../cluster/state/kept-bytes.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { othersAt } from '../../cluster/state/narrow-pins.ts';

export type WatchedPath = {
  /** The key changes with each run of the load, and when other parts of the load are pinned. */
  readonly key: string;
  /** The path that reports show. */
  readonly path: string;
  /** All paths of the load, or its pinned parts. */
  readonly paths: readonly string[];
  /** A few directories that contain all of `paths`. */
  readonly roots: readonly string[];
  readonly isKept: boolean;
} & (
  | { readonly snapshot: SnapshotRecord; readonly load?: undefined; readonly isPart?: undefined }
  | {
      readonly snapshot?: undefined;
      readonly load: PathRecord;
      /** Only the pinned files of the load are meant. */
      readonly isPart?: true;
    }
);

/** Remembers the roots of each list of paths, because a load may have thousands of paths. */
const knownRoots = new WeakMap<readonly string[], readonly string[]>();

function rootsOf(paths: readonly string[]): readonly string[] {
  return knownRoots.getOrInsertComputed(paths, () => fewPathsAbove(paths));
}

/** All files of the load, whether or not they are pinned. */
export function watchedLoadOf(load: PathRecord): WatchedPath {
  const { jobId: key, paths } = load;
  return { key, path: paths[0] ?? '', paths, roots: rootsOf(paths), load, isKept: false };
}

export function watchedLoadsOf(state: ClusterState): WatchedPath[] {
  const book = new RuleBook(state.rules.values());
  const pinned = book.pinnedRoots();
  const isPinned = (path: string): boolean => book.effective(path).pinned === true;
  const loads = loadedPathsOf(state).filter((load) => load.state !== 'STOPPED');
  return loads.flatMap((load): WatchedPath[] => {
    const { paths, jobId, number, proof } = load;
    const covers = (path: string): boolean => paths[0] === '' || RootSet.of(paths).covers(path);
    const watched = (kind: string, all: readonly string[]) => {
      const roots = rootsOf(all);
      const key = [jobId, number, proof?.lastFree, kind, all.length, roots].join();
      return { key, path: all[0] ?? '', paths: all, roots, load, isKept: kind !== 'plain' };
    };
    const own = paths.filter((it) => isPinned(it) && !othersAt(state, it)?.ids.includes(jobId));
    if (own.length === paths.length) return [watched('kept', paths)];
    const parts = [...own, ...pinned.filter(covers)];
    if (parts.length === 0 || isMadeGood(state, load)) return [watched('plain', paths)];
    return [watched('plain', paths), { ...watched('part', parts), isPart: true }];
  });
}

/**
 * Whether the load has failed, and later loads have brought all files of its paths. Those are then kept in
 * its place.
 */
function isMadeGood(state: ClusterState, load: PathRecord): boolean {
  const isLoadedLater = (path: string): boolean => {
    const above = recordsThatMayCover(state, path);
    const later = above.slice(above.indexOf(load) + 1);
    return later.some((it) => isFull(it) && RootSet.of(it.paths).covers(path));
  };
  return load.state === 'FAILED' && load.paths.every(isLoadedLater);
}

function isFull(load: PathRecord): boolean {
  return load.proof !== undefined && takesAllFiles(load) && !load.metadataOnly;
}

export function watchedSnapshotOf(root: string, snapshot: SnapshotRecord): WatchedPath {
  return { key: snapshot.space, path: root, paths: [root], roots: [root], isKept: true, snapshot };
}

/** Whether readers get later snapshots in place of all files of a plain load. */
export function isBehindSnapshots(state: ClusterState, { load, paths }: WatchedPath): boolean {
  const loadedMs = load?.proof?.submittedMs ?? Infinity;
  return paths.every((path) => {
    const set = snapshotSetAt(state, path);
    return set !== undefined && currentOf(set).createdAtMs > loadedMs;
  });
}

/** The path of the load that contains the file. A remedy names this path. */
export function pathWith({ paths, path }: WatchedPath, file = ''): string {
  return paths.find((it) => isAtOrBelow(it, file)) ?? path;
}

/**
 * Leaves out each load that a later full load covers, and each load of single files within another full load.
 * The order stays.
 */
export function mainLoadsAmong(loads: readonly PathRecord[]): PathRecord[] {
  const lastAt = new Map<string, number>();
  for (const [at, load] of loads.entries())
    if (isFull(load)) for (const path of load.paths) lastAt.set(path, at);
  return loads.filter(({ paths, fileCount }, at) => {
    const isCovered = (path: string): boolean =>
      pathsUpwards(path).some((above) => {
        const other = lastAt.get(above) ?? at;
        return other > at || (other < at && above !== path && fileCount <= paths.length);
      });
    return !paths.every(isCovered);
  });
}

/**
 * Whether the loads are too large for the `maxKept` of every pin above the path. Restoring them would then
 * suspend these pins.
 */
export function exceedsLimits(state: ClusterState, path: string, limitsOf: LimitsOf): boolean {
  const loads = mainLoadsAmong(loadedPathsOf(state)).filter(
    (it) => it.proof && !it.metadataOnly && !it.part,
  );
  const isExceeded = ({
    owner,
    untilMs,
    others,
    ...pin
  }: ClusterState['pins'][number]): boolean => {
    const own = loads.filter(
      ({ paths, jobId }) =>
        paths.every((it) => isAtOrBelow(pin.path, it)) && !others?.ids.includes(jobId),
    );
    const roots = new Set(own.flatMap(({ paths }) => paths));
    const isOutermost = ({ paths: [root = ''] }: PathRecord): boolean =>
      !pathsUpwards(root)
        .slice(1)
        .some((it) => roots.has(it));
    const bytes = own
      .filter(isOutermost)
      .reduce((sum, load) => sum + load.bytes * copyCountOf(state, load), 0);
    const roomBytes =
      (limitsOf(owner)?.maxKept ?? Infinity) - sumOfBytes(keptItems(state, owner)) + pin.bytes;
    return untilMs !== undefined && bytes > roomBytes;
  };
  const above = pathsUpwards(path).filter((it) => state.rules.get(it)?.pinned);
  const pins = above.map((it) => state.pins.filter((pin) => pin.path === it));
  return above.length > 0 && pins.every((all) => all.length > 0 && all.every(isExceeded));
}
