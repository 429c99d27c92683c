/** Asks the peers whether a path is a file, a directory or neither. */
import { type ErrorCode, type RingloadError, toRingloadError } from '../../base/errors.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { FileStat } from '../../contract/values.ts';

export type NameClient = Pick<RingloadClient, 'lookUp' | 'children' | 'listFiles'>;
type Found = FileStat | 'directory' | undefined;

const STORE_SILENCE_MS = 2000;
const MISSING: readonly ErrorCode[] = ['ufs_not_found', 'not_found', 'invalid_argument'];

/**
 * While the store is silent, cached files below a name prove that it is a directory.
 * @throws what peers and connections report
 */
export function findName(
  client: NameClient,
  path: string,
  isWriter: boolean,
  maxAgeMs?: number,
): Promise<Found> {
  let timer: NodeJS.Timeout | undefined;
  return new Promise<Found>((resolve, reject) => {
    const askCaches = async (): Promise<void> => {
      if (await hasCachedBelow(client, path)) resolve('directory');
    };
    timer = setTimeout(() => void askCaches().catch(() => undefined), STORE_SILENCE_MS);
    find(client, path, isWriter, maxAgeMs).then(resolve, reject);
  }).finally(() => {
    clearTimeout(timer);
  });
}

/** A file comes first, so that its lookup needs no listing. */
async function find(
  client: NameClient,
  path: string,
  isWriter: boolean,
  maxAgeMs?: number,
): Promise<Found> {
  let failure: RingloadError | undefined;
  try {
    return await client.lookUp(path, isWriter ? 'writer' : 'reader', maxAgeMs);
  } catch (thrown) {
    // A token may not ask for a file above its paths, and the store may be away: both leave a directory.
    failure = toRingloadError(thrown);
    if (!('httpStatus' in failure.details)) throw failure;
  }
  if ((failure.details['isDirectory'] ?? (await isDirectory(client, path))) === true)
    return 'directory';
  if (MISSING.includes(failure.code)) return undefined;
  throw failure;
}

async function isDirectory(client: NameClient, path: string): Promise<boolean> {
  try {
    if (await hasEntries(client, path)) return true;
  } catch (thrown) {
    const error = toRingloadError(thrown);
    if (MISSING.includes(error.code)) return false;
    if (!error.code.startsWith('ufs_')) throw error;
    // Without the store, the way to loaded directories is still known.
    if (await hasCachedBelow(client, path)) return true;
    throw error;
  }
  // Without a marker, an empty directory shows only in its parent.
  // A dot is the last character before a slash.
  const parent = path.slice(0, path.lastIndexOf('/'));
  return client.children({ path: parent, after: `${path}.\u{10ffff}`, limit: 1 }).then(
    ({ directories }) => directories.includes(path),
    () => false,
  );
}

/** Whether a listing shows a directory at the path. */
export async function hasEntries(client: NameClient, path: string): Promise<boolean> {
  const { files, directories, hasMarker, next } = await client.children({ path, limit: 2 });
  return hasMarker === true || files.length + directories.length > 0 || next !== undefined;
}

/** A file of that very path does not count. */
export async function hasCachedBelow(
  client: Pick<NameClient, 'listFiles'>,
  path: string,
): Promise<boolean> {
  const { files } = await client.listFiles({ root: path, limit: 2 });
  return files.some((file) => file.path !== path);
}

/** Undefined: there is no such file. */
export async function statOf(
  client: Pick<RingloadClient, 'stat'>,
  path: string,
): Promise<FileStat | undefined> {
  try {
    return await client.stat(path);
  } catch (thrown) {
    if (MISSING.includes(toRingloadError(thrown).code)) return undefined;
    throw thrown;
  }
}
