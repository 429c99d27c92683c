/** What `cache usage` says of hits that wait for the under store. */
import type { PathUsage } from './schemas/usage.ts';

export const LOOKUP_REMEDY =
  'load the path; or, if its files never change: ringload cache rule PATH --freshness immutable; or raise ufs.metadataMaxAgeMs';

/** Each miss needs a look-up anyway. Fewer than these beyond them are not worth a word. */
const NOTED_MIN_COUNT = 10;

export function lookupCostOf({
  path,
  hits,
  misses,
  storeLookups = 0,
}: Pick<PathUsage, 'path' | 'hits' | 'misses' | 'storeLookups'>): string | undefined {
  if (Math.min(hits, storeLookups - misses) < NOTED_MIN_COUNT) return undefined;
  const [lookupText, hitText] = [storeLookups, hits].map((count) => count.toLocaleString('en-US'));
  return `${path} was read through and not loaded, or has files that were written or lost since its load, so hits have waited for a HEAD at the store since the peers started: ${lookupText} HEADs beside ${hitText} hits`;
}
