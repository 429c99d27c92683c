/**
 * Lists every resident segment from the sidecars, a window of records at a time. Regions are listed
 * in the order in which they were filled. A segment that is moved during the listing goes to a
 * later region, so it may be listed twice but is never missed. No region is pinned while the caller
 * handles a segment.
 *
 * A listing of some roots reads only the stretches of the sidecars that may have them (`sidecar-paths.ts`).
 */
import { NO_ENTRY, type EntryId } from '../index/segment-index.ts';
import type { Region } from '../regions/region.ts';
import type { ResidentSegment } from '../segment-cache.ts';
import { decodeBody, type SegmentRecord } from '../regions/sidecar-format.ts';
import type { CacheDirectory } from './regions/cache-directory.ts';
import { scanSidecar, type ScannedWindow } from './regions/sidecar-scan.ts';
import { scanBelow } from './regions/sidecar-paths.ts';
import type { CacheParts } from './cache-parts.ts';

/** @throws cache_io */
export async function* listSegments(
  cache: CacheParts,
  roots?: readonly string[],
): AsyncGenerator<ResidentSegment> {
  for await (const { id, indexRecord } of listEntries(cache, roots)) {
    const segment = describe(indexRecord);
    yield cache.table.isRetired(id) ? { ...segment, isRetired: true } : segment;
  }
}

/**
 * Lists the index entries with their records. A record is valid only until the next one is
 * requested.
 * @param roots segments that are not at or below one of them may be left out
 * @throws cache_io
 */
export async function* listEntries(
  cache: CacheParts,
  roots?: readonly string[],
): AsyncGenerator<ListedEntry> {
  await cache.reading.done;
  for (const directory of cache.directories) {
    let sequence = 0;
    for (;;) {
      const region = nextRegion(directory, sequence);
      if (!region || !directory.hasSegments) break;
      sequence = region.sequence;
      yield* listRegion(cache, directory, region, roots);
    }
  }
}

interface ListedEntry {
  readonly id: EntryId;
  readonly indexRecord: SegmentRecord;
}

function nextRegion(directory: CacheDirectory, afterSequence: number): Region | undefined {
  let next: Region | undefined;
  for (const region of directory.set.regions) {
    if (region.sequence <= afterSequence || !isFilled(region)) continue;
    if (!next || region.sequence < next.sequence) next = region;
  }
  return next;
}

function isFilled(region: Region): boolean {
  return region.indexTail > 0 && region.state !== 'free' && region.state !== 'draining';
}

/** The same for one region. @throws cache_io */
export async function* listRegion(
  cache: CacheParts,
  directory: CacheDirectory,
  region: Region,
  roots?: readonly string[],
): AsyncGenerator<ListedEntry> {
  const { sequence } = region;
  const seal = { salt: region.salt, crc32c: cache.crc32c };
  const scanFrom = (from?: number) =>
    scanSidecar(directory.files.sidecarSource(region), seal, from);
  const scan = roots ? scanBelow(region, roots, scanFrom) : scanFrom();
  for (;;) {
    const window = await nextWindow(directory, region, scan);
    if (!window || region.sequence !== sequence) return;
    for (const { indexRecord, indexOffset } of window.records) {
      if (indexRecord.kind !== 'segment') continue;
      const id = cache.table.findAt(indexRecord.hash, region.slot, indexOffset);
      if (id !== NO_ENTRY) yield { id, indexRecord };
    }
  }
}

async function nextWindow(
  directory: CacheDirectory,
  region: Region,
  scan: AsyncGenerator<ScannedWindow>,
): Promise<ScannedWindow | undefined> {
  if (!isFilled(region) || !directory.hasSegments) return undefined;
  directory.pin(region);
  try {
    const step = await directory.attempt(`list cache file ${region.id}`, () => scan.next());
    return step.done ? undefined : step.value;
  } catch (error) {
    if (directory.state === 'failed') return undefined;
    throw error;
  } finally {
    directory.unpin(region);
  }
}

function describe(indexRecord: SegmentRecord): ResidentSegment {
  const { lengthBytes, crc32c, loadedBy } = indexRecord;
  const { key } = decodeBody(indexRecord);
  return { key, lengthBytes, crc32c, ...(loadedBy === undefined ? {} : { loadedBy }) };
}
