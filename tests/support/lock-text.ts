import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { FileRecord } from '../../src/cache/file-catalog.ts';
import { lockText } from '../../src/load/job/spec/lock-file.ts';

/** The lock file of files of one byte in the version `v`. @param suffixes what follows `path` in their paths */
export function lockOf(path: string, suffixes: readonly string[]): Promise<string> {
  const layout = { segmentSizeBytes: 1 << 20, segmented: true, replicaCount: 1 };
  const files = suffixes.map((suffix): FileRecord => ({
    path: path + suffix,
    sizeBytes: 1,
    version: 'v',
    mtimeMs: 0,
    ...layout,
  }));
  return text(lockText({ path, snapshot: '1-0', isPartial: false }, Readable.from([files])));
}
