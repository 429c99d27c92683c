/** The load of each of the threads that listen on one port, in memory that they share. */
import type { OuterRoom } from '../../base/limits/byte-room.ts';

/**
 * What is counted for each thread. `handed`: connections that the main thread has handed to it. `ahead`
 * and `paced`: KiB that it has ordered ahead of its readers.
 */
const FIGURES = ['listening', 'open', 'active', 'busy', 'handed', 'ahead', 'paced'] as const;
type Figure = (typeof FIGURES)[number];

/** A thread is busy if it works for this share of its time. */
export const BUSY_SHARE = 0.7;

/** Of one port. */
export const SERVING_THREAD_MAX_COUNT = 512;

/** Of one thread. Plain, so that it can be sent to the thread. */
export interface ThreadPlace {
  /** Of the thread, from 0. */
  readonly number: number;
  readonly loads: SharedArrayBuffer;
  readonly busyShare: number;
}

export class ThreadLoads {
  readonly memory: SharedArrayBuffer;
  readonly #words: Int32Array;

  /** @param from the largest number of threads, or the memory of the main thread */
  constructor(from: number | SharedArrayBuffer) {
    this.memory =
      typeof from === 'number' ? new SharedArrayBuffer(4 * FIGURES.length * from) : from;
    this.#words = new Int32Array(this.memory);
  }

  connectionsOf(thread: number): number {
    const countOf = (figure: Figure): number => Atomics.load(this.#words, wordOf(thread, figure));
    return countOf('open') + countOf('handed');
  }

  add(thread: number, figure: Figure, change: number): void {
    Atomics.add(this.#words, wordOf(thread, figure), change);
  }

  /** Of all threads, or of all but one. */
  sumOf(figure: Figure, exceptThread = -1): number {
    let sum = 0;
    const except = wordOf(exceptThread, figure);
    for (let at = wordOf(0, figure); at < this.#words.length; at += FIGURES.length)
      if (at !== except) sum += Atomics.load(this.#words, at);
    return sum;
  }

  /** The room that this thread shares with the others for what they order ahead. */
  roomOf(thread: number, figure: 'ahead' | 'paced', maxBytes: number): OuterRoom {
    return {
      fits: (bytes) => 1024 * this.sumOf(figure) + bytes <= maxBytes,
      take: (bytes) => this.add(thread, figure, Math.trunc(bytes / 1024)),
    };
  }

  /** Forgets a thread that has ended. */
  forget(thread: number): void {
    this.#words.fill(0, thread * FIGURES.length, (thread + 1) * FIGURES.length);
  }

  /**
   * Publishes the load of a thread.
   * @returns how many of its active connections should go to other threads
   */
  surplusOf(thread: number, activeCount: number, isBusy: boolean): number {
    Atomics.store(this.#words, wordOf(thread, 'active'), activeCount);
    Atomics.store(this.#words, wordOf(thread, 'busy'), Number(isBusy && activeCount > 0));
    if (!isBusy || activeCount < 2) return 0;
    const threadCount = Math.max(1, this.sumOf('listening'));
    const surplusCount = activeCount - Math.ceil(this.sumOf('active') / threadCount);
    // Connections differ in their load, so a thread that has time gets one in any case.
    if (this.sumOf('busy') < threadCount) return Math.max(1, surplusCount);
    return surplusCount > 1 ? surplusCount : 0;
  }
}

function wordOf(thread: number, figure: Figure): number {
  return thread * FIGURES.length + FIGURES.indexOf(figure);
}
