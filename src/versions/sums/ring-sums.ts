/**
 * Uses sums to find the ranges of names in which the members agree, and how many files they have there. A
 * range is *equal* if all homes that take part have the same valid records, and no other member has any. A
 * range that is not equal is split until it has few files, and the caller compares these by name.
 *
 * A former home keeps its records of snapshots. Such *stray* records do not make a range unequal, as long as
 * the first keepers (`snapshot-shelf.ts`) together have as many files as the whole snapshot.
 *
 * Two snapshots are compared with each other in the same ranges. Each member tells which of the files that it keeps
 * first differ, so a few changes are named at once.
 *
 * A range that cannot be compared counts as different. So a member that fails or lags makes the comparison
 * slower, but never wrong.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { Span } from '../../cache/file-catalog.ts';
import { spansOf } from '../../cache/sums/spans.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Share } from './shelf-sum.ts';
import { type Copies, copiesOf } from '../../base/model/copies.ts';
import {
  type SnapshotSet,
  type SnapshotRecord,
} from '../../cluster/state/snapshots/snapshot-record.ts';

export interface SumsRequest {
  readonly root: string;
  readonly spans: readonly Span[];
  readonly peers: readonly PeerId[];
  readonly needsSegments: boolean;
  readonly snapshots?: readonly (Copies & { readonly space: string })[] | undefined;
  /** As `RangeQuery` has it. */
  readonly compares?: boolean;
  /** These three fields say how far the caller has applied the log. */
  readonly epoch: number;
  readonly lastChange: number;
  readonly lastFree: number;
}

/** The counts of one snapshot in a range. `snapshot-shelf.ts` explains keepers and stand-ins. */
export interface SnapshotCounts {
  fileCount: number;
  /** Files whose record and first segment need a second copy at a stand-in, and lack it. */
  singleCount: number;
  /** Not 0 if a later segment needs a second copy at a stand-in, and lacks it. */
  laterBalance: number;
  /** Records and segments with one keeper. */
  soleCount: number;
  /** Records at other members than their keepers. */
  strayCount: number;
  /** Protected segments at members that are neither keeper nor stand-in. */
  spareCount: number;
}

export interface RingSum extends Share {
  /** This field and the next are the highest values among the records. */
  firstNumber: number;
  afterFree: number;
  /** First segments of plain files that homes lack. */
  lackCount: number;
  /** The counts of each snapshot, in the order of the query. Empty for plain records. */
  readonly snapshots: SnapshotCounts[];
}

/** The files that two snapshots do not both have in the same version and size. */
export interface Differences {
  readonly differingCount: number;
  /** Their paths. Absent: they are many. */
  readonly differing?: readonly string[];
}

export interface MemberSum extends RingSum, Partial<Differences> {
  /** Where to split the span. Empty if the member has few records in it. */
  readonly cuts: readonly string[];
  /** The member has summed only up to the cut. */
  readonly isPartial?: true;
}

export interface RingRange extends Span {
  /** Present if the range is equal. */
  readonly sum?: Readonly<RingSum>;
  /** The range has no sum only because plain files in it lack segments. */
  readonly hasEqualRecords?: true;
  /** With the sum of a comparison: the paths of the files that differ, in order. */
  readonly differing?: readonly string[];
}

export interface RangeQuery {
  readonly root: string;
  /** The members that take part. */
  readonly peers: readonly PeerId[];
  /**
   * Compare segments too. Each home of a plain file must have its first segment. The keepers of a snapshot
   * must have all their segments, and protect them.
   */
  readonly needsSegments?: boolean;
  /**
   * Compare the files of these published snapshots, which are at or above the root. The root and the ranges
   * are still ordinary paths.
   */
  readonly spaces?: readonly string[];
  /** Compare the two snapshots with each other. A range then has a sum if its differences are known. */
  readonly compares?: boolean;
  /** Whether the caller needs the names of a range although it is equal. Default false. */
  readonly needsNames?: (span: Span, sum: Readonly<RingSum>) => boolean;
}

/** Yields ranges that cover all names at and below the root, in order. Never rejects. */
export type RingRanges = (query: RangeQuery) => AsyncIterable<RingRange>;

export interface RingSumParts {
  readonly calls: { readonly sums: Pick<Call<SumsRequest, readonly MemberSum[]>, 'askAll'> };
  /** How long to wait for sums with `needsSegments`. A member that has just started must read its index and take its leases first. */
  readonly patienceMs?: () => Promise<number>;
  readonly state: { readonly current: ClusterState };
}

/** If more than one file in this many lacks a segment, splitting the range would hardly find a complete part. */
const LACKING_EVERY_COUNT = 256;

/** If more than one file in this many differs, it costs less to list the range than to look these up. */
const DIFFERING_EVERY_COUNT = 128;
const DIFFERING_FEW_COUNT = 8;

export function ringRangesOf(parts: RingSumParts): RingRanges {
  return async function* (query) {
    let open: Span | undefined;
    for await (const range of new Comparison(parts, query).split(spansOf(query.root))) {
      const isKnown = range.sum ?? range.hasEqualRecords;
      const from = !isKnown && open?.to === range.from ? open.from : range.from;
      if (open && from === range.from) yield open;
      open = isKnown ? undefined : { from, to: range.to };
      if (isKnown) yield range;
    }
    if (open) yield open;
  };
}

interface Summed {
  readonly span: Span;
  readonly sum: RingSum;
  readonly isPartial: boolean;
  /** The parts into which the span can be split. Empty if it has few files. */
  readonly smaller: readonly Span[];
  /** Of each member. */
  readonly differences: readonly Partial<Differences>[];
}

class Comparison {
  readonly #parts: RingSumParts;
  readonly #query: RangeQuery;
  readonly #set: SnapshotSet | undefined;
  readonly #snapshots: readonly SnapshotRecord[] | undefined;
  /** The epoch when the comparison began. Sums from different rings cannot be added up. */
  readonly #epoch: number;
  /** The sums of all names that the query asks for. */
  #first: readonly Summed[] | undefined;
  #hasAllFiles: boolean | undefined;

  constructor(parts: RingSumParts, query: RangeQuery) {
    this.#parts = parts;
    this.#query = query;
    this.#epoch = parts.state.current.epoch;
    this.#set = query.spaces
      ?.map((space) => parts.state.current.snapshots.withSpace(space)?.set)
      .find(Boolean);
    this.#snapshots = query.spaces?.flatMap(
      (space) => this.#set?.snapshots.find((it) => it.space === space) ?? [],
    );
  }

  async *split(spans: readonly Span[]): AsyncGenerator<RingRange> {
    const { root, compares } = this.#query;
    const all = await this.#ask(root, spans, compares);
    if (!all) return yield* spans;
    this.#first ??= all;
    yield* compares ? this.#compare(all) : this.#judge(all);
  }

  async *#judge(all: readonly Summed[]): AsyncGenerator<RingRange> {
    const { needsNames } = this.#query;
    for (const { span, sum, smaller } of all) {
      const isBalanced = !sum.isOdd && sum.balance.every((word) => word === 0);
      const isEqual = isBalanced && needsNames?.(span, sum) !== true;
      const isLast = smaller.length === 0 || sum.lackCount * LACKING_EVERY_COUNT > sum.fileCount;
      if (isEqual && sum.lackCount === 0)
        yield (await this.#mayHideFiles(sum)) ? span : { ...span, sum };
      else if (isEqual && isLast) yield { ...span, hasEqualRecords: true };
      else if (smaller.length > 0) yield* this.split(smaller);
      else yield span;
    }
  }

  /** Nothing differs but what the first keepers name, as long as these have all files of both snapshots. */
  async *#compare(all: readonly Summed[]): AsyncGenerator<RingRange> {
    for (const { span, sum, isPartial, smaller, differences } of all) {
      const count = differences.reduce((total, it) => total + (it.differingCount ?? Infinity), 0);
      const isSparse = (count - DIFFERING_FEW_COUNT) * DIFFERING_EVERY_COUNT <= sum.fileCount / 2;
      const differing = new Set(differences.flatMap((it) => it.differing ?? []));
      if (await this.#mayLackFiles()) yield span;
      else if (isSparse && differences.every((it) => it.differing))
        yield { ...span, sum, differing: [...differing].sort(compareUtf8) };
      else if (isPartial || (isSparse && smaller.length > 0)) yield* this.split(smaller);
      else yield span;
    }
  }

  async #mayHideFiles({ snapshots }: RingSum): Promise<boolean> {
    if (!this.#set || snapshots.every(({ strayCount }) => strayCount === 0)) return false;
    return this.#mayLackFiles();
  }

  async #mayLackFiles(): Promise<boolean> {
    if (!this.#set) return true;
    const { root } = this.#set;
    const expected = this.#snapshots?.reduce((sum, { fileCount }) => sum + fileCount, 0);
    if (this.#hasAllFiles === undefined) {
      const all = root === this.#query.root ? this.#first : await this.#ask(root, spansOf(root));
      this.#hasAllFiles = (await this.#count(root, all)) === expected;
    }
    return !this.#hasAllFiles || this.#epoch !== this.#parts.state.current.epoch;
  }

  async #count(root: string, all: readonly Summed[] = []): Promise<number> {
    let count = 0;
    for (const { sum, isPartial, smaller } of all)
      count += isPartial ? await this.#count(root, await this.#ask(root, smaller)) : sum.fileCount;
    return count;
  }

  async #ask(
    root: string,
    spans: readonly Span[],
    compares = false,
  ): Promise<Summed[] | undefined> {
    const { peers, needsSegments = false, spaces } = this.#query;
    const deadlineMs = needsSegments ? await this.#parts.patienceMs?.() : undefined;
    const { epoch, changes, lastFree } = this.#parts.state.current;
    const snapshots = this.#snapshots?.map((it) => ({ space: it.space, ...copiesOf(it) }));
    if (snapshots?.length !== spaces?.length || peers.length === 0) return undefined;
    const known = { epoch, lastFree, lastChange: changes.last };
    const request = {
      root,
      spans,
      peers,
      needsSegments,
      snapshots,
      ...known,
      ...(compares && { compares }),
    };
    const { responses, failed } = await this.#parts.calls.sums.askAll(peers, request, deadlineMs);
    if (failed.length > 0) return undefined;
    return spans.map((span, at) => {
      const sum = emptySum();
      const all = [...responses.values()].flatMap((sums) => sums[at] ?? []);
      let cuts: readonly string[] = [];
      for (const own of all) {
        addSum(sum, own);
        if (own.cuts.length > cuts.length) cuts = own.cuts;
      }
      const starts = cuts.length > 0 ? [span.from, ...cuts] : [];
      const smaller = starts.map((from, cut) => ({ from, to: cuts[cut] ?? span.to }));
      const isPartial = all.some((it) => it.isPartial);
      return { span, sum, smaller, isPartial, differences: all };
    });
  }
}

export function emptySum(): RingSum {
  const counts = { fileCount: 0, lackCount: 0, firstNumber: 0, afterFree: 0 };
  return { ...counts, balance: [0, 0], isOdd: false, snapshots: [] };
}

export function emptyCounts(): SnapshotCounts {
  return {
    fileCount: 0,
    singleCount: 0,
    laterBalance: 0,
    soleCount: 0,
    strayCount: 0,
    spareCount: 0,
  };
}

export function addSum(sum: RingSum, other: Readonly<RingSum>): void {
  sum.fileCount += other.fileCount;
  for (const word of [0, 1] as const)
    sum.balance[word] = (sum.balance[word] + other.balance[word]) | 0;
  sum.isOdd ||= other.isOdd;
  sum.lackCount += other.lackCount;
  for (const [at, added] of other.snapshots.entries()) {
    const counts = (sum.snapshots[at] ??= emptyCounts());
    for (const name of Object.keys(counts) as (keyof SnapshotCounts)[])
      counts[name] = (counts[name] + added[name]) | 0;
  }
  sum.firstNumber = Math.max(sum.firstNumber, other.firstNumber);
  sum.afterFree = Math.max(sum.afterFree, other.afterFree);
}
