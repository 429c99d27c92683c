/** Times for people. */
import { formatDuration } from '../../src/cli/text/format.ts';

const DAY_MS = 86_400_000;

/** `just now`, `4 min ago`, `3 h ago`, or the date. */
export function ago(atMs: number, nowMs = Date.now()): string {
  const passedMs = nowMs - atMs;
  if (passedMs < 60_000) return 'just now';
  if (passedMs < 3_600_000) return `${Math.floor(passedMs / 60_000)} min ago`;
  if (passedMs < DAY_MS) return `${Math.floor(passedMs / 3_600_000)} h ago`;
  if (passedMs < 7 * DAY_MS) return `${Math.floor(passedMs / DAY_MS)} d ago`;
  return new Date(atMs).toLocaleDateString();
}

/** `42s`, `3m07s`, `7d` */
export function lasting(durationMs: number): string {
  return formatDuration(durationMs).replace(/(?<=[dhm])00[hms]$/, '');
}

/** The time of day. */
export function clockOf(atMs: number): string {
  return new Date(atMs).toLocaleTimeString();
}
