/** A part of one segment of a file. Ranges are put together from slices. */
import type { FileRecord } from '../../../cache/file-catalog.ts';
import { segmentKeyOf, segmentLengthOf, type SegmentKey } from '../../../cache/segment-cache.ts';

export interface SegmentSlice {
  readonly record: FileRecord;
  readonly index: number;
  /** Relative to the segment. */
  readonly offset: number;
  readonly length: number;
}

export function keyOf({ record, index }: Pick<SegmentSlice, 'record' | 'index'>): SegmentKey {
  return segmentKeyOf(record, index);
}

/** What a load of the whole segment is asked with. */
export function fillOf({ record, index }: Pick<SegmentSlice, 'record' | 'index'>) {
  const lengthBytes = segmentLengthOf(record, index);
  return { key: segmentKeyOf(record, index), lengthBytes, fileSizeBytes: record.sizeBytes };
}

export function* slicesOf(
  record: FileRecord,
  offset: number,
  length: number,
): Generator<SegmentSlice> {
  const end = offset + length;
  for (let at = offset; at < end;) {
    const index = Math.floor(at / record.segmentSizeBytes);
    const start = index * record.segmentSizeBytes;
    const until = Math.min(end, start + record.segmentSizeBytes);
    yield { record, index, offset: at - start, length: until - at };
    at = until;
  }
}
