/**
 * Restores copies that were dropped because they were damaged. This peer asks the first home of the
 * file to check the file, as after a change of the ring. The repair there copies the segments from
 * the other owners.
 *
 * The request is repeated a few times if the home cannot be reached or the segment is still
 * missing. After that, only the next ring change, job or read restores the segment.
 */
import { sleep, type Clock, backoff } from '../base/clock.ts';
import { toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { segmentName, type SegmentKey } from '../cache/segment-cache.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';

export interface DamageWatchOptions {
  readonly placement: () => RepairPlacement;
  /** Asks a peer to check files that it is the first home of. */
  readonly checkPaths: (home: PeerId, paths: readonly string[]) => Promise<void>;
  readonly isHere: (key: SegmentKey) => Promise<boolean>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Segments that are remembered. A disk that loses more is not repaired one by one. */
const KEYS_MAX_COUNT = 1000;
/** Larger than the number of homes of any file. */
const HOMES_MAX_COUNT = 64;
const ATTEMPT_MAX_COUNT = 6;
const DELAY_MIN_MS = 500;
const DELAY_MAX_MS = 15_000;

export class DamageWatch {
  readonly #options: DamageWatchOptions;
  readonly #stop = new AbortController();
  /** The lost segments, and how often a home was asked about each. */
  readonly #lost = new Map<string, { readonly key: SegmentKey; attemptCount: number }>();
  #running = false;

  constructor(options: DamageWatchOptions) {
    this.#options = options;
  }

  dropped(key: SegmentKey): void {
    if (this.#lost.size >= KEYS_MAX_COUNT || this.#stop.signal.aborted) return;
    this.#lost.set(segmentName(key), { key, attemptCount: 0 });
    if (!this.#running) void this.#run();
  }

  close(): void {
    this.#stop.abort(new Error('this peer is shutting down'));
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#options;
    this.#running = true;
    try {
      for (let round = 1; this.#lost.size > 0; round++) {
        await this.#ask();
        await sleep(clock, backoff(round, DELAY_MIN_MS, DELAY_MAX_MS), this.#stop.signal);
        await this.#forget();
      }
    } catch (thrown) {
      if (this.#stop.signal.aborted) return;
      logger.warn('damaged segments are not restored', {
        reason: toRingloadError(thrown).message,
      });
    } finally {
      this.#running = false;
    }
  }

  /** Forgets segments that are here again, and segments that were requested often enough. */
  async #forget(): Promise<void> {
    const { isHere, logger } = this.#options;
    for (const [name, { key, attemptCount }] of [...this.#lost]) {
      const isBack = await isHere(key);
      if (!isBack && attemptCount < ATTEMPT_MAX_COUNT) continue;
      this.#lost.delete(name);
      const message = isBack ? 'damaged segment restored' : 'damaged segment not restored';
      logger.info(message, { path: key.path, segment: key.index });
    }
  }

  async #ask(): Promise<void> {
    const placement = this.#options.placement();
    const byHome = new Map<PeerId, Set<string>>();
    for (const lost of this.#lost.values()) {
      lost.attemptCount += 1;
      const { path } = lost.key;
      const homes = placement.ownersOf({ path, index: 0, segmented: true }, HOMES_MAX_COUNT);
      const home = homes.find((peer) => placement.isReachable(peer));
      if (home === undefined) continue;
      byHome.set(home, (byHome.get(home) ?? new Set()).add(path));
    }
    for (const [home, paths] of byHome) {
      await this.#options.checkPaths(home, [...paths]).catch((thrown: unknown) => {
        const { code } = toRingloadError(thrown);
        this.#options.logger.debug('first metadata owner of a damaged file not reached', {
          home,
          code,
        });
      });
    }
  }
}
