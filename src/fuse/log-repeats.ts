/**
 * Decides which lines the log of a mount leaves out.
 *
 * A message is written at most once a second. While it repeats for the same path with the same error code, its
 * pause grows to a quarter of an hour. A line of the level `info` reports a new state, such as the end of an
 * outage, so the warnings and errors after it are news again.
 */
import { BoundedMap } from '../base/collections/bounded-map.ts';
import type { LogFields } from '../base/logger.ts';

const PAUSE_MS = { first: 1000, max: 15 * 60_000 };
const PAUSE_FACTOR = 4;
/** A line that has not come for so long is no repeat. */
const ENDED_MS = 2 * 60_000;
const SERIES_MAX_COUNT = 1000;

interface Series {
  readonly isState: boolean;
  readonly pauseMs: number;
  readonly writtenAtMs: number;
  seenAtMs: number;
}

export class LogRepeats {
  readonly #messages = new Map<string, { writtenAtMs: number; leftOut: number }>();
  readonly #series = new BoundedMap<string, Series>(SERIES_MAX_COUNT);
  #stateAtMs = -Infinity;

  /** @returns undefined to leave the line out, or else how many with its message were left out before it */
  admit(level: string, message: string, fields: LogFields, nowMs: number): number | undefined {
    const key = JSON.stringify([message, fields['path'], fields['code']]);
    const series = this.#running(key, nowMs);
    const last = this.#messages.get(message);
    const isEarly = series !== undefined && nowMs - series.writtenAtMs < series.pauseMs;
    if (last && (isEarly || nowMs - last.writtenAtMs < PAUSE_MS.first)) {
      if (series) series.seenAtMs = nowMs;
      last.leftOut++;
      return undefined;
    }
    const isState = level === 'info';
    const pauseMs = series ? Math.min(PAUSE_MS.max, PAUSE_FACTOR * series.pauseMs) : PAUSE_MS.first;
    this.#series.set(key, { isState, pauseMs, writtenAtMs: nowMs, seenAtMs: nowMs });
    this.#messages.set(message, { writtenAtMs: nowMs, leftOut: 0 });
    if (isState) this.#stateAtMs = nowMs;
    return last?.leftOut ?? 0;
  }

  #running(key: string, nowMs: number): Series | undefined {
    const series = this.#series.get(key);
    if (!series || nowMs - series.seenAtMs >= ENDED_MS) return undefined;
    return series.isState || series.writtenAtMs >= this.#stateAtMs ? series : undefined;
  }
}
