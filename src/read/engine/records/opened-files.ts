/**
 * Finds the version of a file that a client has open, also when the path has another one or none.
 *
 * No peer keeps the metadata of a replaced version: the client's facts name its segments. So it stays
 * readable across restarts and at a guest that is cut off, for as long as some cache has the bytes. These
 * facts are not trusted, so such a read fills no cache and never asks the store for bytes.
 */
import { toRingloadError, toWireError, type RingloadError } from '../../../base/errors.ts';
import type { OpenedVersion } from '../../../base/http/opened-version.ts';
import { livePathOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { versionGone } from '../door.ts';
import type { FileFinder, FileFinderOptions } from './file-finder.ts';
import type { MarkedFile } from './store-lookups.ts';

type Finder = Pick<FileFinder, 'findAgain' | 'mayTrustCaches' | 'isLive'>;

/** @throws as `find`, if the failure forbids to serve any version */
export async function findOpened(
  files: Finder,
  { changes, segmentSizeBytes }: Pick<FileFinderOptions, 'changes' | 'segmentSizeBytes'>,
  path: string,
  opened: OpenedVersion,
): Promise<MarkedFile> {
  let ifMissing = versionGone(
    path,
    `${path} was replaced or deleted: version ${opened.version} cannot be read`,
  );
  const current = await files.findAgain(path, opened.version).catch((thrown: unknown) => {
    ifMissing = toRingloadError(thrown);
    const needsNoStore = files.mayTrustCaches(path) || files.isLive(path);
    if (!leavesOpenFiles(ifMissing, needsNoStore)) throw thrown;
    return undefined;
  });
  if (current?.version === opened.version) return current;
  const isBeingFreed = !changes.mayStore({ path: livePathOf(path) });
  if (isBeingFreed) throw ifMissing;
  return {
    ...opened,
    path,
    mtimeMs: 0,
    segmentSizeBytes: opened.segmentSizeBytes || (current?.segmentSizeBytes ?? segmentSizeBytes),
    segmented: true,
    replicaCount: 1,
    source: 'catalog',
    ifMissing: toWireError(ifMissing),
  };
}

/** The file is gone, or nobody can tell its present version and no rule of freshness needs that. */
function leavesOpenFiles({ code, retryable }: RingloadError, needsNoStore: boolean): boolean {
  if (code === 'ufs_not_found' || code === 'snapshot_lost') return true;
  return needsNoStore && retryable && code !== 'no_leader' && code !== 'ufs_corrupt';
}
