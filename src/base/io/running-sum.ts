/** Checksums and hashes of bytes that pass by, of the kinds that stores and S3 clients use. */
import { createHash, type Hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { crc32c } from '@node-rs/crc32';
import { formatSum, type SumAlgorithm } from '../checksums/crc-combine.ts';
import { Crc64Nvme } from '../checksums/io/crc64nvme.ts';

export class ExtraSum {
  readonly algorithm: SumAlgorithm;
  readonly #hash: Hash | undefined;
  readonly #crc64 = new Crc64Nvme();
  #crc = 0;

  /** @param sizeBytes of all bytes; the id of a git blob begins with it */
  constructor(algorithm: SumAlgorithm, sizeBytes = 0) {
    this.algorithm = algorithm;
    if (algorithm === 'git-sha1') this.#hash = createHash('sha1').update(`blob ${sizeBytes}\0`);
    else if (!algorithm.startsWith('crc')) this.#hash = createHash(algorithm);
  }

  update(bytes: Uint8Array): void {
    if (this.#hash) this.#hash.update(bytes);
    else if (this.algorithm === 'crc64nvme') this.#crc64.update(bytes);
    else if (this.algorithm === 'crc32') this.#crc = crc32(bytes, this.#crc);
    else this.#crc = crc32c(bytes, this.#crc);
  }

  /** Lower-case hex digits. Call it once, after the last byte. */
  result(): string {
    if (this.#hash) return this.#hash.digest('hex');
    if (this.algorithm === 'crc64nvme') return formatSum(this.algorithm, this.#crc64.value());
    return formatSum('crc32', BigInt(this.#crc >>> 0));
  }
}

export async function sumOf(
  algorithm: SumAlgorithm,
  chunks: AsyncIterable<Uint8Array>,
): Promise<string> {
  const sum = new ExtraSum(algorithm);
  for await (const chunk of chunks) sum.update(chunk);
  return sum.result();
}
