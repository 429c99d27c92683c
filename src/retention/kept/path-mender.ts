/**
 * A member's part in counting and restoring a loaded path (`path-care.ts`). The member goes through its own
 * records, one page for each request. It reads only the shelves in which a first segment is missing, or a
 * file has several segments.
 */
import { type Clock, pollUntil } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { JobId } from '../../base/ids.ts';
import { StopController } from '../../base/stop-signal.ts';
import { type Span, type FileRecord, nameOf } from '../../cache/file-catalog.ts';
import { hashSegmentKey } from '../../cache/index/key-hash.ts';
import { type SegmentCache, segmentKeyOf } from '../../cache/segment-cache.ts';
import { recordsIn } from '../../cache/sums/shelves.ts';
import { nameAfter } from '../../cache/sums/spans.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import { loadedPathsOf, type PathRecord } from '../../cluster/state/records/loaded-paths.ts';
import { segmentCountOf } from '../../repair/copy-plan.ts';
import { spanIn } from '../../repair/differences.ts';
import type { RepairLoop } from '../../repair/repair-loop.ts';
import type { Refusal } from '../../repair/repair-network.ts';
import type { RepairNetwork } from '../../repair/repair-network.ts';
import { type PageOptions, PageRepair, checkOf } from '../../repair/repair-page.ts';
import { RepairProgress } from '../../repair/repair-progress.ts';
import type { CompileFilters } from '../../versions/loads/mark-table.ts';
import type { Witnesses } from '../../versions/loads/witnesses.ts';
import {
  bytesWantedBy,
  type FileSum,
  fileSumOf,
  laterThan,
  mayHaveTaken,
  takenBy,
  takerOf,
} from './load-files.ts';
import type { Testimony } from './name-verdict.ts';
import {
  bringBack,
  testify,
  type LossFacts,
  type WitnessedNamesOptions,
} from './witnessed-names.ts';
import { firstNumberOf } from '../../versions/record-order.ts';
import type { OwnSums } from '../../versions/sums/own-sums.ts';
import { withCopiesOf } from '../../base/model/copies.ts';
import { namesOf } from '../../base/model/load-filters.ts';
import { WHOLE_PART, withPart } from '../../base/model/part.ts';
import { othersAt } from '../../cluster/state/narrow-pins.ts';
import type { ReplicatedState } from '../../cluster/membership/consensus/replicated-state.ts';

export interface MendRequest {
  readonly root: string;
  readonly span: Span;
  readonly jobId: JobId;
  /** The space of a snapshot. Absent: the plain files of the job's load are meant. */
  readonly space?: string | undefined;
  /** Only pinned files are meant. */
  readonly isKept: boolean;
  /**
   * What the member has to do.
   * - `count`: find files that lack bytes or copies.
   * - `fetch`: also restore these.
   * - `names`: bring back the lost records of which it is the witness.
   * - `testify`, from cluster format 10 on: only count those lost records.
   * - `sum`, from cluster format 10 on: add up the records that are not later than the load, if it is their
   *   first home.
   */
  readonly task: 'count' | 'fetch' | 'names' | 'testify' | 'sum';
  /** What the leader knows of the loss. Absent: only versions that the store has now come back. */
  readonly facts?: LossFacts | undefined;
  readonly epoch: number;
}

/** Files that lack bytes, and that restoring does not fetch. Each field has one example of its kind. */
export interface LeftFiles {
  /** A version from after the load, which a load with `--metadata-only` or `--fit` may have brought. */
  readonly unasked?: string | undefined;
  /** A version from after the load, which another principal has loaded below the pin of a team with `maxKept`. */
  readonly foreign?: string | undefined;
  /**
   * An earlier version that may or may not belong to the load. A later partial load has made it impossible to
   * tell.
   */
  readonly unknown?: string | undefined;
}

export interface MendReply extends LeftFiles {
  /** The name at which the next request goes on. */
  readonly next: string;
  /** `missing` is a file with bytes that no cache has, and `thin` is a file with too few copies. */
  readonly missing?: string | undefined;
  readonly thin?: string | undefined;
  readonly sum?: FileSum | undefined;
  readonly refusal?: Refusal | undefined;
  readonly testimony?: Testimony | undefined;
}

export interface PathMenderOptions {
  readonly pages: PageOptions;
  readonly sums: Pick<OwnSums, 'shelves' | 'kindOf'>;
  readonly cache: Pick<SegmentCache, 'hashed'>;
  readonly state: ReplicatedState;
  readonly witnesses: Pick<Witnesses, 'isKept'>;
  readonly witnessed: WitnessedNamesOptions;
  readonly compileFilters: CompileFilters;
  readonly loop: RepairLoop;
  readonly clock: Clock;
}

interface Page extends Pick<MendReply, 'next'> {
  readonly records: readonly FileRecord[];
  /** The records whose bytes are not fetched. */
  readonly unasked?: ReadonlySet<FileRecord>;
  /** The records of which the load may have asked for more bytes than are fetched. */
  readonly unsure?: ReadonlySet<FileRecord>;
}

/** The most records, segments or shelves that one request deals with. */
const PAGE_COUNT = 1000;
/** How long a member waits until it has the ring and the load that the leader's request names. */
const LAG_MAX_MS = 1000;

/** @throws overloaded if this member has another state of the cluster */
export async function mendPath(
  options: PathMenderOptions,
  request: MendRequest,
): Promise<MendReply> {
  const { state, clock, witnesses, witnessed, loop } = options;
  const { placement } = options.pages;
  const { root, span, jobId, space, task, epoch, facts } = request;
  const loadOf = (): PathRecord | undefined =>
    loadedPathsOf(state.current).findLast((load) => load.jobId === jobId);
  const isCurrent = (): boolean => placement().epoch === epoch && !!(space ?? loadOf());
  await pollUntil(clock, LAG_MAX_MS, isCurrent);
  if (!isCurrent())
    throw new RingloadError('overloaded', 'this peer has another state of the cluster');
  const load = space === undefined ? loadOf() : undefined;
  if (task !== 'count') await loop.giveWay();
  if (task === 'names' || task === 'testify') {
    const isOfLoad = load && takerOf(options, load);
    const takes = (record: FileRecord): boolean =>
      isOfLoad?.(record) !== false && (!request.isKept || witnesses.isKept(record.path));
    if (task === 'testify') return testify(witnessed, { root, span, takes, facts });
    // A witness is not told when a later load gives the file several copies, so take the copies from the
    // load.
    const asLoaded = (record: FileRecord): FileRecord => ({
      ...(load?.filters && firstNumberOf(record) <= load.number
        ? withCopiesOf(record, load)
        : record),
      loadedBy: loaderOf(state.current, record) ?? jobId,
    });
    const { next, gone } = await bringBack(witnessed, { root, span, takes, facts }, asLoaded);
    return { next, refusal: gone === undefined ? undefined : { path: gone, result: 'gone' } };
  }
  if (task === 'sum') return load ? sumPage(options, request, load) : { next: span.to };
  const { records, unasked, unsure, next } = cut(
    await (load ? plainPage(options, request, load) : snapshotPage(options, request)),
  );
  const asked = records.filter((record) => !unasked?.has(record));
  const { lacking, ...found } = await careFor(options.pages, asked, task);
  const open = task === 'count' ? records.filter((record) => unsure?.has(record)) : [];
  const left = load && (await leftAmong(options, request, load, open));
  return { ...found, ...left, next, missing: lacking[0]?.path };
}

/** Finds out which of these files lack bytes, and gives an example for each reason why they are not fetched. */
async function leftAmong(
  { pages, state }: PathMenderOptions,
  { isKept }: MendRequest,
  load: PathRecord,
  records: readonly FileRecord[],
): Promise<LeftFiles> {
  const wanted = new Map(records.map((record) => [withPart(record, load.part), record]));
  const { lacking } = await careFor(pages, [...wanted.keys()], 'count');
  const isLater = laterThan(state.current, load);
  const left: { -readonly [Kind in keyof LeftFiles]: string } = {};
  for (const record of lacking.map((it) => wanted.get(it) ?? it)) {
    const isForeign = isKept && record.part === undefined && pages.pins().otherJobOf(record);
    if (isLater(record)) left[isForeign ? 'foreign' : 'unasked'] ??= record.path;
    else left.unknown ??= record.path;
  }
  return left;
}

async function careFor(
  pages: PageOptions,
  records: readonly FileRecord[],
  care: 'count' | 'fetch',
): Promise<Pick<MendReply, 'thin' | 'refusal'> & { readonly lacking: readonly FileRecord[] }> {
  const { missingCounts, thin, refusal } = await new PageRepair(relyingOnCopies(pages), care, {
    ring: pages.placement(),
    signal: new StopController(),
    progress: new RepairProgress(),
    fullPeers: new Set(),
  }).run(records.map((record) => ({ record, targets: [], plans: true })));
  const lacking = [...missingCounts].flatMap(([record, count]) => (count > 0 ? record : []));
  return { refusal, thin, lacking };
}

/**
 * The job to which a restored record is credited, which a witness does not know. It matters below a team's
 * pin, which does not keep what others have loaded.
 */
function loaderOf(state: ClusterState, record: FileRecord): JobId | undefined {
  const others = othersAt(state, record.path);
  if (!others || firstNumberOf(record) <= others.afterChange) return undefined;
  return (
    loadedPathsOf(state).find(({ number }) => number === record.loadNumber)?.jobId ??
    others.ids.at(-1)
  );
}

/**
 * One page of the files to check: those whose first segment this member lacks, and those with several
 * segments of which it is the first home.
 */
async function plainPage(
  options: PathMenderOptions,
  { root, span, isKept }: MendRequest,
  load: PathRecord,
): Promise<Page> {
  const { sums, cache } = options;
  const { self, catalog, placement, pins } = options.pages;
  const [segments, ring] = [await cache.hashed(), placement()];
  const state = options.state.current;
  const [takes, wantsBytes] = [takerOf(options, load), bytesWantedBy(options, state, load, root)];
  const isOpen = (record: FileRecord): boolean =>
    (record.sizeBytes > 0 && !segments.has(hashSegmentKey(segmentKeyOf(record, 0)))) ||
    (segmentCountOf(record) > 1 && checkOf(record, ring, self).plans === true);
  // A later load with `--fit` may have narrowed the record's part, but the files of this load need all their
  // bytes.
  const [wasTaken, isLater] = [takenBy(state, load), laterThan(state, load)];
  const asLoaded = (it: FileRecord): FileRecord => (wasTaken(it) ? withPart(it) : it);
  // A later version may have a size that the filters leave out.
  const hasName = takerOf(options, { ...load, filters: namesOf(load.filters ?? {}) });
  const isMeant = (record: FileRecord): boolean =>
    record.loadedBy !== undefined &&
    (isLater(record) ? hasName(record) : takes(record)) &&
    sums.kindOf(record).isInForce &&
    (!isKept || pins().has(record.path));
  const records: FileRecord[] = [];
  const [unasked, unsure] = [new Set<FileRecord>(), new Set<FileRecord>()];
  let [shelfCount, readCount] = [0, 0];
  const shelves =
    span.to === nameAfter(root) ? [await sums.shelves.at(root)] : sums.shelves.within(root, span);
  for await (const { sum, ...shelf } of shelves) {
    if (sum.hasLaterSegments || sum.lackCountIn(segments) > 0) {
      const page = await recordsIn((it) => catalog.scan(it), root, shelf, PAGE_COUNT);
      for (const record of page.filter((it) => isOpen(it) && isMeant(it))) {
        const isOwn = takes(record) && !(isKept && pins().otherJobOf(record));
        const isAsked = isOwn && wantsBytes(record);
        const meant = asLoaded(record);
        const getsLess = !isAsked || (meant.part ?? WHOLE_PART) < (load.part ?? WHOLE_PART);
        const isUnsure = getsLess && (isLater(record) || (isOwn && mayHaveTaken(load, record)));
        if (!isAsked && !isUnsure) continue;
        records.push(meant);
        if (!isAsked) unasked.add(meant);
        if (isUnsure) unsure.add(meant);
      }
      readCount += page.length;
    }
    if (Math.max(++shelfCount, readCount) >= PAGE_COUNT)
      return { records, unasked, unsure, next: shelf.to };
  }
  return { records, unasked, unsure, next: span.to };
}

async function sumPage(
  options: PathMenderOptions,
  { root, span }: MendRequest,
  load: PathRecord,
): Promise<MendReply> {
  const { self, catalog, placement } = options.pages;
  const page = await recordsIn((it) => catalog.scan(it), root, span, PAGE_COUNT);
  const [takes, isLater] = [takerOf(options, load), laterThan(options.state.current, load)];
  const [last, ring] = [page[PAGE_COUNT - 1], placement()];
  const counts = (it: FileRecord): boolean =>
    it.loadedBy !== undefined &&
    !isLater(it) &&
    takes(it) &&
    options.sums.kindOf(it).isInForce &&
    checkOf(it, ring, self).plans === true;
  return { sum: fileSumOf(page.filter(counts)), next: last ? nameAfter(last.path) : span.to };
}

async function snapshotPage(
  { pages: { self, catalog, placement } }: PathMenderOptions,
  { root, span, space = '' }: MendRequest,
): Promise<Page> {
  const page = await recordsIn(
    (it) => catalog.scan(it),
    nameOf({ path: root, space }),
    spanIn(space, span),
    PAGE_COUNT,
  );
  const [last, ring] = [page[PAGE_COUNT - 1], placement()];
  const records = page.filter((record) => checkOf(record, ring, self).plans);
  return { records, next: last ? nameAfter(last.path) : span.to };
}

/** Shortens a page to about `PAGE_COUNT` segments, so that a request for large files ends within its deadline. */
function cut(page: Page): Page {
  const { records } = page;
  let count = 0;
  const end = records.findIndex((record) => (count += segmentCountOf(record)) >= PAGE_COUNT) + 1;
  const first = end > 0 && records[end];
  return first ? { ...page, records: records.slice(0, end), next: first.path } : page;
}

/**
 * Makes each question about a copy also tell its holder to revive the copy if it is retired. A peer retires a
 * segment if no home has its record and the store has another version. When the record comes back, such a
 * copy may count only if it is protected again.
 */
function relyingOnCopies(pages: PageOptions): PageOptions {
  const holds: RepairNetwork['holds'] = (peer, keys) =>
    pages.network.holds(
      peer,
      keys.map((key) => ({ ...key, isCounted: true })),
    );
  return { ...pages, network: { ...pages.network, holds } };
}
