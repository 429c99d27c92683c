/**
 * Readers before loads. The loader decides once whether a reader waits for a fill, and each part that
 * hands out something scarce asks {@link givesWay}:
 *
 * | scarce | part |
 * |---|---|
 * | bandwidth of the stores | `bandwidth.ts` |
 * | requests to a store | `io/lanes/lane-threads.ts`, `control/stream-gate.ts` |
 * | the line and the processor | `io/lanes/demand-pause.ts` |
 * | the disk | `base/io/ahead-window.ts`, and for syncs `cache/io/regions/group-commit.ts` |
 * | the peer that sends a copy | `io/data-endpoint.ts` tells it |
 */
import type { Share } from '../base/collections/fair-queue.ts';

/**
 * Whether a reader waits for a fill. A fill that began as a prefetch becomes urgent when the first
 * reader joins it, and stays urgent.
 */
export class Urgency {
  /** Its share beside other prefetches, by the priority of its job (`FairQueue`). */
  readonly share: Share | undefined;
  #isUrgent: boolean;
  #listeners: (() => void)[] = [];

  constructor(isUrgent: boolean, share?: Share) {
    this.share = share;
    this.#isUrgent = isUrgent;
  }

  get isUrgent(): boolean {
    return this.#isUrgent;
  }

  raise(): void {
    if (this.#isUrgent) return;
    this.#isUrgent = true;
    const listeners = this.#listeners;
    this.#listeners = [];
    for (const listener of listeners) listener();
  }

  /**
   * Calls `listener` once, when the fill becomes urgent; never when it is urgent already.
   * @returns a function that removes the listener
   */
  onRaised(listener: () => void): () => void {
    if (this.#isUrgent) return () => undefined;
    this.#listeners.push(listener);
    return () => {
      this.#listeners = this.#listeners.filter((each) => each !== listener);
    };
  }
}

/** Whether a fill may wait for others at the moment. One without an urgency is a reader's. */
export function givesWay(urgency: Urgency | undefined): boolean {
  return urgency?.isUrgent === false;
}
