/**
 * Finds out whether a selection has all its names, with `whole-names.ts`. It counts the guest's own names
 * first, and those of the ring too if that is not enough.
 */
import type { ScanRequest } from '../cache/file-catalog.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { isProved, loadedPathsOf } from '../cluster/state/records/loaded-paths.ts';
import type { FilePage } from '../read/engine/door.ts';
import type { ChangesInForce } from '../versions/changes-in-force.ts';
import type { CopyQuery, OwnCopy } from '../versions/copies/own-copy.ts';
import { requestIn } from '../versions/copies/views.ts';
import { isInForce } from '../versions/decide.ts';
import type { ListedRoot } from '../versions/loads/guest-marks.ts';
import {
  type NameHolders,
  type Wholeness,
  countNames,
  listedIn,
  wholenessOf,
} from '../versions/loads/whole-names.ts';
import type { KeptNames } from './kept-names.ts';

/** A root of which the guest has just taken the ring's records. */
export type TakenRoot = Omit<ListedRoot, 'recordCount'>;

interface Parts {
  readonly state: { readonly current: ClusterState };
  readonly changes: Pick<ChangesInForce, 'standingOf' | 'isWrittenSince'>;
  readonly names: KeptNames;
  readonly ownCopy: OwnCopy;
  readonly listRecords: (request: ScanRequest) => Promise<FilePage>;
}

interface Counted {
  readonly paths: readonly string[];
  readonly space?: string | undefined;
  /** For a snapshot: how many files it has. */
  readonly fileCount?: number;
}

/**
 * Names that are missing because of a free or a load give `unproved`, and not `short`.
 * @throws when a member fails
 */
export async function namesStateOf(
  parts: Parts,
  scope: Counted,
  taken: readonly TakenRoot[],
  queryOf: (root: string) => CopyQuery,
): Promise<Wholeness['state']> {
  const { names, ownCopy, listRecords, changes } = parts;
  const { space } = scope;
  const absent = () => taken.flatMap(({ unanswered }) => unanswered);
  const own = await stateAmong(parts, scope, {
    ranges: (query) => names.ownRanges({ ...query, space }),
    async *pagesIn(root, span) {
      for await (const page of names.pagesIn({ root, space }, span))
        yield page.filter((record) => isInForce(record, changes));
    },
    absent,
  });
  if (own !== 'short' || taken.every(({ except }) => except.length === 0)) return own;
  return stateAmong(parts, scope, {
    ranges: (query) => ownCopy.ranges({ ...query, ...queryOf(query.root), space }),
    pagesIn: (root, span) => listedIn((it) => listRecords(requestIn(space, it)), root, span),
    absent,
  });
}

async function stateAmong(
  { state: { current: state }, changes }: Parts,
  { paths, fileCount }: Counted,
  holders: NameHolders,
): Promise<Wholeness['state']> {
  if (fileCount !== undefined) {
    let count = 0;
    for await ({ fileCount: count } of countNames(paths, holders));
    return count < fileCount ? 'short' : 'whole';
  }
  const isSame = (others: readonly string[]): boolean =>
    others.length === paths.length && others.every((path) => paths.includes(path));
  const load = loadedPathsOf(state)
    .filter(isProved)
    .findLast((it) => isSame(it.paths));
  if (!load || paths.some((path) => changes.isWrittenSince(load.proof, path))) return 'unproved';
  const found = await wholenessOf(load, state, holders);
  return found.state === 'short' && ['load', 'free'].includes(found.cause)
    ? 'unproved'
    : found.state;
}
