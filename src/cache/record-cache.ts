/**
 * Caches the sidecar records of segments that were read a short while ago, so that opening a hot
 * segment does not read the disk. Its size in bytes is bounded; the least recently used record is
 * dropped first.
 */
import type { SegmentBody } from './regions/sidecar-format.ts';

/** Estimated memory of the map entry and the objects of one record. */
const OVERHEAD_BYTES = 256;
/** Records go many at a time: to find its first key, a `Map` steps over all that were deleted. */
const KEPT_SHARE = 15 / 16;

export class RecordCache {
  readonly #maxBytes: number;
  readonly #bodies = new Map<string, SegmentBody>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get(name: string): SegmentBody | undefined {
    const body = this.#bodies.get(name);
    if (!body) return undefined;
    this.#bodies.delete(name);
    this.#bodies.set(name, body);
    return body;
  }

  set(name: string, body: SegmentBody): void {
    this.delete(name);
    this.#bodies.set(name, body);
    this.#bytes += weightOf(body);
    if (this.#bytes <= this.#maxBytes) return;
    for (const oldest of this.#bodies.keys()) {
      if (this.#bytes <= KEPT_SHARE * this.#maxBytes) return;
      this.delete(oldest);
    }
  }

  delete(name: string): void {
    const body = this.#bodies.get(name);
    if (!body) return;
    this.#bodies.delete(name);
    this.#bytes -= weightOf(body);
  }
}

function weightOf(body: SegmentBody): number {
  const textBytes = 2 * (body.key.path.length + body.key.version.length);
  return OVERHEAD_BYTES + textBytes + body.blockCrc32c.byteLength;
}
