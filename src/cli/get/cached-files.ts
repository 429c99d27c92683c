/** The records of the cached files below a path, page by page. */
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { RingloadClient } from '../../client/client.ts';
import { LivePaths } from '../../stores/live-paths.ts';

export const PAGE_SIZE = 1_000;

/**
 * @param silent receives the members that could not be asked, unless the others know all files
 * @param onLive is called before the first file, if a live store is around the root
 */
export async function* cachedFiles(
  client: RingloadClient,
  root: string,
  silent?: Set<string>,
  onLive?: (live: LivePaths) => void,
): AsyncGenerator<FileRecord, undefined> {
  let after: string | undefined;
  do {
    const request = { root, after, limit: PAGE_SIZE };
    let page = await client.listFiles(request);
    if (page.unanswered && silent?.size === 0) {
      page = await client.listFiles({ ...request, check: true });
    }
    if (page.isComplete !== true) for (const peer of page.unanswered ?? []) silent?.add(peer);
    if (page.liveStores) onLive?.(new LivePaths(page.liveStores));
    yield* page.files;
    // Why: if the cursor does not advance, the same page would be listed forever.
    if (page.next === after) return;
    after = page.next;
  } while (after !== undefined);
}
