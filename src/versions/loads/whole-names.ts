/**
 * The one place that says whether a loaded path still has all its names. It counts them, and compares that
 * with the count of the load. It counts by sums, except in ranges where records differ or files were written.
 */
import type { PeerId } from '../../base/ids.ts';
import type { FileRecord, ScanRequest, Span } from '../../cache/file-catalog.ts';
import { SpanList, cursorBefore, isBefore, isInSpan, nameAfter } from '../../cache/sums/spans.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import {
  type ProvedRecord,
  activeJobsAround,
  loadedPathsOf,
  mayHaveLost,
  touches,
} from '../../cluster/state/records/loaded-paths.ts';
import { isOnRing } from '../../cluster/state/records/member.ts';
import { firstNumberOf } from '../record-order.ts';
import { laterNamesOf } from './later-names.ts';

/** A group of peers whose names can be counted. */
export interface NameHolders {
  /**
   * Ranges that cover all names at and below the root. A range without a sum has to be read with
   * {@link pagesIn}.
   */
  ranges(query: NameQuery): AsyncIterable<Span & { readonly sum?: NameSum }>;
  /** The records in a span, one for each file. */
  pagesIn(root: string, span: Span): AsyncIterable<readonly FileRecord[]>;
  /** The members whose names have been left out so far. */
  absent(): Iterable<PeerId>;
}

export interface NameQuery {
  readonly root: string;
  /** If this is true for a range, the range has to come without a sum, so that its names are read. */
  readonly needsNames?: (span: Span, sum: NameSum) => boolean;
}

export interface NameSum {
  readonly fileCount: number;
  /** This field and the next are the highest values among the records. */
  readonly firstNumber: number;
  readonly afterFree: number;
}

/**
 * Why names are missing.
 * - `silence`: a member that is not down has not responded.
 * - `load`: a load that has not succeeded yet may have removed them, because the store has deleted them.
 * - `free`: a free may have taken them.
 * - `loss`: none of these.
 */
type Cause = 'silence' | 'load' | 'free' | 'loss';

/** `unproved`: later writes or loads may explain a difference between the counts, or hide one. */
export type Wholeness =
  | { readonly state: 'whole' | 'unproved' }
  | { readonly state: 'short'; readonly lackingCount: number; readonly cause: Cause };

const UNPROVED: Wholeness = { state: 'unproved' };
const NO_NAMES: NameSum = { fileCount: 0, firstNumber: 0, afterFree: 0 };
/** Most spans that differ have a single name, so pages begin small. */
const PAGE = { firstCount: 32, factor: 8, maxCount: 1000 };

/**
 * Counts the names of a load. A file that was written through a peer since the load counts as present.
 * @param isOver if it returns true, the count ends as `unproved`
 * @throws what the source throws
 */
export async function wholenessOf(
  load: ProvedRecord,
  state: ClusterState,
  source: NameHolders,
  isOver?: () => boolean,
): Promise<Wholeness> {
  const { paths, proof } = load;
  const { written, replaced, directories } = laterNamesOf(load, state.changes);
  const leftOut = new Set(proof.leftOut?.map(({ path }) => path));
  // Only the load's own files count, because any other file could make up for a lost one.
  const counts = ({ path, loadedBy }: FileRecord): boolean =>
    !leftOut.has(path) &&
    !replaced.has(path) &&
    (written.has(path) ? loadedBy === load.jobId : loadedBy !== undefined);
  const wantedCount = load.fileCount - [...replaced].filter((path) => !leftOut.has(path)).length;
  let found = NO_NAMES;
  for await (found of countNames(paths, source, [...leftOut, ...written.keys()], counts))
    if (found.fileCount > wantedCount || isOver?.()) return UNPROVED;
  const later = loadedPathsOf(state).filter(
    (other) => other.number > load.number && paths.some((path) => touches(other.paths, path)),
  );
  const unfinished = later.filter((other) => other.state !== 'SUCCEEDED');
  const absent = [...source.absent()];
  if (found.fileCount === wantedCount) {
    // A name from a later load may make up for a lost one, and only a run that succeeds tells how many it has
    // added. Such a name may also be among the replaced ones, which lowers the wanted count.
    const mayHide =
      absent.length + unfinished.length > 0 || (proof.addedCount > 0 && mayHaveLost(load, state));
    const mayHaveLater = found.firstNumber > load.number || (later.length > 0 && replaced.size > 0);
    return mayHide && mayHaveLater ? UNPROVED : { state: 'whole' };
  }
  const isRemovalUnfinished = later.length > 0 && later.length === unfinished.length;
  const missingCount = wantedCount - found.fileCount;
  const lackingCount = missingCount - (isRemovalUnfinished ? 0 : proof.removedCount);
  // A write does not always know that it has replaced a loaded file, so each write may explain one missing
  // name.
  if (directories.length > 0 || lackingCount <= written.size - replaced.size) return UNPROVED;
  const short = (cause: Cause): Wholeness => ({ state: 'short', lackingCount, cause });
  if (absent.flatMap((id) => state.members.get(id) ?? []).some(isOnRing)) return short('silence');
  const mayRemove = (path: string): boolean =>
    activeJobsAround(state, path).some(({ spec }) => spec.index === undefined);
  if (missingCount <= proof.removedCount || paths.some(mayRemove)) return short('load');
  return short(proof.lastFree > found.afterFree ? 'free' : 'loss');
}

/**
 * Counts names, and yields the running total. The last value is the result.
 * @param named the paths of loaded files for which `counts` may be false
 */
export async function* countNames(
  roots: readonly string[],
  source: NameHolders,
  named: readonly string[] = [],
  counts: (record: FileRecord) => boolean = () => true,
): AsyncGenerator<NameSum> {
  const exceptions = new SpanList<Span>();
  for (const path of named) exceptions.put({ from: path, to: nameAfter(path) });
  const needsNames = (span: Span, { fileCount }: NameSum): boolean =>
    fileCount > 0 && exceptions.overlapping(span).length > 0;
  let total = NO_NAMES;
  for (const root of roots) {
    for await (const range of source.ranges({ root, needsNames })) {
      if (range.sum) yield (total = plus(total, range.sum));
      for await (const page of range.sum ? [] : source.pagesIn(root, range))
        yield (total = plus(total, nameSumOf(page.filter(counts))));
    }
  }
}

export function nameSumOf(records: readonly FileRecord[]): NameSum {
  return {
    fileCount: records.length,
    firstNumber: Math.max(0, ...records.map(firstNumberOf)),
    afterFree: Math.max(0, ...records.map(({ afterFree = 0 }) => afterFree)),
  };
}

/** The pages of a listing whose paths are in a span. */
export async function* listedIn(
  list: (request: ScanRequest) => Promise<{ files: readonly FileRecord[]; next?: string }>,
  root: string,
  span: Span,
): AsyncGenerator<readonly FileRecord[]> {
  for (let after = cursorBefore(root, span), limit = PAGE.firstCount; ;) {
    const { files, next = span.to } = await list({ root, after, before: span.to, limit });
    yield files.filter(({ path }) => isInSpan(span, path));
    if (!isBefore(next, span.to)) return;
    [after, limit] = [next, Math.min(PAGE.maxCount, PAGE.factor * limit)];
  }
}

function plus(a: NameSum, b: NameSum): NameSum {
  return {
    fileCount: a.fileCount + b.fileCount,
    firstNumber: Math.max(a.firstNumber, b.firstNumber),
    afterFree: Math.max(a.afterFree, b.afterFree),
  };
}
