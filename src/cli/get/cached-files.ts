/** The records of the cached files below a path, page by page. */
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { RingloadClient } from '../../client/client.ts';

export const PAGE_SIZE = 1_000;

/** @param silent receives the members that could not be asked. */
export async function* cachedFiles(
  client: RingloadClient,
  root: string,
  silent: Set<string> = new Set(),
): AsyncGenerator<FileRecord, undefined> {
  let after: string | undefined;
  do {
    const page = await client.listFiles({ root, after, limit: PAGE_SIZE });
    for (const peer of page.unanswered ?? []) silent.add(peer);
    yield* page.files;
    // Why: if the cursor does not advance, the same page would be listed forever.
    if (page.next === after) return;
    after = page.next;
  } while (after !== undefined);
}
