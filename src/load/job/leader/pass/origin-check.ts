/**
 * Compares a file of several segments with the checksum that the under store has of the whole file.
 * Nothing is read a second time: the checksum of each segment, computed while the segment streamed
 * in, is shifted to its position in the file and added to the sum.
 *
 * Pure. Adding is XOR, so the order does not matter. Each segment must be added exactly once.
 */
import { carrySum, type CombinableSum } from '../../../../base/checksums/crc-combine.ts';
import type { ObjectChecksum } from '../../../../stores/object-sums.ts';

export class OriginCheck {
  readonly #expected: bigint;
  readonly #sizeBytes: number;
  readonly algorithm: CombinableSum;
  #sum = 0n;
  #bytes = 0;

  constructor(expected: ObjectChecksum, sizeBytes: number) {
    this.algorithm = expected.algorithm;
    this.#expected = BigInt(`0x${expected.value}`);
    this.#sizeBytes = sizeBytes;
  }

  /** @param sum checksum of the segment, in hex digits. */
  add(offset: number, lengthBytes: number, sum: string): void {
    const bytesAfter = this.#sizeBytes - offset - lengthBytes;
    this.#sum ^= carrySum(this.algorithm, BigInt(`0x${sum}`), bytesAfter);
    this.#bytes += lengthBytes;
  }

  /** `unknown` while a segment's checksum is missing. That of a resident segment may never come. */
  verdict(): 'match' | 'mismatch' | 'unknown' {
    if (this.#bytes !== this.#sizeBytes) return 'unknown';
    return this.#sum === this.#expected ? 'match' : 'mismatch';
  }

  /** Starts again with an empty sum, because all segments will be fetched again. */
  reset(): void {
    this.#sum = 0n;
    this.#bytes = 0;
  }
}
