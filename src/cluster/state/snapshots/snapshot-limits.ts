/**
 * How many snapshots a cluster can have: a number of directories, and a size in the cluster state, which each
 * peer has in memory and each new one is sent. Both refuse only a principal that has its share (`shares.ts`).
 */
import { RingloadError } from '../../../base/errors.ts';
import { shareOf, type LimitsOf } from '../../../base/model/principal-limits.ts';
import { formatSize, MIB } from '../../../base/units.ts';
import { DATA_SETS_FORMAT, PREVIOUS_RELEASE } from '../cluster-format.ts';
import type { ClusterState } from '../cluster-state.ts';
import { sizeOf } from '../record-size.ts';
import { isActiveState, type RecordedSpec } from '../records/job-record.ts';
import { countsFor, snapshotJobs, type SnapshotRecord } from './snapshot-record.ts';
import { SnapshotSets } from './snapshot-sets.ts';
import { hasShare, SHARES_FORMAT } from '../shares.ts';

/** Before {@link DATA_SETS_FORMAT}, and from it on. */
const ROOT_MAX_COUNT = { earlier: 256, now: 10_000 };
/** A snapshot takes about 400 bytes and a hold 150, so each directory can keep about twenty snapshots. */
const SNAPSHOTS_MAX_BYTES = 96 * MIB;

export const ROOTS_REMEDY =
  'remove those that nobody needs, by `ringload snapshot remove PATH --all`; `ringload cache usage` shows when each was last read';

const sizeOfAll = SnapshotSets.summing(({ root, snapshots }) =>
  snapshots.reduce((sum, each) => sum + sizeOf(each), root.length),
);

function rootMaxCountOf({ format }: Pick<ClusterState, 'format'>): number {
  return format < DATA_SETS_FORMAT ? ROOT_MAX_COUNT.earlier : ROOT_MAX_COUNT.now;
}

/** For a principal with `maxKept`, however few the others have. */
export function ownRootMaxCountOf(state: Pick<ClusterState, 'format'>): number {
  return shareOf(rootMaxCountOf(state));
}

/** For a plan. @throws conflict, limit_exceeded if a submit of this load would meet a limit */
export function checkSnapshotLimits(
  now: ClusterState,
  spec: RecordedSpec,
  limitsOf: LimitsOf,
): void {
  const { path, owner = '', snapshot } = spec;
  if (!snapshot) return;
  // The submit would raise the format.
  const state = { ...now, format: Math.max(now.format, PREVIOUS_RELEASE.format) };
  const limit = snapshotLimitText(state, spec);
  if (limit) throw new RingloadError('conflict', `snapshot of ${path}: ${limit}`);
  const own = limitsOf(owner)?.maxKept === undefined ? [] : snapshotRootsOf(state, owner);
  const most = ownRootMaxCountOf(state);
  if (own.length < most || own.includes(path)) return;
  const message = `${owner} may have ${String(most)} paths with snapshots (maxKept); ${ROOTS_REMEDY}`;
  throw new RingloadError('limit_exceeded', message);
}

/** The roots at which the principal has a snapshot, or is making one. */
export function snapshotRootsOf({ snapshots, jobs }: ClusterState, owner: string): string[] {
  const made = snapshots
    .usedBy(owner)
    .filter((set) => set.snapshots.some(({ madeBy }) => madeBy === owner));
  const begun = [...jobs.values()].filter(
    ({ state, spec }) => spec.snapshot && spec.owner === owner && isActiveState(state),
  );
  return [...new Set([...made.map(({ root }) => root), ...begun.map(({ spec }) => spec.path)])];
}

/** The limit that the snapshot of this load would exceed. Undefined: none. */
export function snapshotLimitText(state: ClusterState, spec: RecordedSpec): string | undefined {
  const { path, owner = '', keepSnapshots = 1 } = spec;
  if (!hasRoomForRoot(state, spec)) {
    const text = `${String(rootMaxCountOf(state))} paths have snapshots already`;
    return state.format < DATA_SETS_FORMAT ? text : `${text}, which is the limit: ${ROOTS_REMEDY}`;
  }
  const own = state.snapshots.get(path)?.snapshots.filter((it) => countsFor(spec, it)) ?? [];
  // A snapshot that pushes out another adds nothing.
  return own.length >= keepSnapshots && !spec.stage ? undefined : sizeLimitText(state, owner);
}

/** Undefined if the principal may add a snapshot, a hold or a tag. */
export function sizeLimitText(state: ClusterState, owner: string): string | undefined {
  if (state.format < DATA_SETS_FORMAT || sizeOfAll(state.snapshots) < SNAPSHOTS_MAX_BYTES)
    return undefined;
  if (hasShare(state, owner) && ownSizeOf(state, owner) < shareOf(SNAPSHOTS_MAX_BYTES))
    return undefined;
  return `the records of all snapshots and their holds take ${formatSize(SNAPSHOTS_MAX_BYTES)} of the cluster state, which is the limit: load with a lower --keep-snapshots, or ${ROOTS_REMEDY}`;
}

function hasRoomForRoot(state: ClusterState, { path, owner }: RecordedSpec): boolean {
  const { snapshots, format } = state;
  // Shares may have taken the cluster beyond its limit.
  if (format >= SHARES_FORMAT && snapshots.has(path)) return true;
  const loaded = new Set(snapshotJobs(state).map(({ spec }) => spec.path));
  const coming = [...loaded].filter((root) => root !== path && !snapshots.has(root));
  const maxCount = rootMaxCountOf(state);
  if (snapshots.size - Number(snapshots.has(path)) + coming.length < maxCount) return true;
  if (!hasShare(state, owner)) return false;
  return snapshotRootsOf(state, owner).filter((root) => root !== path).length < shareOf(maxCount);
}

function ownSizeOf({ snapshots }: ClusterState, owner: string): number {
  const ownPartOf = ({ holders, tags = [], ...snapshot }: SnapshotRecord): object[] => [
    ...(snapshot.madeBy === owner ? [snapshot] : []),
    ...[...holders, ...tags].filter(({ by }) => by === owner),
  ];
  const parts = snapshots.usedBy(owner).flatMap((set) => set.snapshots.flatMap(ownPartOf));
  return parts.reduce((sum, part) => sum + sizeOf(part), 0);
}
