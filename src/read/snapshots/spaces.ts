/**
 * What snapshots keep in the catalogue of a peer, beside the plain records. All of it names the live
 * path of its file, so owners and segments are those of a plain load, and equal versions share them.
 *
 * | space    | records                                         | on                                 |
 * |----------|-------------------------------------------------|------------------------------------|
 * | `@PASS`  | the files of a snapshot, which never change     | their homes; repair hands them on  |
 * | `@PASS+` | the same, where only their segments are         | the other owners of their segments |
 *
 * From cluster format 9 on, snapshots share both kinds (`cache/snapshots`), and a member's `@PASS` is a view.
 * `@PASS` is also the holder of the leases that keep the segments of the snapshot.
 */
import { nameOf, type FileCatalog, type FileRecord } from '../../cache/file-catalog.ts';
import {
  type SnapshotState,
  setsAround,
  currentOf,
} from '../../cluster/state/snapshots/snapshot-record.ts';
import type { LevelScan } from '../engine/records/level-scan.ts';

const PAGE_MAX_COUNT = 500;

/** The names under which the snapshots would have the file. */
export function namesInSnapshots(state: SnapshotState, path: string): string[] {
  return state.snapshots
    .covering(path)
    .flatMap(({ snapshots }) => snapshots.map(({ space }) => nameOf({ path, space })));
}

/** All records at and below a name, page by page. */
export async function* recordsBelow(
  scan: FileCatalog['scan'],
  root: string,
): AsyncGenerator<readonly FileRecord[]> {
  for (let after: string | undefined; ;) {
    const page = await scan({ root, after, limit: PAGE_MAX_COUNT });
    if (page.length > 0) yield page;
    if (page.length < PAGE_MAX_COUNT) return;
    after = page.map(nameOf).at(-1);
  }
}

/** The same request for the records of a space. */
export function scanIn(space: string, { root, after, limit, level }: LevelScan): LevelScan {
  const from = after === undefined ? undefined : nameOf({ path: after, space });
  return {
    root: nameOf({ path: root, space }),
    after: from,
    limit,
    ...(level && { level: { ...level, space } }),
  };
}

/** The names of a path in the current snapshots at, above or below it. */
export function namesInCurrentSnapshots(state: SnapshotState, path: string): string[] {
  return setsAround(state, path).map((set) => nameOf({ path, space: currentOf(set).space }));
}
