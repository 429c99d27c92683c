/** What a request for a file says about the record that it needs. Plain values. */
import type { LookupBy } from '../../../base/http/lookup-by.ts';
import { SMALL_FILE_MAX_BYTES } from '../../../base/model/small-file.ts';
import type { AgeBounds } from '../../../cache/evidence/age-bounds.ts';
import type { FileState } from '../../../cache/evidence/state-page.ts';

export interface Wanted {
  readonly by?: LookupBy | undefined;
  /** The store has to have been asked within this time. */
  readonly maxAgeMs?: number | undefined;
  /** The client has this version open. */
  readonly opened?: string | undefined;
  /** The client opens the file, and may then read ranges without naming its version. */
  readonly opens?: boolean | undefined;
}

/**
 * The share of its bound within which the store has to have confirmed the file. The first request of a client that
 * reads in ranges leaves half the bound to the others. Otherwise its own read would begin the renewal that finds a
 * change of long ago, and the client would join two versions.
 */
export function shareFor(
  { path, sizeBytes }: FileState,
  { opens, maxAgeMs }: Wanted,
  bounds: Pick<AgeBounds, 'borderOf'>,
): number {
  if (maxAgeMs !== undefined) return Math.min(1, maxAgeMs / (bounds.borderOf(path).boundMs ?? 1));
  return opens === true && sizeBytes > SMALL_FILE_MAX_BYTES ? 1 / 2 : 1;
}
