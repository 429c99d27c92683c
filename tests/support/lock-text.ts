import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { FileRecord } from '../../src/cache/file-catalog.ts';
import { lockText } from '../../src/load/job/snapshots/lock-file.ts';

type Entry = Pick<FileRecord, 'sizeBytes' | 'version'>;

/** @param suffixes what follows `path` in the paths of its files @param entryOf default: one byte in the version `v` */
export function lockOf(
  path: string,
  suffixes: readonly string[],
  entryOf = (_path: string): Entry => ({ sizeBytes: 1, version: 'v' }),
  segmentSizeBytes = 1 << 20,
): Promise<string> {
  const layout = { segmentSizeBytes, segmented: true, replicaCount: 1 };
  const files = suffixes.map((suffix): FileRecord => ({
    path: path + suffix,
    ...entryOf(path + suffix),
    mtimeMs: 0,
    ...layout,
  }));
  return text(lockText({ path, snapshot: '1-0', isPartial: false }, Readable.from([files])));
}
