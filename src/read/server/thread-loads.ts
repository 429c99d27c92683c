/**
 * How many clients each of the threads has that listen on one port, in memory that they share.
 *
 * The system gives a new connection to any thread that is awake, and clients keep their connections.
 * So a busy thread that has more than its share of active clients ends some of their connections with
 * the next response (`Connection: close`). They connect again, and mostly meet a thread that has time.
 */
import type { OuterRoom } from '../../base/limits/byte-room.ts';

/**
 * What is counted for each thread. `guests`: connections that the main thread has handed to it. `ahead`:
 * bytes that it has ordered ahead of its readers.
 */
const FIGURES = ['listening', 'open', 'active', 'guests', 'ahead'] as const;
type Figure = (typeof FIGURES)[number];

/** Share of time in which the event loop of a thread does not wait: from then on it needs help. */
const BUSY_SHARE = 0.75;

export const SERVING_THREAD_MAX_COUNT = 8;

/** Of one thread. Plain, so that it can be sent to the thread. */
export interface ThreadPlace {
  /** Of the thread, from 0. */
  readonly number: number;
  readonly loads: SharedArrayBuffer;
  /** From which {@link ThreadLoads.check} finds the thread busy. Default 0.75. */
  readonly busyShare?: number | undefined;
}

export class ThreadLoads {
  readonly memory: SharedArrayBuffer;
  readonly #words: Int32Array;

  constructor(memory = new SharedArrayBuffer(4 * FIGURES.length * SERVING_THREAD_MAX_COUNT)) {
    this.memory = memory;
    this.#words = new Int32Array(memory);
  }

  add(thread: number, figure: Figure, change: number): void {
    Atomics.add(this.#words, wordOf(thread, figure), change);
  }

  /** Of all threads, or of all but one. */
  sumOf(figure: Figure, exceptThread?: number): number {
    let sum = 0;
    for (let thread = 0; thread < SERVING_THREAD_MAX_COUNT; thread++) {
      if (thread !== exceptThread) sum += Atomics.load(this.#words, wordOf(thread, figure));
    }
    return sum;
  }

  /** The room that this thread shares with the others for what they order ahead. */
  aheadRoom(thread: number, maxBytes: number): OuterRoom {
    return {
      fits: (bytes) => this.sumOf('ahead') + bytes <= maxBytes,
      take: (bytes) => this.add(thread, 'ahead', bytes),
    };
  }

  /** Forgets a thread that has ended. */
  forget(thread: number): void {
    this.#words.fill(0, thread * FIGURES.length, (thread + 1) * FIGURES.length);
  }

  /**
   * Each thread calls it several times a second.
   * @param activeCount clients that asked for something since the last call
   * @param utilization the share of time in which the thread did not wait
   * @returns whether one more thread would help, and how many active clients should get another one
   */
  check(
    { number, busyShare = BUSY_SHARE }: ThreadPlace,
    activeCount: number,
    utilization: number,
  ): { readonly needsHelp: boolean; readonly surplusCount: number } {
    Atomics.store(this.#words, wordOf(number, 'active'), activeCount);
    const needsHelp = utilization >= busyShare && activeCount > 1;
    const share = Math.ceil(this.sumOf('active') / Math.max(1, this.sumOf('listening')));
    // One more than the share is not worth a connection.
    const surplusCount = needsHelp && activeCount > share + 1 ? activeCount - share : 0;
    return { needsHelp, surplusCount };
  }
}

function wordOf(thread: number, figure: Figure): number {
  return thread * FIGURES.length + FIGURES.indexOf(figure);
}
