/**
 * The directories of an account with a hierarchical namespace. There a directory is an entry with the
 * name that has no slash at its end, and only the Data Lake API renames one.
 *
 * An empty blob with `hdi_isfolder=true` marks a directory too. No directory is shown as a file.
 */
import { toRingloadError } from '../../base/errors.ts';
import type { HttpStore } from '../kit/http-store.ts';
import { encodeKey, type Headers } from '../kit/protocol.ts';
import { contentOf, withContent } from '../kit/writing/writes.ts';
import { type BlobProtocol, nameOf } from './protocol.ts';

export function isDirectory(headers: Headers): boolean {
  const isMarked = headers['x-ms-meta-hdi_isfolder']?.toLowerCase() === 'true';
  const isEmpty = headers['content-length'] === '0';
  return headers['x-ms-resource-type'] === 'directory' || (isEmpty && isMarked);
}

/**
 * "Path - Create" of the Data Lake API. It never replaces the target, so a request that arrives late does
 * no harm.
 * @returns false if Azure has not confirmed it: a network may reach only the endpoint for blobs
 */
export async function renameDirectory(
  store: HttpStore,
  protocol: BlobProtocol,
  [source, target]: readonly [string, string],
  signal: AbortSignal,
): Promise<boolean> {
  // A SAS has to come with the source too.
  const [, sas] = (await protocol.signer())(protocol.to(source, 'GET')).target.split('?');
  const headers = {
    'x-ms-rename-source': `/${encodeKey(nameOf(source))}${sas === undefined ? '' : `?${sas}`}`,
    'if-none-match': '*',
  };
  const put = { ...protocol.to(target, 'PUT', headers, '?mode=legacy'), origin: protocol.dataLake };
  try {
    const response = await store.upload(
      `rename ${source}`,
      withContent(put, contentOf('')),
      signal,
    );
    return !response.headers['x-ms-continuation'];
  } catch (thrown) {
    if (toRingloadError(thrown).code === 'cancelled') throw thrown;
    return false;
  }
}
