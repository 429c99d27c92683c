/**
 * The writes that the log has folded, and that a snapshot lacks. Readers of a root get these files as the
 * store has them, so the state keeps their paths while a snapshot that is older than the write does.
 */
import { groupBy } from '../../../base/collections/group-by.ts';
import { MIB } from '../../../base/units.ts';
import { comparePaths, isAtOrBelow } from '../../../stores/path.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { ChangeLog, LaterWrite } from '../records/changes.ts';
import type { JobRecord } from '../records/job-record.ts';
import { setsAround, snapshotJobs, type SnapshotSet } from '../records/snapshot-record.ts';
import { pathsUpwards } from '../rule-book.ts';

/** Of all paths together. Beyond it, one directory stands for the files of the root that has the most. */
export const LATER_MAX_CHARS = 8 * MIB;

export type LaterWrites = Pick<ChangeLog, 'laterFiles' | 'laterTrees'>;

/** Those of the state and the added ones, without what every snapshot has. */
export function laterWritesOf(state: ClusterState, added: Partial<LaterWrites> = {}): LaterWrites {
  const loads = snapshotJobs(state);
  const oldest = new Map<string, number>();
  const oldestAt = (root: string): number => {
    if (!oldest.has(root)) oldest.set(root, oldestOf(state.snapshots.get(root), loads, root));
    return oldest.get(root) as number;
  };
  const { laterFiles, laterTrees } = state.changes;
  const byRoot = groupBy(newest([...laterFiles, ...(added.laterFiles ?? [])]), ([path, number]) =>
    pathsUpwards(path).filter((above) => oldestAt(above) <= number),
  );
  const trees = [...laterTrees, ...(added.laterTrees ?? [])].filter(([path, number]) =>
    [
      ...setsAround(state, path).map(({ root }) => root),
      ...loads.map(({ spec }) => spec.path),
    ].some(
      (root) => (isAtOrBelow(root, path) || isAtOrBelow(path, root)) && oldestAt(root) <= number,
    ),
  );
  const kept: LaterWrite[][] = [];
  let chars = 0;
  for (const files of [...byRoot.values()].sort((a, b) => charsOf(a) - charsOf(b))) {
    chars += charsOf(files);
    if (chars <= LATER_MAX_CHARS) kept.push(files);
    else trees.push(treeOf(files));
  }
  return { laterFiles: kept.flat().sort(byPath), laterTrees: newest(trees).sort(byPath) };
}

/** The lowest number of a snapshot that the root has or is getting. */
function oldestOf(set: SnapshotSet | undefined, loads: readonly JobRecord[], root: string): number {
  const own = loads.filter(({ spec }) => spec.path === root);
  return Math.min(
    ...(set?.snapshots.map(({ number }) => number) ?? []),
    ...own.map(({ snapshotNumber = Infinity }) => snapshotNumber),
  );
}

function newest(writes: readonly LaterWrite[]): LaterWrite[] {
  const numbers = new Map<string, number>();
  for (const [path, number] of writes) numbers.set(path, Math.max(number, numbers.get(path) ?? 0));
  return [...numbers];
}

/** The deepest directory that has all these files. */
function treeOf(files: readonly LaterWrite[]): LaterWrite {
  const [[first] = ['']] = files;
  const holdsAll = (above: string): boolean => files.every(([path]) => isAtOrBelow(above, path));
  const number = files.reduce((most, [, each]) => Math.max(most, each), 0);
  return [pathsUpwards(first).find(holdsAll) ?? first, number];
}

function charsOf(files: readonly LaterWrite[]): number {
  return files.reduce((sum, [path]) => sum + path.length, 0);
}

function byPath([a]: LaterWrite, [b]: LaterWrite): number {
  return comparePaths(a, b);
}
