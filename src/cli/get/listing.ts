/** The files below a path, each in the version that the cluster serves, and the peers that own them. */
import { type RingloadError, toRingloadError } from '../../base/errors.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { ChildrenPage, FileChanges } from '../../contract/values.ts';
import type { RingloadClient } from '../../client/client.ts';
import { discard, linesOf } from '../../client/exchange.ts';
import { ON_SELECTED, type PlacedFile } from '../../client/peer-choice.ts';
import type { Evidence, Gaps } from '../../stores/absence.ts';
import { pagesOf } from '../../stores/browse.ts';
import type { ListingGap } from '../../stores/under-store.ts';
import type { CheckedFile, FileState } from '../../retention/cache-report.ts';
import { cachedFiles, PAGE_SIZE } from './cached-files.ts';
import { type ListedFile, shownFiles } from './shown-files.ts';

const UNLISTED = 'the store cannot be listed, and may have changed since the last load';

/** What a listing tells besides its files. */
export interface ListingNotes {
  readonly gaps: Gaps;
  /** Members that could not be asked, and may know further files. */
  readonly silent: Set<string>;
  /** Called with a file that belongs to the directory, or may, and is not listed. */
  readonly onMissing: (path: string, reason: string) => void;
}

/**
 * The directory as readers get it, or an error. Without the store, the names of the last load are
 * given, and the directory itself counts as missing. A cached file comes with its record.
 */
export async function* allFiles(
  client: RingloadClient,
  root: string,
  { gaps, onMissing }: ListingNotes,
): AsyncGenerator<ListedFile> {
  const records = cachedFiles(client, root);
  let record = (await records.next()).value;
  const passUnlisted = async (until?: string): Promise<void> => {
    while (record && (until === undefined || compareUtf8(record.path, until) < 0)) {
      const gap = gaps.around(record.path);
      if (gap && !gap.needsLookup) onMissing(record.path, doubtOf(gap));
      record = (await records.next()).value;
    }
  };
  for await (const file of storeFiles(client, root, gaps, onMissing)) {
    await passUnlisted(file.path);
    if (record?.path !== file.path) {
      yield file;
      continue;
    }
    yield record.version === file.version ? record : file;
    record = (await records.next()).value;
  }
  await passUnlisted();
}

/**
 * What a listing shows, also one from the caches, and the cached files that it cannot show. If there is no listing,
 * the cached files are given. Unless the store has given the listing, the directory itself counts as missing.
 */
export async function* listedFiles(
  client: RingloadClient,
  root: string,
  { gaps, silent, onMissing }: ListingNotes,
): AsyncGenerator<ListedFile> {
  const records = cachedFiles(client, root);
  let record = (await records.next()).value;
  async function* unlisted(until?: string): AsyncGenerator<ListedFile> {
    while (record && (until === undefined || compareUtf8(record.path, until) < 0)) {
      if (record.path === root || gaps.around(record.path)) yield record;
      record = (await records.next()).value;
    }
  }
  const read = (after?: string) =>
    client.children({ path: root, after, limit: PAGE_SIZE, recursive: true });
  let last = '';
  try {
    for await (const page of pagesOf(read)) {
      gaps.add(page.gaps);
      if (page.isCached) onMissing(root, UNLISTED);
      for (const file of page.files) {
        yield* unlisted(file.path);
        const isKnown = record?.path === file.path;
        yield isKnown && record?.version === file.version ? record : file;
        if (isKnown) record = (await records.next()).value;
        last = file.path;
      }
    }
    yield* unlisted();
  } catch (thrown) {
    const { code, message } = toRingloadError(thrown);
    if (code === 'cancelled') throw thrown;
    // A web server may have no index.
    if (code !== 'ufs_not_found') onMissing(root, `it cannot be listed: ${message}`);
    for await (const file of shownFiles(client, root, silent))
      if (compareUtf8(file.path, last) > 0) yield file;
  }
}

/** @param onUnlisted is called if only the caches give a page; all of the directory is a gap then */
async function* storeFiles(
  client: RingloadClient,
  path: string,
  gaps: Gaps,
  onUnlisted: ListingNotes['onMissing'],
): AsyncGenerator<ListedFile> {
  let failure: RingloadError | undefined;
  const read = async (after?: string): Promise<ChildrenPage> => {
    const request = { path, after, limit: PAGE_SIZE, recursive: true } as const;
    try {
      const shown = failure ? undefined : await client.children(request).catch(() => undefined);
      if (shown && !shown.isCached) return shown;
      // This waits for a slow store, and its response ends the outage at the peer.
      if (!failure) await client.children({ ...request, check: true });
    } catch (thrown) {
      failure = toRingloadError(thrown);
      if (failure.code === 'cancelled') throw thrown;
    }
    const page = await client.children(request);
    if (!page.isCached) return page;
    onUnlisted(path, `${UNLISTED}: ${failure?.message ?? 'it responds only at times'}`);
    return { ...page, gaps: [{ path, reason: 'the store cannot be listed' }] };
  };
  for await (const page of pagesOf(read)) {
    gaps.add(page.gaps);
    yield* page.files;
  }
}

/** Whether the store has deleted a file that its listing lacks. */
export async function isDeleted(
  client: RingloadClient,
  path: string,
  { gaps, onMissing }: ListingNotes,
): Promise<boolean> {
  const gap = gaps.around(path);
  if (!gap) return true;
  const evidence = gap.needsLookup ? await evidenceOf(client, path) : 'unproved';
  if (evidence === 'unproved') onMissing(path, doubtOf(gap));
  return evidence === 'absent';
}

/** A check asks the store also for a file that is loaded, which `stat` does not. */
async function evidenceOf(client: RingloadClient, path: string): Promise<Evidence> {
  let state: FileState | undefined;
  const onFile = async (file: CheckedFile): Promise<void> => {
    if (file.path === path) state = file.state;
  };
  try {
    const { storeError } = await client.checkPath(path, { asksStore: true, onFile });
    if (storeError !== undefined || state === 'unchecked') return 'unproved';
    return state === undefined || state === 'gone' ? 'absent' : 'present';
  } catch (thrown) {
    // The store cannot have such a name.
    if (toRingloadError(thrown).code === 'invalid_argument') return 'absent';
    throw thrown;
  }
}

function doubtOf({ path, reason }: ListingGap): string {
  return `it is not listed, and may still exist: ${path} proves no deletion, because ${reason}`;
}

export function placed(file: ListedFile): PlacedFile {
  const segmentSizeBytes = file.segmented === true ? (file.segmentSizeBytes ?? 0) : 0;
  const replicaCount = file.on ? ON_SELECTED : (file.replicaCount ?? 0);
  return { ...file, segmentSizeBytes, replicaCount };
}

/** Empty if no peer tells the ring: the named peers then serve everything. */
export async function ringOf(
  client: RingloadClient,
  root: string,
): Promise<Pick<FileChanges, 'patienceMs' | 'ring' | 'guest'>> {
  const reply = await client.openChanges(root).catch(() => undefined);
  if (!reply) return {};
  try {
    for await (const line of linesOf(reply.body)) return JSON.parse(line) as FileChanges;
    return {};
  } catch {
    return {};
  } finally {
    discard(reply.body);
  }
}
