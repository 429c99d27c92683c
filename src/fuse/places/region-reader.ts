/**
 * Reads extents from a peer's regions into the daemon's memory, and checks them there. The thread pool does
 * the reads, and extents that lie side by side are one read. No region is mapped, so a disk error is no
 * signal, and the bytes that were checked are the bytes that leave.
 */
import { readv } from 'node:fs';
import { nativeCrc32c } from '../../cache/io/checksums/native-crc32c.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../cache/segment-cache.ts';
import { crc32cOf } from '../../cache/io/checksums/folding-memory.ts';
import type { Extent } from '../../base/net/places.ts';

export interface RegionRead {
  readonly fd: number;
  readonly extent: Extent;
  /** For the wanted bytes. */
  readonly target: Buffer;
  /** Set when they are there, and match their checksums. */
  isSound?: boolean;
}

interface Span {
  readonly fd: number;
  readonly position: number;
  end: number;
  readonly buffers: Buffer[];
  /** Each with the buffers that have its blocks. */
  readonly reads: (readonly [RegionRead, readonly Buffer[]])[];
}

/** What lies between two extents is read into it, and never looked at. */
const GAP = Buffer.allocUnsafeSlow(4096);
const SPAN_MAX_BYTES = 1024 * 1024;

export class RegionReader {
  readonly #maxCount: number;
  readonly #stuckMs: number;
  /** When each read under way began, the oldest first. */
  readonly #running = new Map<Span, number>();
  readonly #waiting: ((mayRead: boolean) => void)[] = [];

  /** @param maxCount reads at a time. The rest of the pool responds to the kernel, whatever a disk does. */
  constructor(maxCount: number, stuckMs: number) {
    this.#maxCount = maxCount;
    this.#stuckMs = stuckMs;
  }

  /** A disk does not respond. The reads that have not begun are given up. */
  isStuck(): boolean {
    const [sinceMs = Infinity] = this.#running.values();
    if (performance.now() - sinceMs < this.#stuckMs) return false;
    for (const go of this.#waiting.splice(0)) go(false);
    return true;
  }

  /** Never rejects. */
  async read(reads: readonly RegionRead[]): Promise<void> {
    await Promise.all(spansOf(reads).map((span) => this.#inTurn(span)));
  }

  #inTurn(span: Span): Promise<void> {
    return new Promise((resolve) => {
      const begin = (mayRead: boolean): void => {
        if (!mayRead) {
          resolve();
          return;
        }
        this.#running.set(span, performance.now());
        readv(span.fd, span.buffers, span.position, (error, count) => {
          this.#running.delete(span);
          this.#waiting.shift()?.(true);
          if (!error && count === span.end - span.position) {
            for (const [read, pieces] of span.reads) read.isSound = matches(pieces, read.extent);
          }
          resolve();
        });
      };
      if (this.#running.size < this.#maxCount) begin(true);
      else this.#waiting.push(begin);
    });
  }
}

function spansOf(reads: readonly RegionRead[]): Span[] {
  const spans: Span[] = [];
  const sorted = reads.toSorted((a, b) => a.fd - b.fd || a.extent.position - b.extent.position);
  for (const read of sorted) {
    const { fd, extent, target } = read;
    const { position, lengthBytes, skipBytes, wantedBytes } = extent;
    let span = spans.at(-1);
    const gapBytes = span?.fd === fd ? position - span.end : -1;
    const isNext = gapBytes >= 0 && gapBytes <= GAP.length;
    if (!span || !isNext || position + lengthBytes - span.position > SPAN_MAX_BYTES) {
      spans.push((span = { fd, position, end: position, buffers: [], reads: [] }));
    } else if (gapBytes > 0) span.buffers.push(GAP.subarray(0, gapBytes));
    const restBytes = lengthBytes - skipBytes - wantedBytes;
    const pieces = [target];
    if (skipBytes > 0) pieces.unshift(Buffer.allocUnsafe(skipBytes));
    if (restBytes > 0) pieces.push(Buffer.allocUnsafe(restBytes));
    span.buffers.push(...pieces);
    span.reads.push([read, pieces]);
    span.end = position + lengthBytes;
  }
  return spans;
}

/** A block may lie in several pieces. */
function matches(pieces: readonly Buffer[], { checksums, lengthBytes }: Extent): boolean {
  let doneBytes = 0;
  let checksum = 0;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      const index = Math.floor(doneBytes / CHECKSUM_BLOCK_BYTES);
      const begun = doneBytes % CHECKSUM_BLOCK_BYTES;
      const part = piece.subarray(at, at + CHECKSUM_BLOCK_BYTES - begun);
      checksum = begun === 0 ? crc32cOf(part) : nativeCrc32c(part, checksum);
      at += part.length;
      doneBytes += part.length;
      const isWhole = doneBytes % CHECKSUM_BLOCK_BYTES === 0 || doneBytes === lengthBytes;
      if (isWhole && checksum !== checksums[index]) return false;
    }
  }
  return doneBytes === lengthBytes;
}
