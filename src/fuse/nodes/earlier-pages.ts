/**
 * Peers up to 0.4.0 list a loaded file with the store's version, and do not say that it is loaded. So the mount
 * compares a page that names no loaded file with the records of the caches.
 */
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { ChildrenPage } from '../../http/contract/services.ts';

type ListedFile = ChildrenPage['files'][number];

const PAGE_COUNT = 1000;

/** @param stat what a read of the file gets; undefined if it does not exist */
export async function asRead(
  client: Pick<RingloadClient, 'listFiles'>,
  directory: string,
  files: readonly ListedFile[],
  stat: (path: string) => Promise<FileRecord | undefined>,
): Promise<readonly ListedFile[]> {
  if (files.some(({ loaded }) => loaded)) return files;
  const shown: ListedFile[] = [];
  let records = new Map<string, FileRecord>();
  let next: string | undefined = '';
  for (const file of files) {
    // Records come from every depth, so those of subdirectories between two files are skipped.
    while (next !== undefined && compareUtf8(next, file.path) < 0) {
      const before = Array.from(file.path).slice(0, -1).join('');
      const after: string = compareUtf8(next, before) > 0 ? next : before;
      const page = await client.listFiles({ root: `${directory}/`, after, limit: PAGE_COUNT });
      records = new Map(page.files.map((record) => [record.path, record]));
      ({ next } = page);
    }
    const record = records.get(file.path);
    const read =
      record?.loadedBy && (record.version === file.version ? record : await stat(file.path));
    shown.push(read ? { ...read, ...(read.loadedBy && { loaded: read }) } : file);
  }
  return shown;
}
