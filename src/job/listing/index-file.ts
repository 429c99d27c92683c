/**
 * Reads an index file: a list of paths, one per line (see `path-lines.ts`).
 *
 * Every leader and every pass reads the version that the job was submitted with. If the list could
 * change between them, files would be missed or counted twice.
 */
import { invalidArgument, RingloadError } from '../../base/errors.ts';
import { isWithinLimit } from '../../ufs/browse.ts';
import type { LinkLimit, RangeRequest, UnderStore } from '../../ufs/under-store.ts';
import { PathLines } from '../spec/path-lines.ts';
import { PathList } from '../spec/path-list.ts';
import { INDEX_MAX_BYTES, type IndexPin } from '../spec/spec.ts';

export interface IndexReading {
  readonly signal: AbortSignal;
  /** Called if the list has paths that are not loaded. */
  readonly onWarning?: (warning: string) => void;
}

/**
 * @throws ufs_*: ufs_changed when the file has another version now, ufs_bad_response when it ends
 * early; invalid_argument for a line that cannot be a path, and for a list without any.
 */
export async function readIndex(
  store: UnderStore,
  path: string,
  { version, sizeBytes }: IndexPin,
  { signal, onWarning }: IndexReading,
): Promise<PathList> {
  const list = new PathList();
  const lines = new PathLines(`index file ${path}`, (root) => {
    list.add(root);
  });
  const request: RangeRequest = { path, version, sizeBytes, offset: 0, length: sizeBytes };
  let receivedBytes = 0;
  if (sizeBytes > 0) {
    for await (const chunk of store.readRange(request, signal)) {
      receivedBytes += chunk.length;
      lines.take(chunk);
    }
  }
  // With half of the list the job would succeed, although the files in the other half are missing.
  if (receivedBytes !== sizeBytes) {
    const message = `index file ${path} ended after ${String(receivedBytes)} of ${String(sizeBytes)} bytes`;
    throw new RingloadError('ufs_bad_response', message);
  }
  lines.end();
  if (list.after().next().done === true) throw refused(path, 'contains no path');
  if (lines.warning !== undefined) onWarning?.(lines.warning);
  return list;
}

/**
 * Finds the version of the index file that a job is submitted with.
 * @throws ufs_*; invalid_argument when the file is empty or too large.
 */
export async function pinIndex(
  store: UnderStore,
  path: string,
  signal: AbortSignal,
  limit: LinkLimit = {},
): Promise<IndexPin> {
  const object = await store.stat(path, signal);
  if (!isWithinLimit(object, limit)) {
    throw new RingloadError('forbidden', `index file ${path} is a link to the paths of others`);
  }
  const { version, sizeBytes } = object;
  if (sizeBytes === 0) throw refused(path, 'is empty');
  if (sizeBytes > INDEX_MAX_BYTES) {
    throw refused(path, `has ${sizeBytes} bytes: at most ${INDEX_MAX_BYTES} are read`);
  }
  return { version, sizeBytes };
}

function refused(path: string, rule: string): RingloadError {
  return invalidArgument(`index file ${path} ${rule}`);
}
