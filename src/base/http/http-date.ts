/** The dates of HTTP headers (RFC 9110, section 5.6.7). */

const DAY_MS = 86_400_000;
const TWO_DIGITS = Array.from({ length: 60 }, (_, number) => String(number).padStart(2, '0'));

/** Most dates that follow one another are of the same day. */
let last = { day: Number.NaN, text: '' };

/**
 * The same as `Date.toUTCString`, which takes longer than all else that is done for a short answer.
 * @param ms since 1970, a valid time
 */
export function httpDate(ms: number): string {
  const day = Math.floor(ms / DAY_MS);
  if (day !== last.day) {
    const text = new Date(day * DAY_MS).toUTCString().slice(0, -'00:00:00 GMT'.length);
    last = { day, text };
  }
  const seconds = Math.floor((ms - day * DAY_MS) / 1000);
  const minutes = Math.floor(seconds / 60);
  const [hour, minute] = [TWO_DIGITS[Math.floor(minutes / 60)], TWO_DIGITS[minutes % 60]];
  return `${last.text}${hour}:${minute}:${TWO_DIGITS[seconds % 60]} GMT`;
}
