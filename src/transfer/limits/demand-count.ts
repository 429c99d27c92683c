/**
 * How many fills readers of this peer wait for, in memory shared with the lane threads. While it is
 * not zero, lane threads pause prefetches.
 */
export class DemandCount {
  readonly memory: SharedArrayBuffer;
  /** Called whenever a reader of this peer begins to wait. */
  onBegin: () => void = () => undefined;
  readonly #count: Int32Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#count = new Int32Array(memory);
  }

  get value(): number {
    return Atomics.load(this.#count, 0);
  }

  /** Number of fills that readers have waited for since the start; wraps around. */
  get begunCount(): number {
    return Atomics.load(this.#count, 1);
  }

  /**
   * A reader begins to wait for a fill.
   * @returns a function to call when the wait is over
   */
  begin(): () => void {
    this.onBegin();
    return this.beginElsewhere();
  }

  /** As {@link begin}, for a reader of another peer on this host. */
  beginElsewhere(): () => void {
    Atomics.add(this.#count, 0, 1);
    Atomics.add(this.#count, 1, 1);
    let isOver = false;
    return () => {
      if (!isOver) Atomics.sub(this.#count, 0, 1);
      isOver = true;
    };
  }
}
