/** What clients say of a response of which a peer is not sure. */
import type { Logger } from '../base/logger.ts';

export const MIXED_LISTING =
  'the listing may mix loaded files with a later state of the store: load the path again, or give it a snapshot or a freshness';

const UNSURE_VERSION =
  'the version is that of the store, because members that may have a loaded one do not respond';

export function logCaveats(
  logger: Logger,
  path: string,
  response: { readonly isMixed?: boolean; readonly isUnsure?: boolean },
): void {
  if (response.isMixed) logger.warn(MIXED_LISTING, { path });
  if (response.isUnsure) logger.warn(UNSURE_VERSION, { path });
}
