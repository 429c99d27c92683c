/** The files that `ls` takes: the cached ones, and in a live store those of the store. */
import { toRingloadError } from '../../base/errors.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { RingloadClient } from '../../client/client.ts';
import { LivePaths } from '../../stores/live-paths.ts';
import { pagesOf } from '../../stores/browse.ts';
import { cachedFiles, PAGE_SIZE } from './cached-files.ts';

export type ListedFile = Pick<FileRecord, 'path' | 'version' | 'sizeBytes' | 'mtimeMs'> &
  Partial<FileRecord>;

/** In the order of their paths. A cached version comes with its record. @param silent as `cachedFiles` takes it */
export async function* shownFiles(
  client: RingloadClient,
  root: string,
  silent?: Set<string>,
): AsyncGenerator<ListedFile, undefined> {
  let live = new LivePaths([]);
  const records = cachedFiles(client, root, silent, (stores) => (live = stores));
  let record = (await records.next()).value;
  async function* cachedBefore(path?: string): AsyncGenerator<FileRecord> {
    while (record && (path === undefined || compareUtf8(record.path, path) < 0)) {
      if (!live.has(record.path)) yield record;
      record = (await records.next()).value;
    }
  }
  for await (const file of liveFiles(client, root, live)) {
    yield* cachedBefore(file.path);
    yield record?.path === file.path && record.version === file.version ? record : file;
  }
  yield* cachedBefore();
  // The store has given all names, so no member's are missed.
  if (live.among(`${root}/`) === 'all' && live.has(root)) silent?.clear();
}

async function* liveFiles(
  client: RingloadClient,
  root: string,
  live: LivePaths,
): AsyncGenerator<ListedFile> {
  const own = live.has(root) && !live.borders.includes(root);
  const file = own ? await client.stat(root).catch(unlessMissing) : undefined;
  if (file)
    yield { path: root, version: file.version, sizeBytes: file.sizeBytes, mtimeMs: file.mtimeMs };
  for (const path of live.directoriesAt(root)) {
    const read = (after?: string) =>
      client.children({ path, after, limit: PAGE_SIZE, recursive: true });
    const first = await read().catch(unlessMissing);
    if (!first) continue;
    const pages = pagesOf(async (after?: string) => (after === undefined ? first : read(after)));
    for await (const { files } of pages) yield* files.filter((it) => live.has(it.path));
  }
}

function unlessMissing(thrown: unknown): undefined {
  if (toRingloadError(thrown).code !== 'ufs_not_found') throw thrown;
  return undefined;
}
