/** The cache as a serving thread sees it, over memory that it shares with the main thread. */
import { SharedRecords, type SharedRecordMemory } from '../../cache/index/shared-records.ts';
import { SharedSegments, type SharedSegmentCache } from '../../cache/index/shared-segments.ts';
import { nativeCrc32c } from '../../cache/io/native-crc32c.ts';
import { SourceFiles } from '../../serve/io/threads/sending/source-files.ts';
import { systemClock } from '../system.ts';

/** Plain, so that it can be sent to a thread. */
export interface SharedCache {
  readonly records: SharedRecordMemory;
  readonly segments: SharedSegmentCache;
}

export function openSharedCache(
  { records, segments }: SharedCache,
  openFileMaxCount: number,
): {
  readonly files: SourceFiles;
  readonly records: SharedRecords;
  readonly segments: SharedSegments;
} {
  const files = new SourceFiles(openFileMaxCount, () => systemClock.nowMs());
  return {
    files,
    records: new SharedRecords(records),
    segments: new SharedSegments({
      cache: segments,
      crc32c: nativeCrc32c,
      read: (path, target, position) => files.readNow(path, target, position),
    }),
  };
}

/** The thread of the data endpoint, as `startSegmentServer` takes it. */
export function dataThread(cache: SharedCache): { readonly file: URL; readonly data: SharedCache } {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  return { file: new URL(`./data-thread.${extension}`, import.meta.url), data: cache };
}
