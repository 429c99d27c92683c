/**
 * The files that rollbacks have rejected. From cluster format 13 on. Pure.
 *
 * The store still has them, so the next load would find them. The directory therefore remembers them apart from their
 * snapshot, which may be removed or pushed out. They stay rejected until they are current again, which takes a
 * rollback to them or a publication that names them, or until the directory has no snapshots.
 */
import { partsOfId } from '../../../base/model/snapshots/snapshot-path.ts';
import type { ClusterState } from '../cluster-state.ts';
import { filesOf, resolveSnapshot } from './snapshot-ids.ts';
import { currentOf, isPublication, isPublished, rankOf } from './snapshot-record.ts';
import type { NamedFiles, SnapshotRecord, SnapshotSet } from './snapshot-set.ts';

/** Of one directory: more than the snapshots that one rollback can pass. The oldest are forgotten first. */
const REJECTED_MAX_COUNT = 128;

/**
 * Whether a rollback to `wanted` rejects these files: readers leave them, or they were published between those and
 * the ones that readers get. A step forward to a newer publication rejects nothing.
 */
export function isRejectedBy(
  set: SnapshotSet,
  wanted: SnapshotRecord,
  { id, files }: NamedFiles,
): boolean {
  const left = resolveSnapshot(set, 'current')?.snapshot;
  if (!left || files === filesOf(wanted)) return false;
  const resolved = set.snapshots.find((each) => each.id === id) ?? { id };
  const [from = 0, to = 0, number = 0] = [left, wanted, resolved].map(rankOf);
  const isBack = to < from || (left.imported ?? wanted.imported) !== undefined;
  return files === filesOf(left) ? isBack : to < number && number < from;
}

/** The field of the set after a rollback to `wanted`. */
export function rejectedByRollback(
  set: SnapshotSet,
  wanted: SnapshotRecord,
): Pick<SnapshotSet, 'rejected'> {
  const added = set.snapshots
    .filter((it) => isPublication(it) || it.id === set.current)
    .map((it) => ({ id: it.id, files: filesOf(it) }))
    .filter((it) => isRejectedBy(set, wanted, it));
  const all = [...(set.rejected ?? []), ...added];
  const newest = all.filter((it) => it === all.findLast(({ files }) => files === it.files));
  return rejectedBeside({ rejected: newest.slice(-REJECTED_MAX_COUNT) }, wanted);
}

/** The field of the set once this snapshot is current. */
export function rejectedBeside(
  set: Pick<SnapshotSet, 'rejected'> | undefined,
  current: Parameters<typeof filesOf>[0],
): Pick<SnapshotSet, 'rejected'> {
  const rejected = set?.rejected?.filter(({ files }) => files !== filesOf(current)) ?? [];
  return rejected.length > 0 ? { rejected } : {};
}

/**
 * The rejected snapshot that has had exactly these files, so that they may not be published.
 * @param republish the id or the number of one whose files may be
 */
export function barringRejectionOf(
  set: SnapshotSet | undefined,
  found: Parameters<typeof filesOf>[0],
  republish: string | undefined,
): NamedFiles | undefined {
  return set?.rejected?.find(
    ({ id, files }) =>
      files === filesOf(found) && republish !== id && republish !== String(partsOfId(id).number),
  );
}

/** At the switch to format 13. A rollback is in force where a publication is newer than the current snapshot. */
export function withEarlierRollbacks(state: ClusterState): ClusterState {
  const snapshots = state.snapshots
    .values()
    .filter(isPublished)
    .reduce((sets, set) => {
      const newest = set.snapshots.findLast(({ imported }) => imported === undefined);
      const made = newest && rejectedByRollback({ ...set, current: newest.id }, currentOf(set));
      return made?.rejected ? sets.with({ ...set, ...made }) : sets;
    }, state.snapshots);
  return { ...state, snapshots };
}
