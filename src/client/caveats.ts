/** What clients say of a response of which a peer is not sure. */
import type { Logger } from '../base/logger.ts';

const UNSURE_VERSION =
  'the version is that of the store, because members that may have a loaded one do not respond';

export function logCaveats(
  logger: Logger,
  path: string,
  response: { readonly isUnsure?: boolean },
): void {
  if (response.isUnsure) logger.warn(UNSURE_VERSION, { path });
}
