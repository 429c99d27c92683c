/** The id of a file of an own model: its ETag, and its `oid` in a tree. Serving threads compute it too. */
import { hash } from 'node:crypto';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';

/**
 * Clients keep one copy for each id, and a store may give two files the same version. So the id includes the path.
 * That is the ordinary one, so that a file which stays the same has one id in all snapshots.
 */
export function ownFileIdOf({
  path,
  version,
  sizeBytes,
}: Pick<FileRecord, 'path' | 'version' | 'sizeBytes'>): string {
  return hash('sha1', JSON.stringify([livePathOf(path), version, sizeBytes]));
}
