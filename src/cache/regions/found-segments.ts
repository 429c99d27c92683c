/**
 * The segments that the records of one sidecar describe, on their way into the index. A region of tiny
 * files has millions, so they are packed into words.
 */
import type { JobId } from '../../base/ids.ts';
import type { NewSegment } from '../index/segment-table.ts';

/** Words of a segment. The first four are its hash. */
const [DIGEST_LOW, DIGEST_HIGH, OFFSET, LENGTH, CRC, RECORD, TIME, JOBS, WORDS] = [
  4, 5, 6, 7, 8, 9, 10, 11, 12,
];
/** In place of the number of its jobs. */
const DROPPED = 2 ** 32 - 1;

interface Jobs extends Pick<NewSegment, 'loadedBy' | 'isLoaded'> {
  /** Besides that of the job that loaded the segment. */
  readonly leases: readonly JobId[];
}

export class FoundSegments {
  size = 0;
  readonly #slot: number;
  #words = new Uint32Array(32 * WORDS);
  #end = 0;
  readonly #jobs: Jobs[] = [];
  readonly #numbers = new Map<string, number>();

  constructor(slot: number) {
    this.#slot = slot;
  }

  /** Segments are added in the order of their records. */
  add(segment: NewSegment): void {
    const { loadedBy, isLoaded, digest } = segment;
    const at = this.#end;
    if (at === this.#words.length) {
      const full = this.#words;
      (this.#words = new Uint32Array(2 * at)).set(full);
    }
    const words = this.#words;
    words.set(segment.hash, at);
    words[at + DIGEST_LOW] = Number(digest & 0xffff_ffffn);
    words[at + DIGEST_HIGH] = Number(digest >> 32n);
    words[at + OFFSET] = segment.offset;
    words[at + LENGTH] = segment.lengthBytes;
    words[at + CRC] = segment.crc32c;
    words[at + RECORD] = segment.indexOffset;
    words[at + TIME] = segment.timeS ?? 0;
    words[at + JOBS] = this.#numberOf(loadedBy ?? `\0${isLoaded}`, {
      loadedBy,
      isLoaded,
      leases: [],
    });
    this.#end += WORDS;
    this.size++;
  }

  drop(indexOffset: number): void {
    this.#changeJobs(indexOffset, () => {
      this.size--;
      return DROPPED;
    });
  }

  lease(indexOffset: number, job: JobId): void {
    this.#changeJobs(indexOffset, ({ loadedBy, leases }, number) =>
      this.#numberOf(`${number}\0${job}`, { loadedBy, isLoaded: true, leases: [...leases, job] }),
    );
  }

  *inOrder(first: 'oldest' | 'newest'): Generator<NewSegment & Jobs> {
    const words = this.#words;
    for (let passed = 0; passed < this.#end; passed += WORDS) {
      const at = first === 'oldest' ? passed : this.#end - WORDS - passed;
      const word = (which: number): number => words[at + which] ?? 0;
      const jobs = this.#jobs[word(JOBS)];
      if (!jobs) continue;
      yield {
        hash: words.slice(at, at + DIGEST_LOW),
        digest: (BigInt(word(DIGEST_HIGH)) << 32n) | BigInt(word(DIGEST_LOW)),
        slot: this.#slot,
        offset: word(OFFSET),
        lengthBytes: word(LENGTH),
        crc32c: word(CRC),
        indexOffset: word(RECORD),
        timeS: word(TIME),
        loadedBy: jobs.loadedBy,
        isLoaded: jobs.isLoaded,
        leases: jobs.leases,
      };
    }
  }

  #changeJobs(indexOffset: number, change: (jobs: Jobs, number: number) => number): void {
    const words = this.#words;
    let [low, high] = [0, this.#end / WORDS];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((words[middle * WORDS + RECORD] ?? 0) < indexOffset) low = middle + 1;
      else high = middle;
    }
    const at = low * WORDS;
    const number = words[at + JOBS] ?? DROPPED;
    const jobs = this.#jobs[number];
    if (jobs && at < this.#end && words[at + RECORD] === indexOffset)
      words[at + JOBS] = change(jobs, number);
  }

  #numberOf(name: string, jobs: Jobs): number {
    return this.#numbers.getOrInsertComputed(name, () => this.#jobs.push(jobs) - 1);
  }
}
