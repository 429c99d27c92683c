/**
 * Finds the files of a load or a snapshot that lack bytes or copies, and fetches those of a snapshot from the
 * store. The leader asks all members, and each goes through its own records, one page for each request. Of a
 * plain load, it reads only the shelves in which a first segment is missing, or a file has several segments.
 */
import type { Call } from '../base/calls/peer-call.ts';
import { type Clock, pollUntil } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import type { JobId, PeerId } from '../base/ids.ts';
import { namesOf } from '../base/model/load-filters.ts';
import { withPart } from '../base/model/part.ts';
import { StopController, type StopSignal } from '../base/stop-signal.ts';
import { type Span, type FileRecord, nameOf } from '../cache/file-catalog.ts';
import { hashSegmentKey } from '../cache/index/key-hash.ts';
import { type SegmentCache, segmentKeyOf } from '../cache/segment-cache.ts';
import { recordsIn } from '../cache/sums/shelves.ts';
import { nameAfter } from '../cache/sums/spans.ts';
import type { ReplicatedState } from '../cluster/membership/consensus/replicated-state.ts';
import { loadedPathsOf, type PathRecord } from '../cluster/state/records/loaded-paths.ts';
import { segmentCountOf } from '../repair/copy-plan.ts';
import { spanIn } from '../repair/differences.ts';
import type { RepairLoop } from '../repair/repair-loop.ts';
import type { Refusal, RepairNetwork } from '../repair/repair-network.ts';
import { type PageOptions, PageRepair, checkOf } from '../repair/repair-page.ts';
import { RepairProgress } from '../repair/repair-progress.ts';
import type { MarkTable } from '../versions/loads/mark-table.ts';
import type { OwnSums } from '../versions/sums/own-sums.ts';

export interface MendRequest {
  readonly root: string;
  readonly span: Span;
  readonly jobId: JobId;
  /** The space of a snapshot. Absent: the plain files of the job's load are meant. */
  readonly space?: string | undefined;
  /** `fetch` also restores what `count` finds, but only for a snapshot. */
  readonly task: 'count' | 'fetch';
  readonly epoch: number;
}

/** One example of each kind. */
export interface Lacks {
  /** A file with bytes that no cache has. */
  missing?: string | undefined;
  /** A file with too few copies. */
  thin?: string | undefined;
  refusal?: Refusal | undefined;
}

export interface MendReply extends Readonly<Lacks> {
  /** The name at which the next request goes on. */
  readonly next: string;
}

export interface PathMenderOptions {
  readonly pages: PageOptions;
  readonly sums: Pick<OwnSums, 'shelves' | 'kindOf'>;
  readonly cache: Pick<SegmentCache, 'hashed'>;
  readonly state: ReplicatedState;
  readonly changes: { readonly loadMarks: Pick<MarkTable, 'names' | 'takes'> };
  readonly loop: RepairLoop;
  readonly clock: Clock;
}

export interface Mending {
  readonly call: Call<MendRequest, MendReply>;
  readonly peers: readonly PeerId[];
  readonly signal?: StopSignal;
}

interface Page extends Pick<MendReply, 'next'> {
  readonly records: readonly FileRecord[];
}

/** The most records, segments or shelves that one request deals with. */
const PAGE_COUNT = 1000;
/** How long a member waits until it has the ring and the load that the leader's request names. */
const LAG_MAX_MS = 1000;

/**
 * The leader's part: has all these peers go through a span, and adds what they find to `found`. A count ends at
 * the first missing file.
 * @throws if a peer fails
 */
export async function mendAtAll(
  { call, peers, signal }: Mending,
  request: MendRequest,
  found: Lacks,
): Promise<void> {
  const { from, to } = request.span;
  const asked = peers.map(async (peer) => {
    for (let next = from; next !== to && !(request.task === 'count' && found.missing);) {
      signal?.throwIfAborted();
      const reply = await call.ask(peer, { ...request, span: { from: next, to } });
      found.missing ??= reply.missing;
      found.thin ??= reply.thin;
      found.refusal ??= reply.refusal;
      ({ next } = reply);
    }
  });
  await Promise.allSettled(asked);
  await Promise.all(asked);
}

/** A member's part. @throws overloaded if this member has another state of the cluster */
export async function mendPath(
  options: PathMenderOptions,
  request: MendRequest,
): Promise<MendReply> {
  const { state, clock, loop, pages } = options;
  const { jobId, space, task, epoch } = request;
  const loadOf = (): PathRecord | undefined =>
    loadedPathsOf(state.current).findLast((load) => load.jobId === jobId);
  const isCurrent = (): boolean => pages.placement().epoch === epoch && !!(space ?? loadOf());
  await pollUntil(clock, LAG_MAX_MS, isCurrent);
  if (!isCurrent())
    throw new RingloadError('overloaded', 'this peer has another state of the cluster');
  const load = space === undefined ? loadOf() : undefined;
  const care = load ? 'count' : task;
  if (care === 'fetch') await loop.giveWay();
  const { records, next } = cut(
    await (load ? plainPage(options, request, load) : snapshotPage(options, request)),
  );
  const repair = new PageRepair(load ? pages : relyingOnCopies(pages), care, {
    ring: pages.placement(),
    signal: new StopController(),
    progress: new RepairProgress(),
    fullPeers: new Set(),
  });
  const { missingCounts, thin, refusal } = await repair.run(
    records.map((record) => ({ record, targets: [], plans: true })),
  );
  const [missing] = missingCounts.entries().find(([, count]) => count > 0) ?? [];
  return { next, missing: missing?.path, thin, refusal };
}

/**
 * One page of the files to check: those whose first segment this member lacks, and those with several
 * segments of which it is the first home.
 */
async function plainPage(
  options: PathMenderOptions,
  { root, span }: MendRequest,
  load: PathRecord,
): Promise<Page> {
  const { sums, cache, changes } = options;
  const { self, catalog, placement } = options.pages;
  const [segments, ring] = [await cache.hashed(), placement()];
  const isOpen = (record: FileRecord): boolean =>
    (record.sizeBytes > 0 && !segments.has(hashSegmentKey(segmentKeyOf(record, 0)))) ||
    (segmentCountOf(record) > 1 && checkOf(record, ring, self).plans === true);
  const isAsked = askedBy(load, changes.loadMarks);
  const records: FileRecord[] = [];
  let [shelfCount, readCount] = [0, 0];
  const shelves =
    span.to === nameAfter(root) ? [await sums.shelves.at(root)] : sums.shelves.within(root, span);
  for await (const { sum, ...shelf } of shelves) {
    if (sum.hasLaterSegments || sum.lackCountIn(segments) > 0) {
      const page = await recordsIn((it) => catalog.scan(it), root, shelf, PAGE_COUNT);
      // A later load with `--fit` may have given the record another part.
      for (const record of page)
        if (isOpen(record) && isAsked(record) && sums.kindOf(record).isInForce)
          records.push(withPart(record, load.part));
      readCount += page.length;
    }
    if (Math.max(++shelfCount, readCount) >= PAGE_COUNT) return { records, next: shelf.to };
  }
  return { records, next: span.to };
}

/**
 * Makes a test for whether the load has asked for the bytes of a file, in this version or an earlier one. If its
 * paths and filters do not tell, each file counts that was last loaded by it, or later.
 */
function askedBy(
  { paths, filters, number }: PathRecord,
  marks: PathMenderOptions['changes']['loadMarks'],
): (record: FileRecord) => boolean {
  const byName = { paths, filters: namesOf(filters ?? {}) };
  return (record) =>
    record.loadedBy !== undefined &&
    marks.names(byName, record) &&
    (filters ? marks.takes({ filters }, record) : (record.loadNumber ?? 0) >= number);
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
  return first ? { records: records.slice(0, end), next: first.path } : page;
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
