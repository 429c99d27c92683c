/** Checks that the listings which readers get are of one state. */
import { shell } from '../../base/text/shell.ts';
import type { CheckResult } from '../../contract/values.ts';
import { note, wrong } from '../../findings/check.ts';
import type { MixedListings } from '../../read/engine/listing/mixed-listings.ts';

/** Less than a member waits for its guest. A path that is not cleared by then is a failure. */
const RESPONSE_MS = 4000;

export async function checkListings(
  listings: MixedListings,
  isLight: boolean,
): Promise<readonly CheckResult[]> {
  return (await listings.find({ waitMs: RESPONSE_MS, isLight })).map((found) => {
    const { path } = found;
    const text = `listings of ${path} can mix its loaded files with a later state of the store`;
    const load = shell`ringload load ${path}`;
    const follow = shell`ringload cache rule ${path} --freshness always`;
    const remedy = `load it again (${load}), keep one state (${load} --snapshot), or follow the store (${follow})`;
    const failure = (rest: string): CheckResult => ({
      ...wrong('listings', text + rest, remedy),
      path,
    });
    if (found.kind === 'broken') return failure(`, which has dropped ${found.dropped}`);
    if (found.kind === 'unknown') return failure(`; the search for dropped files ${found.reason}`);
    const when = found.ageMs < 1000 ? '' : ` ${String(Math.round(found.ageMs / 1000))} s ago`;
    const change = found.lacks === 'dropped' ? 'append' : 'deletion';
    const rest = `no ${found.lacks} file was seen${when}, so it may be a sound ${change}`;
    return { ...note('listings', `${text}; ${rest}`, remedy), path };
  });
}
