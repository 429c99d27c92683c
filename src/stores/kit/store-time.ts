/** The time of a store, for signatures. It follows the `Date` of the store's responses. */
import type { Clock } from '../../base/clock.ts';
import type { Headers } from './protocol.ts';

/** Stores refuse a signature whose time is more than 15 minutes wrong. It is corrected well before. */
const TOLERANCE_MS = 5 * 60_000;
/** So long after a correction, a refusal may be that of a request with the old time. */
const UNDER_WAY_MS = 60_000;

/** Undefined also for a response with an Age header: it comes from a cache, so its date is old. */
export function dateMsIn(headers: Headers): number | undefined {
  const dateMs = 'age' in headers ? Number.NaN : Date.parse(headers['date'] ?? '');
  return Number.isNaN(dateMs) ? undefined : dateMs;
}

export class StoreTime {
  readonly #clock: Clock;
  #offsetMs = 0;
  #correctedAtMs = -Infinity;
  /** The header that was seen last. */
  #date = '';

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  wallMs(): number {
    return this.#clock.wallMs() + this.#offsetMs;
  }

  wasJustCorrected(): boolean {
    return this.#clock.nowMs() - this.#correctedAtMs < UNDER_WAY_MS;
  }

  observe(headers: Headers): void {
    const { date = '' } = headers;
    const dateMs = date === this.#date ? undefined : dateMsIn(headers);
    if (dateMs === undefined) return;
    this.#date = date;
    const offsetMs = dateMs - this.#clock.wallMs();
    if (Math.abs(offsetMs - this.#offsetMs) <= TOLERANCE_MS) return;
    this.#offsetMs = offsetMs;
    this.#correctedAtMs = this.#clock.nowMs();
  }
}
