/** The files below a path, each in the version that the cluster serves, and the peers that own them. */
import { toRingloadError } from '../../base/errors.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { FileRecord } from '../../cache/file-catalog.ts';
import type { FileChanges, RingPeer } from '../../http/contract/services.ts';
import type { RingloadClient } from '../../client/client.ts';
import { discard, linesOf } from '../../client/exchange.ts';
import { ON_SELECTED, type PlacedFile } from '../../client/peers.ts';
import type { Evidence, Gaps } from '../../stores/absence.ts';
import { pagesOf } from '../../stores/browse.ts';
import type { ListingGap } from '../../stores/under-store.ts';
import type { CheckedFile, FileState } from '../../upkeep/reports/cache-report.ts';
import { cachedFiles, PAGE_SIZE } from './cached-files.ts';

/** Of the files that silent members may have. A store may have many more that nobody has loaded. */
const MISSING_MAX_COUNT = 1_000;

export type ListedFile = Pick<FileRecord, 'path' | 'version' | 'sizeBytes' | 'mtimeMs'> &
  Partial<FileRecord>;

/** What a listing tells besides its files. */
export interface ListingNotes {
  readonly gaps: Gaps;
  /** Members that could not be asked, and may know further files. */
  readonly silent: Set<string>;
  /** Called with a file that belongs to the directory, or may, and is not listed. */
  readonly onMissing: (path: string, reason: string) => void;
}

/** The store's listing of the directory, or an error. A cached file comes with its record. */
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
  for await (const file of storeFiles(client, root, gaps)) {
    await passUnlisted(file.path);
    if (record?.path !== file.path) {
      yield file;
      continue;
    }
    // Its rule of freshness decides between two versions.
    yield record.version === file.version ? record : await client.stat(file.path).catch(() => file);
    record = (await records.next()).value;
  }
  await passUnlisted();
}

/** The cached files. If members are silent, the store's listing tells which files they may have. */
export async function* knownFiles(
  client: RingloadClient,
  root: string,
  { gaps, silent, onMissing }: ListingNotes,
): AsyncGenerator<ListedFile> {
  const listed = new Set<string>();
  for await (const record of cachedFiles(client, root, silent)) {
    listed.add(record.path);
    yield record;
  }
  if (silent.size === 0) return;
  let count = 0;
  let isListed = false;
  try {
    for await (const { path } of storeFiles(client, root, gaps)) {
      isListed = true;
      if (listed.has(path)) continue;
      onMissing(path, 'the store has it, and no reachable peer knows it');
      if (++count === MISSING_MAX_COUNT) return;
    }
    // An empty listing proves nothing, and the silent members may have files in a gap.
    if (isListed && count === 0 && gaps.isEmpty) silent.clear();
  } catch (thrown) {
    if (toRingloadError(thrown).code === 'cancelled') throw thrown;
  }
}

async function* storeFiles(
  client: RingloadClient,
  path: string,
  gaps: Gaps,
): AsyncGenerator<ListedFile> {
  const read = (after?: string) =>
    client.children({ path, after, limit: PAGE_SIZE, recursive: true });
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
