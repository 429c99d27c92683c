/** Finds credentials inside text: those of HTTP, and those that the kinds of stores name. */
import type { SecretPattern } from './kind.ts';
import { kindOf, STORE_KINDS } from './table.ts';

export const REDACTED = '[redacted]';

const OF_HTTP: readonly SecretPattern[] = [
  ['signature=', /(signature=)[^&\s"',;]+/gi],
  ['credential=', /(credential=)[^&\s"',;]+/gi],
  ['token=', /([?&](?:\w+_)?token=)[^&\s"',;]+/gi],
  ['bearer ', /(bearer\s+)[^\s"',;]+/gi],
  ['basic ', /(basic\s+)[A-Za-z0-9+/=]{8,}/gi],
  ['authorization', /(authorization["']?\s*[:=]\s*["']?)(?!bearer\b|basic\b|aws4)[^\s"',;]+/gi],
  ['://', /(:\/\/)[^/@\s:]*:[^/@\s]*@/g],
];

const OF_STORES = STORE_KINDS.flatMap(({ secrets = [] }) => secrets);
const ALL = [...OF_STORES, ...OF_HTTP];

export function withoutCredentials(text: string): string {
  // Most text contains none of the hints, and a text search is cheaper than the patterns.
  const lower = text.toLowerCase();
  let clean = text;
  for (const [hint, pattern] of ALL) {
    if (lower.includes(hint)) clean = clean.replace(pattern, `$1${REDACTED}`);
  }
  return clean;
}

/** What follows a path in the message that refuses it. */
export const SECRET_IN_PATH =
  'has a signature or token in its query: leave the query out, and name the secret in the credentials of the store';

/** Whether a path was pasted with a secret of its store behind a `?`. It must not reach the cluster state. */
export function hasSecret(path: string): boolean {
  if (!path.includes('?')) return false;
  const query = path.slice(path.indexOf('?'));
  return kindOf(path)?.secrets?.some(([, pattern]) => query.search(pattern) >= 0) === true;
}
