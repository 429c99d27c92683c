/**
 * The one budget of a test run. Each test file, with all processes that it starts, and each other
 * command takes a share of the host's cores, and waits until that share is free. So a run never asks
 * for much more CPU than the host has, however many suites it has.
 */
import { availableParallelism } from 'node:os';

/** Cores for one file or command. Real peers mostly wait, so they get less than they use at times. */
export const CORES = {
  /** A command, or tests with a few peers at most. */
  usual: 1 / 2,
  /** Tests with many peers, with peers that have to be heard in time, or with busy clients. */
  crowd: 1,
};

export class Budget {
  /** A host with one core runs as much at once as one with two, which the waits allow. */
  cores = Math.max(2, availableParallelism());
  #usedCores = 0;
  #waiting = [];

  /**
   * Runs `work` when its share is free. The lowest rank is next, and among equals who came first.
   * Nobody passes it, so that a large share comes to its turn.
   *
   * @template T
   * @param {{ cores: number, rank?: number }} claim
   * @param {() => Promise<T>} work
   * @returns {Promise<T>}
   */
  async run({ cores, rank = 0 }, work) {
    const share = Math.min(cores, this.cores);
    await new Promise((begin) => {
      this.#waiting.push({ share, rank, begin });
      this.#grantSoon();
    });
    try {
      return await work();
    } finally {
      this.#usedCores -= share;
      this.#grantSoon();
    }
  }

  /** Not at once: who has just ended may ask again, with a lower rank than those who wait. */
  #grantSoon() {
    setImmediate(() => {
      this.#waiting.sort((a, b) => a.rank - b.rank);
      while (this.#usedCores + (this.#waiting[0]?.share ?? Infinity) <= this.cores) {
        const { share, begin } = this.#waiting.shift();
        this.#usedCores += share;
        begin();
      }
    });
  }
}
