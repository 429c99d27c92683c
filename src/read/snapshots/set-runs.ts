/**
 * The share of the snapshot directories in one page of a listing. A path may have thousands of them below it,
 * so they are asked in the order of their names, and only until the page is full.
 */
import { type PublishedSet, isPublished } from '../../cluster/state/snapshots/snapshot-record.ts';
import type { SnapshotSets } from '../../cluster/state/snapshots/snapshot-sets.ts';
import { groupOf, HIGHEST } from '../../stores/browse.ts';
import type { Named, Run } from './runs.ts';
import type { BrowseRequest } from '../../stores/under-store.ts';

type Request = Pick<BrowseRequest, 'prefix' | 'delimiter' | 'after' | 'limit'>;

/** So many directories are asked at once. */
const BATCH_COUNT = 16;

/** Runs for `mergeRuns`, with all names that the sets have on the page. */
export async function runsOfSets<Item extends Named>(
  sets: SnapshotSets,
  request: Request,
  runOf: (set: PublishedSet) => Promise<Run<Item>>,
): Promise<Run<Item>[]> {
  const { prefix, limit } = request;
  /** All sets in a group show the same name, so the first one with a file is enough. */
  const runOfGroup = async (group: string): Promise<Run<Item>> => {
    for (const set of group === request.after ? [] : sets.named(group, request.after)) {
      const run = await runOf(set);
      if (run.items.length > 0 || run.end !== undefined) return run;
    }
    return { items: [] };
  };
  const runs: Run<Item>[] = [];
  let after = request.after ?? '';
  let next = sets.named(prefix, after).next().value;
  for (let count = 0; next && count < limit;) {
    const batch: Promise<Run<Item>>[] = [];
    while (next && batch.length < BATCH_COUNT) {
      const own = `${next.root}/`;
      const group = own.startsWith(prefix) ? groupOf(own, request) : undefined;
      batch.push(group === undefined ? runOf(next) : runOfGroup(group));
      after = (group ?? own) + HIGHEST;
      next = firstBehind(sets, prefix, after);
    }
    for (const run of await Promise.all(batch)) {
      runs.push(run);
      count += run.end === undefined ? run.items.length : limit;
    }
  }
  if (!next) return runs;
  const files = await Promise.all(rootsThatBegin(sets, prefix, after).map(runOf));
  return [...runs, ...files, { items: [], end: after }];
}

function firstBehind(sets: SnapshotSets, prefix: string, path: string): PublishedSet | undefined {
  for (const set of sets.named(prefix, path)) if (!path.startsWith(`${set.root}/`)) return set;
  return undefined;
}

/** A root may be a file. `a` comes before `a-b/c`, although the files below `a` would come after it. */
function rootsThatBegin(sets: SnapshotSets, prefix: string, path: string): PublishedSet[] {
  const found: PublishedSet[] = [];
  for (let end = prefix.length; end < path.length; end++) {
    const set = path.charAt(end) < '/' && sets.get(path.slice(0, end));
    if (set && isPublished(set)) found.push(set);
  }
  return found;
}
