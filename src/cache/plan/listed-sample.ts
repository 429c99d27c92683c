/**
 * Tells how much of what a cache holds outside a part has the versions that the store lists. The listing is too long
 * to send, so the leader sends the segments of its highest steps, which are a fair sample (`base/model/part.ts`).
 * Up to {@link SAMPLE_MAX_COUNT} segments, the sample is the whole listing.
 */
import { hashSegmentKey, shortHash } from '../index/key-hash.ts';
import type { SegmentKey } from '../segment-cache.ts';

/** Has every listed segment from this step on. */
export interface ListedSample {
  readonly fromStep: number;
  readonly hashes: readonly number[];
}

const SAMPLE_MAX_COUNT = 4096;

const hashOf = (key: SegmentKey): number => shortHash(hashSegmentKey(key));

/** At the leader. */
export class Sampler {
  readonly #byStep = new Map<number, number[]>();
  #fromStep = 0;
  #count = 0;

  add(step: number, key: SegmentKey): void {
    if (step < this.#fromStep) return;
    const hashes = this.#byStep.getOrInsertComputed(step, () => []);
    hashes.push(hashOf(key));
    for (this.#count++; this.#count > SAMPLE_MAX_COUNT && this.#byStep.size > 1; this.#fromStep++) {
      this.#count -= this.#byStep.get(this.#fromStep)?.length ?? 0;
      this.#byStep.delete(this.#fromStep);
    }
  }

  sample(): ListedSample {
    return { fromStep: this.#fromStep, hashes: [...this.#byStep.values()].flat() };
  }
}

/** At a cache: adds up its segments by step, as far as they are listed. */
export class ListedBytes {
  readonly #fromStep: number;
  readonly #hashes: ReadonlySet<number>;
  readonly #steps = new Map<number, number>();
  #sampledBytes = 0;
  #listedBytes = 0;

  /** @param sample absent: all segments count */
  constructor(sample: ListedSample | undefined) {
    this.#fromStep = sample?.fromStep ?? Infinity;
    this.#hashes = new Set(sample?.hashes);
  }

  add(step: number, key: SegmentKey, bytes: number): void {
    if (step >= this.#fromStep) {
      this.#sampledBytes += bytes;
      if (!this.#hashes.has(hashOf(key))) return;
      this.#listedBytes += bytes;
    }
    this.#steps.set(step, (this.#steps.get(step) ?? 0) + bytes);
  }

  /** The steps below the sample count with the share that is listed within it. */
  steps(): [step: number, bytes: number][] {
    const share = this.#sampledBytes > 0 ? this.#listedBytes / this.#sampledBytes : 1;
    return [...this.#steps].map(([step, bytes]) => [
      step,
      step >= this.#fromStep ? bytes : Math.floor(bytes * share),
    ]);
  }
}
