/**
 * Walks of directories that are kept between the pages of a listing, so that the next page need not
 * read the directories again. A walk is taken once: a second request for the same page needs a new one.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { Clock } from '../../../base/clock.ts';

/** Most walks kept. The one that has waited longest goes first. */
const WALK_MAX_COUNT = 8;
const KEEP_MS = 120_000;

export class KeptWalks<Walk> {
  readonly #clock: Clock;
  readonly #walks = new BoundedMap<string, { readonly walk: Walk; readonly sinceMs: number }>(
    WALK_MAX_COUNT,
  );

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Takes the walk that goes on after `cursor`. */
  take(listing: string, cursor: string): Walk | undefined {
    const key = keyOf(listing, cursor);
    this.#dropOld();
    const kept = this.#walks.get(key);
    this.#walks.delete(key);
    return kept?.walk;
  }

  keep(listing: string, cursor: string, walk: Walk): void {
    this.#walks.set(keyOf(listing, cursor), { walk, sinceMs: this.#clock.nowMs() });
    this.#dropOld();
  }

  clear(): void {
    this.#walks.clear();
  }

  #dropOld(): void {
    const oldestMs = this.#clock.nowMs() - KEEP_MS;
    for (const [key, { sinceMs }] of this.#walks) {
      if (sinceMs >= oldestMs) break;
      this.#walks.delete(key);
    }
  }
}

function keyOf(listing: string, cursor: string): string {
  return `${listing}\0${cursor}`;
}
