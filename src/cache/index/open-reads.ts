/**
 * Counts the responses of all threads that have yet to open further segments of a version, so that a
 * replaced version is dropped only after them. An open segment protects itself.
 *
 * Versions share counters by their hash: one may look read that is not, and is then dropped later.
 */
import { hashOfText } from '../../base/collections/change-marks.ts';
import type { ByteRange } from '../../base/http/byte-range.ts';
import type { SegmentKey } from '../segment-cache.ts';

const COUNTER_COUNT = 2 ** 14;

export type VersionName = Pick<SegmentKey, 'path' | 'version'>;

export class OpenReads {
  readonly memory: SharedArrayBuffer;
  readonly #counts: Int32Array;

  constructor(memory = new SharedArrayBuffer(4 * COUNTER_COUNT)) {
    this.memory = memory;
    this.#counts = new Int32Array(memory);
  }

  /** @returns what ends the read; undefined if the range lies in one segment */
  begin(file: Omit<SegmentKey, 'index'>, { offset, length }: ByteRange): (() => void) | undefined {
    if ((offset % file.segmentSizeBytes) + length <= file.segmentSizeBytes) return undefined;
    const at = counterOf(file);
    Atomics.add(this.#counts, at, 1);
    let isOpen = true;
    return () => {
      if (isOpen && Atomics.sub(this.#counts, at, 1) <= 0) Atomics.add(this.#counts, at, 1);
      isOpen = false;
    };
  }

  has(name: VersionName): boolean {
    return Atomics.load(this.#counts, counterOf(name)) > 0;
  }

  /** A thread has died, and nobody knows which reads were its own. */
  forgetAll(): void {
    this.#counts.fill(0);
  }
}

function counterOf({ path, version }: VersionName): number {
  return (hashOfText(path) + hashOfText(version)) % COUNTER_COUNT;
}
