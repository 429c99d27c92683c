/**
 * Caches the sidecar records of segments that were read a short while ago, so that opening a hot
 * segment does not read the disk. Its size in bytes is bounded; the least recently used record is
 * dropped first.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import type { SegmentBody } from './regions/sidecar-format.ts';

/** Estimated memory of the map entry and the objects of one record. */
const OVERHEAD_BYTES = 256;

export class RecordCache extends BoundedMap<string, SegmentBody> {
  constructor(maxBytes: number) {
    super(maxBytes, { weightOf });
  }
}

function weightOf(body: SegmentBody): number {
  const textBytes = 2 * (body.key.path.length + body.key.version.length);
  return OVERHEAD_BYTES + textBytes + body.blockCrc32c.byteLength;
}
