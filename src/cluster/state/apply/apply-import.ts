/**
 * An *import* is a load that makes a snapshot from a lock file. It changes nothing for other readers:
 *
 * - Its snapshot does not become the current one, unless it is the first of its directory.
 * - It is no part of the line of publications. It has no predecessor until a rollback publishes it, and its id is of
 *   no series. Only its maker's other imports push it out.
 * - It writes no plain record (`isImportSpace`), so its passes take no numbers and leave no marks.
 */
import { shell } from '../../../base/text/shell.ts';
import { copiesOf } from '../../../base/model/copies.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import { ownerOf } from '../directory-owners.ts';
import { settingsOf } from '../load-fields.ts';
import { whyPlain } from '../presence.ts';
import { lockNameOf, type JobRecord, type RecordedSpec } from '../records/job-record.ts';
import {
  countsFor,
  importsPushedOut,
  startsDigestOf,
  type SnapshotRecord,
  type SnapshotSet,
} from '../records/snapshot-record.ts';
import { importId } from '../snapshot-ids.ts';

/** Why the directory takes no import. Undefined: it does, or the load is none. */
export function importObstacle(state: ClusterState, spec: RecordedSpec): string | undefined {
  const { path, from } = spec;
  if (!from || state.snapshots.has(path)) return undefined;
  const plain = whyPlain(state, path);
  if (plain !== undefined)
    return `${path} takes no import, because ${plain}; first publish its files with: ${shell`ringload load ${path} --snapshot`}`;
  if (from.mayPublish) return undefined;
  return `${path} has no snapshot, so all its readers would get the files of this import; to publish them, run: ${shell`ringload load ${path} --from FILE --snapshot`}`;
}

/** @param root a directory with snapshots above or below the path */
export function nestedImportText(path: string, root: string): string {
  const alone = shell`ringload run --load ${path},from=FILE`;
  return `${path} takes no import, because ${root} has snapshots, and one such path must not be below another; export and import ${root} instead, or use this lock file without the cluster: ${alone}`;
}

/**
 * The set with the snapshot of an import that has SUCCEEDED. If its maker has imported the same files before, that
 * snapshot gets the new records, and keeps its id and its place among the writes.
 */
export function withImport(
  state: ClusterState,
  { spec, id: jobId, snapshotNumber: number = 0 }: JobRecord,
  space: string,
  verdict: CommandOf<'job.finish'> & Required<Pick<CommandOf<'job.finish'>, 'listed'>>,
): { readonly set: SnapshotSet; readonly id: string } {
  const { listed, afterChange = 0, atMs } = verdict;
  const { path: root, owner: madeBy = '' } = spec;
  const known = state.snapshots.get(root);
  const set = known ?? { root, current: '', snapshots: [] };
  const same = set.snapshots.find((it) => countsFor(spec, it) && it.digest === listed.digest);
  const next = importId(set, { number, jobId });
  const first = { id: next.id, number, afterChange, createdAtMs: atMs, holders: [] };
  const { isSurplus: _, on: _on, links: _links, ...lasting }: Partial<SnapshotRecord> = same ?? {};
  const made: SnapshotRecord = {
    ...first,
    ...lasting,
    jobId,
    space,
    ...listed,
    ...copiesOf(spec),
    starts: startsDigestOf(state),
    madeBy,
    settings: settingsOf(spec),
    imported: lockNameOf(spec),
  };
  const others = set.snapshots.filter((it) => it !== same);
  const pushed = importsPushedOut({ ...set, snapshots: others }, spec);
  const snapshots = others.map((it) =>
    pushed.includes(it) ? { ...it, isSurplus: true as const } : it,
  );
  return {
    id: made.id,
    set: {
      root,
      current: known?.current ?? made.id,
      owner: known ? ownerOf(state, known) : madeBy,
      snapshots: [...snapshots, made],
      series: next.series,
    },
  };
}
