/**
 * How many clients each of the threads has that listen on one port, in memory that they share.
 *
 * The system gives a new connection to any thread that is awake, and clients keep their connections.
 * So a busy thread that has more than its share of active clients ends some of their connections with
 * the next response (`Connection: close`). They connect again, and mostly meet a thread that has time.
 */

/** Words of a thread. */
const IS_LISTENING = 0;
const OPEN = 1;
const ACTIVE = 2;
/** Connections that the main thread has handed to it. */
const GUESTS = 3;
const WORDS = 4;
/** Share of time in which the event loop of a thread does not wait: from then on it needs help. */
const BUSY_SHARE = 0.75;

export const SERVING_THREAD_MAX_COUNT = 8;

export function newThreadLoads(): SharedArrayBuffer {
  return new SharedArrayBuffer(4 * WORDS * SERVING_THREAD_MAX_COUNT);
}

/** Of one thread. Plain, so that it can be sent to the thread. */
export interface ThreadPlace {
  /** Of the thread, from 0. */
  readonly number: number;
  readonly loads: SharedArrayBuffer;
  /** From which {@link ThreadLoads.look} finds the thread busy. Default 0.75. */
  readonly busyShare?: number | undefined;
}

export interface ThreadNeeds {
  /** One more thread would help. */
  readonly needsHelp: boolean;
  /** So many active clients should get another thread. */
  readonly surplusCount: number;
}

/** Forgets a thread that has ended. */
export function forgetThread({ number, loads }: ThreadPlace): void {
  new Int32Array(loads).fill(0, number * WORDS, (number + 1) * WORDS);
}

/** Counts a connection that is handed to that thread (1), or has closed there (-1). */
export function countGuest({ number, loads }: ThreadPlace, change: 1 | -1): void {
  Atomics.add(new Int32Array(loads), number * WORDS + GUESTS, change);
}

/** The connections that were handed to any of the threads and are still open. */
export function guestCountOf(loads: SharedArrayBuffer): number {
  return sumOf(new Int32Array(loads), GUESTS);
}

function sumOf(words: Int32Array, word: number): number {
  let sum = 0;
  for (let at = word; at < words.length; at += WORDS) sum += Atomics.load(words, at);
  return sum;
}

/** As one of the threads sees it. */
export class ThreadLoads {
  readonly #words: Int32Array;
  readonly #first: number;
  readonly #busyShare: number;

  constructor({ number, loads, busyShare = BUSY_SHARE }: ThreadPlace) {
    this.#words = new Int32Array(loads);
    this.#first = number * WORDS;
    this.#busyShare = busyShare;
  }

  /** Threads that listen. */
  get threadCount(): number {
    return sumOf(this.#words, IS_LISTENING);
  }

  /** Connections of the other threads. */
  get openElsewhere(): number {
    return sumOf(this.#words, OPEN) - Atomics.load(this.#words, this.#first + OPEN);
  }

  listens(): void {
    Atomics.store(this.#words, this.#first + IS_LISTENING, 1);
  }

  opened(): void {
    Atomics.add(this.#words, this.#first + OPEN, 1);
  }

  closed(): void {
    Atomics.sub(this.#words, this.#first + OPEN, 1);
  }

  /**
   * To be called several times a second.
   * @param activeCount clients that asked for something since the last call
   * @param busyShare the share of time in which the thread did not wait
   */
  look(activeCount: number, busyShare: number): ThreadNeeds {
    Atomics.store(this.#words, this.#first + ACTIVE, activeCount);
    const needsHelp = busyShare >= this.#busyShare && activeCount > 1;
    const share = Math.ceil(sumOf(this.#words, ACTIVE) / Math.max(1, this.threadCount));
    // One more than the share is not worth a connection.
    const surplusCount = needsHelp && activeCount > share + 1 ? activeCount - share : 0;
    return { needsHelp, surplusCount };
  }
}
