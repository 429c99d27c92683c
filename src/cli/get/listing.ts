/** The files below a path, each in the version that the cluster serves, and the peers that own them. */
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { FileChanges, RingPeer } from '../../http/contract/services.ts';
import type { RingloadClient } from '../../client/client.ts';
import { discard, linesOf } from '../../client/exchange.ts';
import { ON_SELECTED, type PlacedFile } from '../../client/peers.ts';
import { cachedFiles, PAGE_SIZE } from './cached-files.ts';

export type ListedFile = Pick<FileRecord, 'path' | 'version' | 'sizeBytes' | 'mtimeMs'> &
  Partial<FileRecord>;

/** The whole listing of the directory, or an error. A cached file comes with its record. */
export async function* allFiles(client: RingloadClient, root: string): AsyncGenerator<ListedFile> {
  const records = cachedFiles(client, root);
  let record = (await records.next()).value;
  let after: string | undefined;
  do {
    const page = await client.children({ path: root, after, limit: PAGE_SIZE, recursive: true });
    for (const file of page.files) {
      while (record && compareUtf8(record.path, file.path) < 0) {
        record = (await records.next()).value;
      }
      if (record?.path !== file.path) yield file;
      else if (record.version === file.version) yield record;
      // Its rule of freshness decides between the two versions.
      else yield await client.stat(file.path).catch(() => file);
    }
    after = page.next;
  } while (after !== undefined);
}

export function placed(file: ListedFile): PlacedFile {
  const segmentSizeBytes = file.segmented === true ? (file.segmentSizeBytes ?? 0) : 0;
  const replicaCount = file.on ? ON_SELECTED : (file.replicaCount ?? 0);
  return { ...file, segmentSizeBytes, replicaCount };
}

/** Empty if no peer tells the ring: the named peers then serve everything. */
export async function ringOf(client: RingloadClient, root: string): Promise<readonly RingPeer[]> {
  const reply = await client.openChanges(root).catch(() => undefined);
  if (!reply) return [];
  try {
    for await (const line of linesOf(reply.body))
      return (JSON.parse(line) as FileChanges).ring ?? [];
    return [];
  } catch {
    return [];
  } finally {
    discard(reply.body);
  }
}
