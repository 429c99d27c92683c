/** Steps the book of waits, and notes what no serving thread sees: the disks, and the copies for readers. */
import { type Clock, type Timer, repeat, sleep } from '../../../base/clock.ts';
import { type WaitBook, STEP_MS } from '../../../base/waits/wait-book.ts';
import type { SegmentLoader } from '../../../transfer/segment-loader.ts';

const SAMPLE_MS = 100;

interface SampledDisk {
  readonly isReading: boolean;
  readonly isIdle: boolean;
  readonly memory: { readonly name: string };
}

export interface WaitSamplerOptions {
  readonly book: WaitBook;
  readonly loader: Pick<SegmentLoader, 'awaitedCopies'>;
  readonly disks: { queues(): readonly SampledDisk[] };
  readonly clock: Clock;
}

export class WaitSampler {
  readonly #options: WaitSamplerOptions;
  readonly #timer: Timer;
  #busyAtMs = -Infinity;
  #isSampling = false;
  #isClosed = false;

  constructor(options: WaitSamplerOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, STEP_MS, () => {
      options.book.step();
      if (!this.#isSampling) void this.#sampleWhileBusy();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.cancel();
  }

  /** An idle peer takes one sample in each step. */
  async #sampleWhileBusy(): Promise<void> {
    const { clock } = this.#options;
    this.#isSampling = true;
    for (let sinceMs = clock.nowMs(); ;) {
      if (this.#sample(sinceMs)) this.#busyAtMs = clock.nowMs();
      sinceMs = clock.nowMs();
      if (this.#isClosed || sinceMs - this.#busyAtMs > 2 * STEP_MS) break;
      await sleep(clock, SAMPLE_MS);
    }
    this.#isSampling = false;
  }

  /** @returns whether a disk or a copy is busy */
  #sample(sinceMs: number): boolean {
    const {
      book: { meter },
      loader,
      disks,
    } = this.#options;
    const copies = loader.awaitedCopies();
    const busy = disks
      .queues()
      .filter((disk) => disk.isReading || (copies.length > 0 && !disk.isIdle));
    for (const { path, endpoint } of copies) meter.begin('peer', path, endpoint, sinceMs).end();
    for (const { memory } of busy) meter.begin('disk', '', memory.name, sinceMs).end();
    return copies.length + busy.length > 0;
  }
}
