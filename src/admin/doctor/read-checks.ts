/** Checks what readers get: that cached bytes do not wait for the under store, and that listings are of one state. */
import { groupBy } from '../../base/collections/group-by.ts';
import { LOOKUP_REMEDY, lookupCostOf } from '../../http/contract/lookup-cost.ts';
import type { CheckResult } from '../../http/contract/services.ts';
import { NO_READS, sumOfReads, type ReadBook } from '../../retention/usage/read-book.ts';
import { note, wrong } from './check.ts';
import type { MixedListings } from '../../read/engine/listing/mixed-listings.ts';
import { shellWord } from '../../base/text/shell-word.ts';

const SHOWN_MAX_COUNT = 10;

export function checkLookups(book: Pick<ReadBook, 'all' | 'lookups'>): readonly CheckResult[] {
  const readsAt = groupBy(book.all(), ({ path }) => [path]);
  const mostFirst = book.lookups().sort((a, b) => b.count - a.count);
  const notes = mostFirst.flatMap(({ path, count: storeLookups }) => {
    const reads = (readsAt.get(path) ?? []).reduce(sumOfReads, NO_READS);
    const text = lookupCostOf({ ...reads, path, storeLookups });
    return text === undefined
      ? []
      : { ...note('reads', `${text} on one peer`, LOOKUP_REMEDY), path };
  });
  return notes.slice(0, SHOWN_MAX_COUNT);
}

/** Less than a member waits for its guest. A path that is not cleared by then is a failure. */
const RESPONSE_MS = 4000;

export async function checkListings(
  listings: MixedListings,
  isLight: boolean,
): Promise<readonly CheckResult[]> {
  return (await listings.find({ waitMs: RESPONSE_MS, isLight })).map((found) => {
    const { path } = found;
    const text = `listings of ${path} can mix its loaded files with a later state of the store`;
    const word = shellWord(path);
    const remedy = `load it again (ringload load ${word}), keep one state (ringload load ${word} --snapshot), or follow the store (ringload cache rule ${word} --freshness always)`;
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
