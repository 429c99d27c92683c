/**
 * The names of a listing, in four to eight bytes each. One hash of a name chooses its bucket, which keeps another one.
 * Among ten million names, about one stranger in two million is taken for one of them.
 */
import { hashOfText } from '../../../base/collections/change-marks.ts';

const BUCKET_BITS = 12;

interface Bucket {
  hashes: Uint32Array;
  count: number;
}

const bucketOf = (path: string): number => hashOfText(path, path.length) >>> (32 - BUCKET_BITS);

export class NameSet {
  readonly #buckets = new Map<number, Bucket>();

  add(path: string): void {
    const bucket = this.#buckets.getOrInsertComputed(bucketOf(path), () => ({
      hashes: new Uint32Array(4),
      count: 0,
    }));
    if (bucket.count === bucket.hashes.length) {
      const larger = new Uint32Array(2 * bucket.count);
      larger.set(bucket.hashes);
      bucket.hashes = larger;
    }
    bucket.hashes[bucket.count++] = hashOfText(path);
  }

  has(path: string): boolean {
    const bucket = this.#buckets.get(bucketOf(path));
    return bucket?.hashes.subarray(0, bucket.count).includes(hashOfText(path)) ?? false;
  }
}
