/** Parses and writes dates and times. */
/* oxlint-disable no-restricted-globals -- with an argument, `Date` reads no clock */

const SHAPE =
  /^(\d{4}-\d\d-\d\d)(?:T(?!24)\d\d:\d\d(?::\d\d(?:\.\d{1,3})?)?(?:Z|[+-](?!24)\d\d:\d\d))?$/;
/** A filter may have a later time than `Date` takes. */
const DATE_MAX_MS = 8.64e15;

/**
 * Milliseconds since 1970 of `2026-01-31` (the start of that day in UTC) or `2026-01-31T12:00:00Z`.
 * A time needs a zone. Undefined for any other text and for dates that do not exist.
 */
export function parseIsoTimeMs(text: string): number | undefined {
  const [day, wallMs] = [SHAPE.exec(text)?.[1], Date.parse(text)];
  if (day === undefined || Number.isNaN(wallMs)) return undefined;
  // `Date` takes the 30th of February for a day in March.
  return formatIsoTime(Date.parse(day)).startsWith(day) ? wallMs : undefined;
}

/** In UTC, such as `2026-01-31T12:00:00.000Z`. */
export function formatIsoTime(wallMs: number): string {
  return new Date(Math.min(wallMs, DATE_MAX_MS)).toISOString();
}
