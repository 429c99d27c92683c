/**
 * The store's clock, for the times that a mount shows before the store has told them: of open files, of logs, and of
 * the directories that it writes into. Programs compare these with the times of stored files.
 *
 * It is read from the time that the store has given to an object which was just written. The `Date` of a response
 * may be that of a proxy, and a file system has none. The host's clock serves until then, and stays if it fits.
 */
import { errorFields } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { RingloadClient } from '../../client/client.ts';

export interface StoreClockOptions {
  readonly client: Pick<RingloadClient, 'children' | 'stat'>;
  readonly logger: Logger;
}

/** Most stores round times down to a second. */
const ROUNDING_MS = 1000;
/** A longer write leaves the clock too vague, so it is read again after the next one. */
const EXACT_WRITE_MAX_MS = 1000;
const READING_VALID_MS = 10 * 60_000;

export class StoreClock {
  readonly #options: StoreClockOptions;
  /** The store's time when the monotonic clock showed 0. */
  #originMs = Date.now() - performance.now();
  /** By the host's wall clock, which also counts the time in which the host was suspended. */
  #readAtMs = -Infinity;
  #reading: Promise<void> | undefined;

  constructor(options: StoreClockOptions) {
    this.#options = options;
  }

  nowMs(): number {
    return this.at(performance.now());
  }

  /** The store's time at a moment of the monotonic clock. */
  at(monotonicMs: number): number {
    return this.#originMs + monotonicMs;
  }

  /** The store has just got that version. Never rejects. @param sinceMs when the write began, by the monotonic clock */
  async fileWritten(path: string, version: string, sinceMs: number): Promise<void> {
    await this.#read(sinceMs, async () => {
      const file = await this.#options.client.stat(path);
      return file.version === version ? file.mtimeMs : undefined;
    });
  }

  /** As {@link fileWritten}, for a directory that the store did not have. */
  async directoryMade(path: string, sinceMs: number): Promise<void> {
    await this.#read(sinceMs, async () => {
      const page = await this.#options.client.children({ path, limit: 1, recursive: true });
      return page.mtimeMs;
    });
  }

  /** @param ask gives 0 if the store tells no times, and undefined if it does not have what was written */
  #read(sinceMs: number, ask: () => Promise<number | undefined>): Promise<void> | undefined {
    if (Math.abs(Date.now() - this.#readAtMs) < READING_VALID_MS) return undefined;
    const untilMs = performance.now();
    return (this.#reading ??= ask()
      .then((storedMs) => {
        if (storedMs === undefined) return;
        const [leastMs, mostMs] = [storedMs - untilMs, storedMs + ROUNDING_MS - sinceMs];
        if (storedMs > 0 && (this.#originMs < leastMs || this.#originMs > mostMs))
          this.#originMs = leastMs;
        if (untilMs - sinceMs <= EXACT_WRITE_MAX_MS) this.#readAtMs = Date.now();
      })
      .catch((thrown: unknown) => {
        this.#options.logger.debug('the clock of the store is not known', errorFields(thrown));
      })
      .finally(() => (this.#reading = undefined)));
  }
}
