/** Words what a rollback leaves as it is: the files that an earlier release has written on top of its snapshot. Pure. */
import type { SnapshotStatus } from '../../contract/values.ts';
import type { WrittenRun } from '../../read/snapshots/later-writes.ts';

export type StayingWrites = Required<Pick<SnapshotStatus, 'written' | 'warning'>>;

const EXAMPLE_COUNT = 10;

/** @param run all such files. Undefined: there are none */
export function stayingWritesOf(
  { id, path }: Pick<SnapshotStatus, 'id' | 'path'>,
  { items, trees }: WrittenRun,
): StayingWrites | undefined {
  const [count, directories] = [items.length, [...new Set(trees)]];
  const examples = items.slice(0, EXAMPLE_COUNT).map((item) => item.path);
  const [[first], [directory]] = [examples, directories];
  const further = directories.length > 1 ? ` and ${directories.length - 1} more directories` : '';
  const staying = [
    first && (count === 1 ? `1 file, ${first}` : `${count} files, such as ${first}`),
    directory && `all files below ${directory}${further}`,
  ].filter(Boolean);
  if (staying.length === 0) return undefined;
  const warning = `the rollback does not undo what was written or deleted through a peer since snapshot ${id}: ${staying.join(', and ')}. To get exactly that snapshot, read ${path}. To restore the directory, copy the files from there at the S3 port, and delete those that it lacks`;
  return { written: { count, examples, directories }, warning };
}

export function liveRollbackWarning({ root, path }: Pick<SnapshotStatus, 'root' | 'path'>): string {
  return `the store has writes=live, so the rollback changes only which snapshot is current: readers of ${root} still get the store's files. To get the snapshot, read ${path}`;
}
