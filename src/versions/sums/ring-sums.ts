/**
 * Tells by sums in which ranges of names the members agree, and how many files they have there. A range is
 * *equal* if all homes that take part have the same records, in force, and no other member has any. One that is
 * not is split until it has few files, and the caller looks at these by name.
 *
 * What is unknown is never equal. So a member that fails, is behind, or runs 0.5.0 costs only time.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import { catalogRange, type Span } from '../../cache/file-catalog.ts';
import { nameAfter, spanBelow } from '../../cache/sums/spans.ts';
import type { ClusterState } from '../../cluster/state/cluster-state.ts';
import type { Share } from './shelf-sum.ts';

export interface SumsRequest {
  readonly root: string;
  readonly spans: readonly Span[];
  readonly peers: readonly PeerId[];
  /** A home that lacks the first segment of a file differs. */
  readonly needsSegments: boolean;
  /** What the caller knows. */
  readonly epoch: number;
  readonly lastChange: number;
  readonly lastFree: number;
}

export interface RingSum extends Share {
  /** The highest ones among the records. */
  firstNumber: number;
  afterFree: number;
}

export interface MemberSum extends RingSum {
  /** Where to split the span. Empty if the member has few records in it. */
  readonly cuts: readonly string[];
}

export interface RingRange extends Span {
  /** Absent: it is not equal. */
  readonly sum?: Readonly<RingSum>;
}

export interface RangeQuery {
  readonly root: string;
  /** The members that take part. */
  readonly peers: readonly PeerId[];
  readonly needsSegments?: boolean;
  /** Whether the caller needs the names of a range although it is equal. Default false. */
  readonly needsNames?: (span: Span, sum: Readonly<RingSum>) => boolean;
}

/** All names at and below the root, in order. Never rejects. */
export type RingRanges = (query: RangeQuery) => AsyncIterable<RingRange>;

export interface RingSumParts {
  readonly calls: { readonly sums: Pick<Call<SumsRequest, readonly MemberSum[]>, 'askAll'> };
  readonly state: { readonly current: ClusterState };
}

/** A path begins with the letters of its scheme. All spaces come before these. */
const FIRST_PATH = 'a';

export function ringRangesOf(parts: RingSumParts): RingRanges {
  return async function* (query) {
    const { root } = query;
    const own = catalogRange(root).exact === undefined ? [] : [{ from: root, to: nameAfter(root) }];
    const below = root === '' ? { ...spanBelow(root), from: FIRST_PATH } : spanBelow(root);
    let open: Span | undefined;
    for await (const range of split(parts, query, [...own, below])) {
      const from = !range.sum && open?.to === range.from ? open.from : range.from;
      if (open && from === range.from) yield open;
      open = range.sum ? undefined : { from, to: range.to };
      if (range.sum) yield range;
    }
    if (open) yield open;
  };
}

async function* split(
  parts: RingSumParts,
  query: RangeQuery,
  spans: readonly Span[],
): AsyncGenerator<RingRange> {
  const { root, peers, needsSegments = false, needsNames } = query;
  const { epoch, changes, lastFree } = parts.state.current;
  const request = { root, spans, peers, needsSegments, epoch, lastFree, lastChange: changes.last };
  const { responses, failed } = await parts.calls.sums.askAll(peers, request);
  if (failed.length > 0 || peers.length === 0) return yield* spans;
  for (const [at, span] of spans.entries()) {
    const sum = emptySum();
    let cuts: readonly string[] = [];
    for (const own of [...responses.values()].flatMap((sums) => sums[at] ?? [])) {
      addSum(sum, own);
      if (own.cuts.length > cuts.length) cuts = own.cuts;
    }
    const isEqual = !sum.isOdd && sum.balance.every((word) => word === 0);
    const smaller = [span.from, ...cuts].map((from, cut) => ({ from, to: cuts[cut] ?? span.to }));
    if (isEqual && needsNames?.(span, sum) !== true) yield { ...span, sum };
    else if (cuts.length > 0) yield* split(parts, query, smaller);
    else yield span;
  }
}

export function emptySum(): RingSum {
  return { fileCount: 0, balance: [0, 0], isOdd: false, firstNumber: 0, afterFree: 0 };
}

export function addSum(sum: RingSum, other: Readonly<RingSum>): void {
  sum.fileCount += other.fileCount;
  for (const word of [0, 1] as const)
    sum.balance[word] = (sum.balance[word] + other.balance[word]) | 0;
  sum.isOdd ||= other.isOdd;
  sum.firstNumber = Math.max(sum.firstNumber, other.firstNumber);
  sum.afterFree = Math.max(sum.afterFree, other.afterFree);
}
