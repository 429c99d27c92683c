/** What clients say of a response that a peer has marked. */
import type { Logger } from '../base/logger.ts';

export const MIXED_LISTING =
  'the listing may mix loaded files with a later state of the store: load the path again, or give it a snapshot or a freshness';

const UNSURE_VERSION =
  'the version is that of the store, because members that may have a loaded one do not respond';

export function logCaveats(
  logger: Logger,
  path: string,
  marks: { readonly isMixed?: boolean; readonly isUnsure?: boolean },
): void {
  if (marks.isMixed) logger.warn(MIXED_LISTING, { path });
  if (marks.isUnsure) logger.warn(UNSURE_VERSION, { path });
}
