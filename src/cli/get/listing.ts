/** The files below a path, each in the version that the cluster serves, and the peers that own them. */
import { RingloadError, toRingloadError } from '../../base/errors.ts';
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
import type { UnfinishedLoad } from '../../load/job/report/path-load.ts';
import { isAtOrBelow } from '../../stores/path.ts';

/** Of the files that silent members may have. A store may have many more that nobody has loaded. */
const MISSING_MAX_COUNT = 1_000;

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
  for await (const file of storeFiles(client, root, gaps, onMissing, true)) {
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
 * As {@link shownFiles}. If members are silent, or a load around the directory has not succeeded, the store's
 * listing tells which files are missing.
 */
export async function* knownFiles(
  client: RingloadClient,
  root: string,
  { gaps, silent, onMissing }: ListingNotes,
): AsyncGenerator<ListedFile> {
  const listed = new Set<string>();
  for await (const record of shownFiles(client, root, silent)) {
    listed.add(record.path);
    yield record;
  }
  const load = await unfinishedLoadOf(client, root);
  if (silent.size === 0 && !load) return;
  const why = load ? `its load is ${load.state}` : 'no reachable peer knows it';
  const onUnlisted = (path: string, reason: string): void => {
    if (!load) throw new RingloadError('ufs_unavailable', reason);
    onMissing(path, `${why}, and ${reason}`);
  };
  let count = 0;
  let isListed = false;
  try {
    for await (const { path } of storeFiles(client, root, gaps, onUnlisted)) {
      isListed = true;
      if (listed.has(path)) continue;
      if (load && silent.size === 0 && !isAtOrBelow(load.path, path)) continue;
      onMissing(path, `the store has it, and ${why}`);
      if (++count === MISSING_MAX_COUNT) return;
    }
    // An empty listing proves nothing, and the silent members may have files in a gap.
    if (isListed && count === 0 && gaps.isEmpty) silent.clear();
  } catch (thrown) {
    const { code, message } = toRingloadError(thrown);
    if (code === 'cancelled') throw thrown;
    if (load) onMissing(root, `${why}, and the store cannot be listed: ${message}`);
  }
}

/** Undefined also if it cannot be seen. */
async function unfinishedLoadOf(
  client: RingloadClient,
  path: string,
): Promise<UnfinishedLoad | undefined> {
  try {
    return await client.unfinishedLoadAt(path);
  } catch (thrown) {
    if (toRingloadError(thrown).code === 'cancelled') throw thrown;
    return undefined;
  }
}

/**
 * @param onUnlisted is called if only the caches give a page; all of the directory is a gap then
 * @param isAsRead false: only the store's own names are wanted
 */
async function* storeFiles(
  client: RingloadClient,
  path: string,
  gaps: Gaps,
  onUnlisted: ListingNotes['onMissing'],
  isAsRead = false,
): AsyncGenerator<ListedFile> {
  let failure: RingloadError | undefined;
  const read = async (after?: string): Promise<ChildrenPage> => {
    const request = { path, after, limit: PAGE_SIZE, recursive: true } as const;
    try {
      const shown =
        isAsRead && !failure ? await client.children(request).catch(() => undefined) : undefined;
      if (shown && !shown.isCached) return shown;
      // This waits for a slow store, and its response ends the outage at the peer.
      const stored = failure ? undefined : await client.children({ ...request, check: true });
      if (stored && !isAsRead) return stored;
    } catch (thrown) {
      failure = toRingloadError(thrown);
      if (failure.code === 'cancelled') throw thrown;
    }
    const page = await client.children(request);
    if (!page.isCached) return page;
    onUnlisted(
      path,
      `the store cannot be listed, and may have changed since the last load: ${failure?.message ?? 'it responds only at times'}`,
    );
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
