/** Logs the responses that peers have marked, because no system call can say it: each kind once a minute for a directory. */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Logger } from '../../base/logger.ts';
import { MIXED_LISTING, UNSURE_VERSION } from '../../client/caveats.ts';

const PAUSE_MS = 60_000;
const LINE_MAX_COUNT = 10_000;

export class CaveatLog {
  readonly #logger: Logger;
  readonly #loggedMs = new BoundedMap<string, number>(LINE_MAX_COUNT);

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  note(
    directory: string,
    marks: { readonly isMixed?: boolean; readonly isUnsure?: boolean },
  ): void {
    if (marks.isMixed) this.#warn(MIXED_LISTING, directory);
    if (marks.isUnsure) this.#warn(UNSURE_VERSION, directory);
  }

  #warn(text: string, path: string): void {
    const nowMs = performance.now();
    if (nowMs - (this.#loggedMs.get(text + path) ?? -Infinity) < PAUSE_MS) return;
    this.#loggedMs.set(text + path, nowMs);
    this.#logger.warn(text, { path });
  }
}
