/**
 * Pauses the bodies of prefetches while a reader of this peer waits for a fill, so that the reader
 * has network, disk and processor.
 *
 * - The pause lasts 250 ms longer than the reader waits. A reader that met one miss is likely to
 *   meet the next, and would otherwise find every lane in the middle of a piece.
 * - Each paused body receives one piece at least every 200 ms. So loads are slow beside many
 *   readers but never stop, and no server closes the connection as dead.
 * - A fill that readers have waited for longer than 2 s is slow for another reason, so nothing
 *   pauses for it any more.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { DemandCount } from '../../limits/demand-count.ts';

const REST_MAX_MS = 200;
const CHECK_INTERVAL_MS = 4;
const DEMAND_MAX_MS = 2000;
const LINGER_MS = 250;

export class DemandPause {
  readonly #demands: Pick<DemandCount, 'value' | 'begunCount'>;
  readonly #nowMs: () => number;
  /** The newest fill that readers wait for, as far as this thread has noticed it. */
  #begunCount = 0;
  #begunMs = -Infinity;
  /** When a reader was last seen waiting. */
  #awaitedMs = -Infinity;
  /** One timer for all paused bodies. */
  #poll: Promise<void> | undefined;

  constructor(demands: Pick<DemandCount, 'value' | 'begunCount'>, nowMs: () => number) {
    this.#demands = demands;
    this.#nowMs = nowMs;
  }

  get isOn(): boolean {
    const { value, begunCount } = this.#demands;
    const nowMs = this.#nowMs();
    if (begunCount !== this.#begunCount) {
      this.#begunCount = begunCount;
      this.#begunMs = nowMs;
      this.#awaitedMs = nowMs;
    }
    if (value > 0 && nowMs - this.#begunMs < DEMAND_MAX_MS) this.#awaitedMs = nowMs;
    return nowMs - this.#awaitedMs < LINGER_MS;
  }

  /** Resolves when no reader waits any more, when `isOver` returns true, or after 200 ms. */
  async rest(isOver: () => boolean): Promise<void> {
    for (
      let restedMs = 0;
      restedMs < REST_MAX_MS && this.isOn && !isOver();
      restedMs += CHECK_INTERVAL_MS
    ) {
      this.#poll ??= delay(CHECK_INTERVAL_MS).then(() => {
        this.#poll = undefined;
      });
      await this.#poll;
    }
  }
}
