/**
 * The writes that the log has folded, and that a snapshot lacks. Readers of a root get these files as the
 * store has them, so the state keeps their paths while a snapshot that is older than the write does.
 */
import { groupBy } from '../../base/collections/group-by.ts';
import { MIB } from '../../base/units.ts';
import { comparePaths, isAtOrBelow } from '../../stores/path.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Command } from '../../cluster/state/commands.ts';
import { knowsDataSets } from '../../cluster/state/cluster-format.ts';
import { withChanges } from '../../cluster/state/apply/apply-change.ts';
import { changesAfter } from '../../cluster/state/records/change-search.ts';
import { isWrite, type Change, type ChangeDraft } from '../../cluster/state/records/changes.ts';
import type { JobRecord } from '../../cluster/state/records/job-record.ts';
import {
  folded,
  isLaterThan,
  keptIn,
  writeOf,
  type KeptWrites,
  type LaterWrite,
  type SnapshotTime,
  type Write,
} from './later-write.ts';
import {
  setsAround,
  snapshotJobs,
  type SnapshotSet,
  publishedSetOf,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import { pathsUpwards } from '../../cluster/state/rule-book.ts';

/** Of all paths together. Beyond it, one directory stands for the files of the root that has the most. */
export const LATER_MAX_CHARS = 8 * MIB;

type Added = Write & Pick<Change, 'path' | 'isDeep'>;
type Lacker = readonly [root: string, oldest: SnapshotTime];

/** For which roots a list of files was kept. While they stay as they are, a step elsewhere need not go through it. */
const lackers = new WeakMap<readonly LaterWrite[], readonly Lacker[]>();

/** As `withChanges`, for changes among which an earlier release may have writes. */
export function withOldChanges(state: ClusterState, drafts: readonly ChangeDraft[]): ClusterState {
  const { lastSnapshot, changes } = state;
  const stamped = drafts.map((draft) =>
    isWrite(draft) && !draft.isSeen && lastSnapshot > 0
      ? { ...draft, afterSnapshot: lastSnapshot }
      : draft,
  );
  const next = withChanges(state, stamped);
  const added = stamped.map((draft, at) => ({ ...draft, number: changes.last + 1 + at }));
  const later = foldedBetween(state, next, added);
  return later.length > 0 ? withKept(next, later) : next;
}

/** After any other command. It may have folded the log, or have ended a snapshot that lacked writes. */
export function withKeptAfter(
  before: ClusterState,
  state: ClusterState,
  { kind }: Command,
): ClusterState {
  if (state.lastSnapshot === 0) return state;
  const later = foldedBetween(before, state, []);
  const hasStep = changesAfter(state.changes, before.changes.last).some((it) => it.kind === 'step');
  const isRemoval = kind === 'snapshot.remove' || kind === 'cache.free';
  const hasEnded = isRemoval && publisherCountOf(state) < publisherCountOf(before);
  return later.length > 0 || hasStep || hasEnded ? withKept(state, later) : state;
}

function publisherCountOf(state: ClusterState): number {
  return state.snapshots.size + state.schedules.size + snapshotJobs(state).length;
}

/** The writes on top of snapshots that the second state does not have one by one. */
function foldedBetween(
  before: ClusterState,
  { changes }: ClusterState,
  added: readonly Added[],
): Added[] {
  const { recent } = before.changes;
  const oldest = changes.recent[0]?.number ?? 0;
  const files: readonly Added[] = recent[0] === changes.recent[0] ? [] : [...recent, ...added];
  return [
    ...files.filter(({ isDeep, number }) => !isDeep && number < oldest),
    ...added.filter(({ isDeep }) => isDeep),
  ].filter(({ afterSnapshot }) => afterSnapshot);
}

function withKept(state: ClusterState, added: readonly Added[]): ClusterState {
  return { ...state, changes: { ...state.changes, ...laterWritesOf(state, added) } };
}

/** Those of the state and the added ones, without what every snapshot has. */
export function laterWritesOf(state: ClusterState, added: readonly Added[] = []): KeptWrites {
  const loads = snapshotJobs(state);
  const oldest = new Map<string, SnapshotTime>();
  const oldestAt = (root: string): SnapshotTime => {
    if (!oldest.has(root)) oldest.set(root, oldestOf(publishedSetOf(state, root), loads, root));
    return oldest.get(root) as SnapshotTime;
  };
  const isLackedAt = (root: string, write: LaterWrite): boolean =>
    isLaterThan(oldestAt(root), writeOf(write));
  const rootsAround = (path: string): string[] =>
    [
      ...setsAround(state, path).map(({ root }) => root),
      ...loads.map(({ spec }) => spec.path),
    ].filter((root) => isAtOrBelow(root, path) || isAtOrBelow(path, root));
  const { laterFiles, laterTrees } = keptIn(state.changes);
  const writes = knowsDataSets(state) ? added : added.map(withoutNumber);
  const ofFiles = writes.filter(({ isDeep }) => !isDeep);
  const ofTrees = writes.filter(({ isDeep }) => isDeep);
  const trees = newest(laterTrees, ofTrees).filter((tree) =>
    rootsAround(tree[0]).some((root) => isLackedAt(root, tree)),
  );
  const isAsBefore = ([root, { number, afterChange }]: Lacker): boolean =>
    oldestAt(root).number === number &&
    oldestAt(root).afterChange === afterChange &&
    rootsAround(root).every((other) => other === root);
  if (ofFiles.length === 0 && lackers.get(laterFiles)?.every(isAsBefore))
    return { laterFiles, laterTrees: mergedTrees(trees) };
  const byRoot = groupBy(newest(laterFiles, ofFiles), (write) =>
    pathsUpwards(write[0]).filter((above) => isLackedAt(above, write)),
  );
  const kept: LaterWrite[][] = [];
  let chars = 0;
  for (const files of [...byRoot.values()].sort((a, b) => charsOf(a) - charsOf(b))) {
    chars += charsOf(files);
    if (chars <= LATER_MAX_CHARS) kept.push(files);
    else trees.push(treeOf(files));
  }
  const files = kept.flat().sort(byPath);
  const roots = [...byRoot.keys()];
  lackers.set(
    files,
    roots.map((root) => [root, oldestAt(root)]),
  );
  return { laterFiles: files, laterTrees: mergedTrees(trees) };
}

function mergedTrees(trees: readonly LaterWrite[]): LaterWrite[] {
  const byTree = [...Map.groupBy(trees, ([path]) => path)];
  return byTree.map(([path, all]) => standingFor(path, all)).sort(byPath);
}

function withoutNumber(write: Added): Added {
  return { ...write, number: Infinity };
}

/** The lowest numbers of the snapshots that the root has or is getting. */
function oldestOf(
  set: SnapshotSet | undefined,
  loads: readonly JobRecord[],
  root: string,
): SnapshotTime {
  const own = loads.filter(({ spec }) => spec.path === root);
  const all: SnapshotTime[] = [
    ...(set?.snapshots ?? []),
    ...own.map(({ snapshotNumber = Infinity }) => ({ number: snapshotNumber })),
  ];
  return {
    number: Math.min(...all.map(({ number }) => number)),
    afterChange: Math.min(...all.map(({ afterChange = 0 }) => afterChange)),
  };
}

/** One entry for each path. */
function newest(known: readonly LaterWrite[], added: readonly Added[]): LaterWrite[] {
  const entries = new Map(known.map((write) => [write[0], write]));
  for (const [path, writes] of Map.groupBy(added, (write) => write.path)) {
    const before = entries.get(path);
    entries.set(path, folded(path, before ? [writeOf(before), ...writes] : writes));
  }
  return [...entries.values()];
}

/** The deepest directory that has all these files. */
function treeOf(files: readonly LaterWrite[]): LaterWrite {
  const [[first] = ['']] = files;
  const holdsAll = (above: string): boolean => files.every(([path]) => isAtOrBelow(above, path));
  return standingFor(pathsUpwards(first).find(holdsAll) ?? first, files);
}

/** The entry of a directory that is as late as each of these writes. */
function standingFor(path: string, writes: readonly LaterWrite[]): LaterWrite {
  const afterSnapshot = writes.reduce((most, [, each]) => Math.max(most, each), 0);
  const number = writes.reduce((most, each) => Math.max(most, writeOf(each).number), 0);
  return folded(path, [{ afterSnapshot, number }]);
}

function charsOf(files: readonly LaterWrite[]): number {
  return files.reduce((sum, [path]) => sum + path.length, 0);
}

function byPath([a]: LaterWrite, [b]: LaterWrite): number {
  return comparePaths(a, b);
}
