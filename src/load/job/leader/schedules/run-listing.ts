/**
 * The listing of the first pass of a schedule's job. It notes its sums for the next run.
 *
 * If few ranges of paths have changed, the pass *inherits* the rest from the last job and lists only
 * these ranges. The owners let the pass hold all that the last job held, and then release the files of
 * the changed ranges. The pass begins with the last certificate, less what they have released.
 *
 * The verdict compares that with the owners' inventories as in any job, so it proves as much. Whatever
 * is lost meanwhile, or left over from an inheritance that has failed, makes them differ, and the next
 * pass looks at every file.
 *
 * A snapshot needs a record of its own for every file, so it inherits only names (`snapshot-listing.ts`).
 */
import { errorFields } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import type { Logger } from '../../../../base/logger.ts';
import type {
  ExpectedInventory,
  JobRecord,
  LeftOut,
} from '../../../../cluster/state/records/job-record.ts';
import { comparePaths } from '../../../../stores/path.ts';
import type { ListPage } from '../../../../stores/under-store.ts';
import { hasOneRoot } from '../../listing/roots.ts';
import type { InheritanceCalls, ReleasedFile } from '../../owner/inheritance.ts';
import { leaseOf, type PassRef } from '../../protocol.ts';
import type { JobSpec } from '../../spec/spec.ts';
import { InventorySum, sumOf, zeroCounters, type MutableCounters } from '../progress/counters.ts';
import { ListedRanges } from './listed-ranges.ts';
import { inOrder, SnapshotListing, type List, type PublishedFiles } from './snapshot-listing.ts';
import type { NameRange } from '../../../../cache/file-catalog.ts';

/** What a pass has of the files in the ranges that it does not list. */
export interface Inherited {
  readonly counters: MutableCounters;
  readonly leftOut: LeftOut;
  readonly expected: Readonly<Record<PeerId, ExpectedInventory>>;
}

export interface RunListingOptions {
  readonly spec: JobSpec;
  readonly calls: InheritanceCalls;
  readonly last: { readonly job: JobRecord; readonly listed: ListedRanges } | undefined;
  /** The snapshot that the last job has made. */
  readonly published?: PublishedFiles | undefined;
  readonly onListed: (listed: ListedRanges) => void;
}

/** Spans in one request, and released files that are collected for one. */
const SPAN_MAX_COUNT = 128;
const FILE_MAX_COUNT = 1000;

export class RunListing {
  readonly #options: RunListingOptions;
  #listed: ListedRanges;
  /** What is left to list. Undefined: everything. */
  #spans: NameRange[] | undefined;
  #ofSnapshot: SnapshotListing | undefined;
  #hasBegun = false;

  constructor(options: RunListingOptions) {
    this.#options = options;
    this.#listed = new ListedRanges(options.spec);
    const { last, published } = options;
    this.#ofSnapshot = last && published && new SnapshotListing(last.listed, published);
  }

  /** The job has waited for a publisher, so the check tells nothing any more. */
  outdate(): void {
    this.#ofSnapshot = undefined;
  }

  /** Undefined if the pass has to list everything, and after the first call. Never rejects. */
  async inherit(pass: PassRef, logger: Logger): Promise<Inherited | undefined> {
    const { last, spec } = this.#options;
    if (this.#hasBegun || !last || spec.snapshot) return undefined;
    this.#hasBegun = true;
    const kept = last.listed.withoutChanged();
    const { fileCount, filteredCount, bytes, size } = kept.total;
    // To release a file and look at it costs more than to look at it.
    if (2 * size < last.listed.total.size) return undefined;
    const leftOut = last.listed.unchangedLeftOut;
    const spans = last.listed.spansOf(({ hasChanged }) => hasChanged);
    try {
      const expected = await this.#inheritAtOwners(pass, last.job, spans);
      [this.#listed, this.#spans] = [kept, spans];
      const counters = {
        ...zeroCounters(),
        listedFiles: size,
        listedBytes: bytes,
        skippedFiles: fileCount,
        skippedBytes: spec.metadataOnly ? 0 : bytes,
        filteredFiles: filteredCount,
      };
      return { counters, expected, leftOut };
    } catch (thrown) {
      logger.info('the job cannot inherit from the last one', errorFields(thrown));
      return undefined;
    }
  }

  /** @throws as `list` does */
  async next(after: string | undefined, limit: number, list: List): Promise<ListPage> {
    const spans = this.#spans;
    const page = await (spans
      ? nextWithin(spans, after, limit, list)
      : (this.#ofSnapshot?.next(after, limit, list) ?? list(after, limit)));
    this.#listed.add(page);
    if (page.done) {
      this.#listed.end();
      this.#options.onListed(this.#listed);
    }
    return page;
  }

  async #inheritAtOwners(
    pass: PassRef,
    { id: jobId, run, term, checkpoint }: JobRecord,
    spans: readonly NameRange[],
  ): Promise<Inherited['expected']> {
    const { calls, spec } = this.#options;
    const certified = Object.entries(checkpoint?.expected ?? {}) as [PeerId, ExpectedInventory][];
    const sums = new Map(certified.map(([peer, sum]) => [peer, new InventorySum(sum)]));
    const peers = [...sums.keys()];
    const holder = leaseOf(pass);
    const root = hasOneRoot(spec) ? spec.path : '';
    const from = leaseOf({ jobId, run, term, pass: checkpoint?.pass ?? 1 });
    await Promise.all(peers.map((peer) => calls.taskInherit.ask(peer, { holder, from })));
    // By path: all homes of a file name it.
    const released = new Map<string, ReleasedFile>();
    const releaseSegments = async (): Promise<void> => {
      const request = { holder, files: [...released.values()] };
      released.clear();
      const ask = async (peer: PeerId): Promise<void> => {
        sumOf(sums, peer).subtract(await calls.taskReleaseSegments.askTogether(peer, request));
      };
      if (request.files.length > 0 && !spec.metadataOnly) await Promise.all(peers.map(ask));
    };
    for (const peer of peers) {
      for (let left = spans; left.length > 0;) {
        const request = { holder, root, spans: left.slice(0, SPAN_MAX_COUNT) };
        const { files, sum, rest } = await calls.taskReleaseRecords.ask(peer, request);
        left = [...rest, ...left.slice(SPAN_MAX_COUNT)];
        sumOf(sums, peer).subtract(sum);
        for (const file of files) released.set(file.path, file);
        if (released.size >= FILE_MAX_COUNT) await releaseSegments();
      }
    }
    await releaseSegments();
    return Object.fromEntries([...sums].map(([peer, sum]) => [peer, sum.toJSON()]));
  }
}

/** The next page without what lies between the spans. Removes the spans that it has passed. */
async function nextWithin(
  spans: NameRange[],
  after: string | undefined,
  limit: number,
  list: List,
): Promise<ListPage> {
  const [first] = spans;
  if (!first) return { objects: [], done: true };
  const isInside = after !== undefined && comparePaths(after, first.after ?? '') > 0;
  const page = inOrder(await list(isInside ? after : first.after, limit));
  const end = page.done ? undefined : (page.cursor ?? '');
  const reached = spans.filter(
    ({ after = '' }) => end === undefined || comparePaths(after, end) <= 0,
  );
  const isWanted = ({ path }: { readonly path: string }): boolean =>
    reached.some(
      ({ after = '', last = path }) =>
        comparePaths(after, path) < 0 && comparePaths(path, last) <= 0,
    );
  const isPassed = ({ last }: NameRange): boolean =>
    end === undefined || (last !== undefined && comparePaths(last, end) <= 0);
  spans.splice(0, reached.filter(isPassed).length);
  return {
    ...page,
    objects: page.objects.filter(isWanted),
    ...(page.unlisted && { unlisted: page.unlisted.filter(isWanted) }),
    done: spans.length === 0,
  };
}
