/**
 * Keeps the paths of others out of the texts that a principal with paths gets.
 *
 * Messages are written by all parts, and by peers of other versions, for readers who may see everything: a
 * full cache names the pins, a conflict the other job, a failed store its last file. So texts are checked
 * where they leave the peer. A path may contain any character and has no end that could be found, so a
 * text is cut where the first foreign path begins.
 */
import { RingloadError } from '../base/errors.ts';
import { isAtOrBelow } from '../ufs/path.ts';
import type { Principal } from './principal.ts';

/** The beginning of a path, up to where prose usually goes on. Endpoints of stores are no paths. */
const PATH = /\b(?!https?:)[a-z][a-z0-9]*:\/\/[^\s,;:'")]*/g;
/** What follows a path in prose, or leads to one below it. */
const END = /^(?:$|[/\s,;:'")]|\.(?:\s|$))/;
const CUT = '… [other paths are not shown]';

/** The text up to its first path that is neither the principal's nor a directory above these. */
export function textFor({ paths }: Principal, text: string): string {
  if (paths === undefined) return text;
  for (const { 0: named, index } of text.matchAll(PATH)) {
    const isShown = (own: string): boolean =>
      isAtOrBelow(named, own) ||
      (text.startsWith(own, index) && END.test(text.slice(index + own.length)));
    if (!paths.some(isShown)) return text.slice(0, index) + CUT;
  }
  return text;
}

/** A copy of a failure or an incident with {@link textFor} of its message. */
export function messageFor<T extends { readonly message: string }>(
  principal: Principal,
  told: T,
): T {
  return { ...told, message: textFor(principal, told.message) };
}

/** The error as the principal may see it. Refusals of a request only repeat what it has sent. */
export function errorFor<T>(principal: Principal, thrown: T): T | RingloadError {
  if (!(thrown instanceof RingloadError)) return thrown;
  const { code, message, details } = thrown;
  if (code === 'forbidden' || code === 'invalid_argument') return thrown;
  const shown = textFor(principal, message);
  return shown === message ? thrown : new RingloadError(code, shown, { details, cause: thrown });
}
