import { RingloadError } from '../../base/errors.ts';
import type { RingloadClient } from '../../client/client.ts';

/** @throws ufs_not_found only if the path is known to have no files, in the cache and in the store */
export async function requireFilesAt(client: RingloadClient, path: string): Promise<void> {
  if (await isEmpty(client, path).catch(() => false))
    throw new RingloadError('ufs_not_found', `${path} has no files`);
}

async function isEmpty(client: RingloadClient, path: string): Promise<boolean> {
  if ((await client.listFiles({ root: path, limit: 1 })).files.length > 0) return false;
  const { files, directories } = await client.children({ path, limit: 2 });
  if (files.length + directories.length > 0) return false;
  return !(await client.stat(path).catch(() => undefined));
}
