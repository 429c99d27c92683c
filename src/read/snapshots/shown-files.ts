/** The files that readers get of a snapshot directory, in the order of their paths, for the plan of its next load. */
import { snapshotPathOf } from '../../base/model/snapshots/snapshot-path.ts';
import { currentOf, type PublishedSet } from '../../cluster/state/snapshots/snapshot-record.ts';
import { pagesOf } from '../../stores/browse.ts';
import type { FilePages } from '../../versions/file-comparison.ts';
import type { PermittedNames } from '../engine/permitted-files.ts';
import { snapshotFiles } from './snapshot-files.ts';

const PAGE_MAX_COUNT = 1000;

/**
 * The current snapshot, and what was written on top of it.
 * @param isLive the ordinary paths show the store, so a load changes something only for readers of `current`
 */
export async function* shownFiles(
  names: PermittedNames,
  set: PublishedSet,
  isLive: boolean,
): FilePages {
  const { root } = set;
  if (isLive) {
    const { id, fileCount } = currentOf(set);
    yield* snapshotFiles(names, { id, root, fileCount, path: snapshotPathOf(root, id) });
    return;
  }
  const { files } = await names.list({ root, limit: 1 });
  yield files.filter(({ path }) => path === root);
  const request = { path: root, isRecursive: true, withMarker: true, limit: PAGE_MAX_COUNT };
  for await (const page of pagesOf((after) => names.children({ ...request, after })))
    yield page.files;
}
