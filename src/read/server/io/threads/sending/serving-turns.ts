/**
 * Whose piece the serving thread reads and sends next: those of readers go before those of copies.
 *
 * A copy goes on by a piece when no reader's is ready, and by one for every few of theirs, so that
 * no reader waits for more than a piece of a copy, and no copy stands still however many readers
 * come. Few copies read from one disk at once: what readers need from it has little before it.
 */

export interface Turns {
  /** Calls `step` when it is its turn, never at once. */
  take(step: () => void): void;
  /** Reads when it may; not a promise where it is done at once. @throws what `read` throws */
  read(read: () => boolean | Promise<boolean>, disk?: string): boolean | Promise<boolean>;
}

/** So many pieces of readers, then one of a copy. */
const READER_PIECES = 8;
const COPY_READS_MAX = 2;

interface CopyReads {
  count: number;
  readonly waiting: (() => void)[];
}

export class ServingTurns {
  readonly readers: Turns;
  readonly copies: Turns;
  readonly #schedule: (run: () => void) => void;
  #readerSteps: (() => void)[] = [];
  readonly #copySteps: (() => void)[] = [];
  readonly #copyReads = new Map<string, CopyReads>();
  #passedCount = 0;
  #isScheduled = false;

  /** @param schedule runs it later, when others had their turn: `setImmediate`. */
  constructor(schedule: (run: () => void) => void) {
    this.#schedule = schedule;
    this.readers = {
      take: (step) => {
        this.#readerSteps.push(step);
        this.#wake();
      },
      read: (read) => read(),
    };
    this.copies = {
      take: (step) => {
        this.#copySteps.push(step);
        this.#wake();
      },
      read: (read, disk = '') => this.#readCopy(read, disk),
    };
  }

  #readCopy(read: () => boolean | Promise<boolean>, disk: string): boolean | Promise<boolean> {
    const reads = this.#copyReads.get(disk) ?? { count: 0, waiting: [] };
    this.#copyReads.set(disk, reads);
    if (reads.count >= COPY_READS_MAX) {
      return new Promise((resolve, reject) => {
        reads.waiting.push(() => {
          this.#reading(reads, async () => read()).then(resolve, reject);
        });
      });
    }
    const reading = read();
    return typeof reading === 'boolean' ? reading : this.#reading(reads, () => reading);
  }

  async #reading(reads: CopyReads, read: () => Promise<boolean>): Promise<boolean> {
    reads.count++;
    try {
      return await read();
    } finally {
      reads.count--;
      reads.waiting.shift()?.();
    }
  }

  #wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#schedule(this.#run);
  }

  /** What readers have ready, and one piece of a copy at most: then others are heard. */
  readonly #run = (): void => {
    this.#isScheduled = false;
    const ready = this.#readerSteps;
    this.#readerSteps = [];
    for (const step of ready) step();
    this.#passedCount += ready.length;
    if (ready.length === 0 || this.#passedCount >= READER_PIECES) {
      this.#passedCount = 0;
      this.#copySteps.shift()?.();
    }
    if (this.#readerSteps.length + this.#copySteps.length > 0) this.#wake();
  };
}
