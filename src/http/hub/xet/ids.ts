/**
 * The ids of xet, 64 hex digits each. The hub computes them from the content; here they follow from the
 * version of a file, because clients use them only as names, also in their own caches. The hub's ids
 * are accepted too: see `../hub-ids.ts`.
 */
import { createHash } from 'node:crypto';
import type { ByteRange } from '../../../base/http/byte-range.ts';
import { livePathOf } from '../../../base/model/snapshots/snapshot-path.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { versionOf, type HubFile } from '../../../stores/repository-index.ts';
import type { OpenRepository } from '../repository.ts';

/** The id of a file ends with its size, so a search hashes only the files of that size. */
const SIZE_DIGITS = 14;

/** @param path the same at all revisions: see {@link lastingPathOf} */
export function fileIdOf(
  path: string,
  { version, sizeBytes }: Pick<FileRecord, 'version' | 'sizeBytes'>,
): string {
  const size = sizeBytes.toString(16).padStart(SIZE_DIGITS, '0');
  return hexOf(path, version).slice(0, -SIZE_DIGITS) + size;
}

export function lastingPathOf({ hub, root }: OpenRepository, name: string): string {
  return `${hub?.plain ?? livePathOf(root)}/${name}`;
}

export function idIn(repository: OpenRepository, file: HubFile): string {
  const path = lastingPathOf(repository, file.path);
  return fileIdOf(path, { version: versionOf(file), sizeBytes: file.size });
}

export function fileWithId(repository: OpenRepository, id: string): HubFile | undefined {
  const size = Number.parseInt(id.slice(-SIZE_DIGITS), 16);
  return repository.files.find((file) => file.size === size && idIn(repository, file) === id);
}

export function xorbIdOf(fileId: string, { offset, length }: ByteRange): string {
  return hexOf(fileId, offset, length);
}

function hexOf(...parts: readonly (string | number)[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex');
}
