/** The stream of changes as a caller with paths of its own may see it. */
import type { FileChanges } from '../../../contract/values.ts';
import { mayUse, partsOf, type Principal } from '../../../read/rights/principal.ts';

/** It has every field, so that a new one does not compile until it is judged here. */
type Judged = { readonly [Name in keyof Required<FileChanges>]: FileChanges[Name] };

/**
 * Ends when the caller gets other paths. A client then opens a new stream, and looks all names up again.
 * A line without news stays, because it tells that the peer is there.
 */
export async function* changesFor(
  caller: Principal,
  lines: AsyncIterable<FileChanges>,
  hasOtherPaths: () => boolean,
): AsyncGenerator<Judged> {
  for await (const line of lines) {
    if (hasOtherPaths()) return;
    yield lineFor(caller, line);
  }
}

/** Of a change or rule above its own paths, a caller is told as if it were at those paths. */
function lineFor(caller: Principal, line: FileChanges): Judged {
  const own = (path: string): readonly string[] => partsOf(caller, path);
  return {
    isCutOff: line.isCutOff,
    ring: line.ring,
    patienceMs: line.patienceMs,
    guest: line.guest,
    // Of two rules for one path the later one counts, so the outer one comes first.
    freshness: line.freshness
      ?.toSorted((a, b) => a.path.length - b.path.length)
      .flatMap(({ path, value }) => own(path).map((part) => ({ path: part, value }))),
    // A mount recognises these by id and path, so the path stays the same for all callers and releases.
    refetched: unlessEmpty(line.refetched?.filter(({ path }) => own(path).length > 0)),
    changed: unlessEmpty(line.changed?.flatMap(own)),
    appended: unlessEmpty(line.appended?.filter(({ path }) => mayUse(caller, path))),
  };
}

function unlessEmpty<T>(items: readonly T[] | undefined): readonly T[] | undefined {
  return items?.length === 0 ? undefined : items;
}
