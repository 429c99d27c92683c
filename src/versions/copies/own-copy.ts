/**
 * Compares this peer's copy of a path with the ring. It is for a peer that should have all files of the path,
 * or all chosen ones: a guest, or a member whose readiness is probed.
 *
 * The peer takes part in the comparison of `sums/ring-sums.ts` as one more home. If a short range differs,
 * the peers compare a digest of each file in it, so the records of equal files are never sent.
 *
 * A range that cannot be compared counts as different. So a member that fails or lags makes the comparison
 * slower, but never wrong.
 */
import type { Call } from '../../base/calls/peer-call.ts';
import type { PeerId } from '../../base/ids.ts';
import { compareUtf8 } from '../../base/text/utf8-order.ts';
import type { Span, FileRecord } from '../../cache/file-catalog.ts';
import type { Shelf } from '../../cache/sums/shelves.ts';
import { nameAfter, appendSpan, gapsIn, spansOf } from '../../cache/sums/spans.ts';
import { fewPathsAbove } from '../../cluster/state/records/loaded-paths.ts';
import type { NameQuery } from '../loads/whole-names.ts';
import {
  type MemberSum,
  type RingRange,
  type SumsRequest,
  emptySum,
  ringRangesOf,
} from '../sums/ring-sums.ts';
import {
  type ChosenFiles,
  type CopyItems,
  type CopyItemsRequest,
  type CopySum,
  type CopySumsRequest,
  itemOf,
} from './copy-responder.ts';
import { CopyShelf, addDigest } from './copy-shelf.ts';
import { type CatalogView, type Subtree, type ViewParts, Views } from './views.ts';

export interface OwnCopyOptions extends ViewParts {
  readonly self: PeerId;
  readonly calls: {
    readonly copySums: Pick<Call<CopySumsRequest, readonly CopySum[]>, 'askAll'>;
    readonly copyItems: Pick<Call<CopyItemsRequest, CopyItems | null>, 'askAll'>;
  };
  /** The members whose sums represent the ring at a root. Empty: sums cannot be used there. */
  readonly peersAt: (root: string) => readonly PeerId[];
}

export interface CopyQuery extends ChosenFiles, NameQuery {
  /** Default: those of `peersAt`. */
  readonly peers?: readonly PeerId[];
  /** Compare this peer's plain records with the ring's records of the snapshot. */
  readonly isOfPlain?: true;
  /** Also report which records the passes from this number on have found. See {@link Differences.numbered}. */
  readonly fromPass?: number;
  /** Called after each step. It may throw. */
  readonly onStep?: () => void;
}

/** The result of a comparison. `equal` and `unequal` together cover all names at and below the root. */
export interface Differences {
  readonly equal: Span[];
  readonly unequal: Span[];
  /** At and below these paths, the equal spans have files that are not chosen. */
  others: string[];
  /**
   * Only with `fromPass`: the equal spans in which the ring's records all have the same `loadNumber`, of at
   * least `fromPass`.
   */
  readonly numbered: (Span & { readonly loadNumber: number })[];
}

class Heard {
  others: string[] = [];
  hasFailed = false;
  /** The highest `loadNumber` in each span that was asked for, by the span's first name. */
  readonly numbers = new Map<string, number>();
}

const ITEM_MAX_COUNT = 1000;
/**
 * If one page of items differs in more separate ranges than this, one listing of the page costs less than a
 * request for each range.
 */
const RUN_MAX_COUNT = 64;

export class OwnCopy {
  readonly #options: OwnCopyOptions;
  readonly #views: Views<CopyShelf>;

  constructor(options: OwnCopyOptions) {
    this.#options = options;
    this.#views = new Views(options);
  }

  /** The shelves of this peer, in order. */
  async *shelvesOf(
    { root, space }: Subtree,
    spans: readonly Span[] = spansOf(root),
  ): AsyncGenerator<Shelf<CopyShelf>> {
    for (const span of spans) yield* this.#views.within(this.#viewOf(space), root, span);
  }

  /** Reuses the sums of plain shelves for a snapshot that consists of exactly their records. */
  share(space: string, shelves: readonly Shelf<CopyShelf>[]): void {
    this.#viewOf(space).shelves.replace(shelves);
  }

  /**
   * Yields the ranges of names at the root. A range has a sum if this peer has the same records there as all
   * homes.
   */
  ranges(query: CopyQuery, heard = new Heard()): AsyncIterable<RingRange> {
    const { state, peersAt } = this.#options;
    const { root, needsNames, peers = peersAt(root) } = query;
    const askAll = (_: unknown, request: SumsRequest) => this.#sums(query, request, heard);
    return ringRangesOf({ state, calls: { sums: { askAll } } })({
      root,
      peers,
      ...(needsNames && { needsNames }),
    });
  }

  async differences(asked: CopyQuery): Promise<Differences> {
    const query = { ...asked, peers: this.#options.peersAt(asked.root) };
    const found: Differences & Heard = Object.assign(new Heard(), {
      equal: [],
      unequal: [],
      numbered: [],
    });
    found.hasFailed = query.peers.length === 0;
    for await (const { sum, from, to } of this.ranges(query, found)) {
      const loadNumber = found.numbers.get(from);
      if (sum && loadNumber) found.numbered.push({ from, to, loadNumber });
      if (sum) appendSpan(found.equal, { from, to });
      else await this.#narrow(query, { from, to }, found);
    }
    return found;
  }

  /** Asks the members for their sums, and adds this peer's sums as one more response. */
  async #sums(query: CopyQuery, request: SumsRequest, heard: Heard) {
    const { self, calls } = this.#options;
    const { space, choice, fromPass = Infinity } = query;
    const { peers, spans } = request;
    const { responses, failed } = await calls.copySums.askAll(peers, { ...request, space, choice });
    const all = new Map<PeerId, readonly MemberSum[]>();
    if (failed.length > 0) {
      heard.hasFailed = true;
      return { responses: all, failed };
    }
    const others = [...responses.values()].flat().flatMap((sum) => sum.others);
    if (others.length > 0) heard.others = fewPathsAbove([...heard.others, ...others]);
    const own = spans.map((span) => ({ ...emptySum(), cuts: [], span, isEmpty: true }));
    for (const [at, total] of own.entries()) {
      const numbers = [...responses.values()].flatMap((sums) => sums[at]?.numbers ?? []);
      const highest = Math.max(0, ...numbers);
      heard.numbers.set(total.span.from, highest >= fromPass ? highest : 0);
      total.isOdd = highest >= fromPass && numbers.some((number) => number < highest);
      for await (const { sum } of this.shelvesOf(ownSideOf(query), [total.span])) {
        addDigest(total.balance, space === undefined ? sum.plainDigest : sum.frozenDigest, -1);
        total.isOdd ||= !sum.isSound;
        total.isEmpty &&= sum.recordCount === 0;
        query.onStep?.();
      }
    }
    // If this peer wants all files and has none in a span, splitting the span finds nothing equal.
    const isUncut = (at: number): boolean => !choice && own[at]?.isEmpty === true;
    for (const [peer, sums] of responses)
      all.set(
        peer,
        sums.map((sum, at) => (isUncut(at) ? { ...sum, cuts: [] } : sum)),
      );
    return { responses: all.set(`copy of ${self}` as PeerId, own), failed };
  }

  async #narrow(
    query: CopyQuery & { readonly peers: readonly PeerId[] },
    whole: Span,
    found: Differences & Heard,
  ): Promise<void> {
    const { calls, state } = this.#options;
    const { root, space, choice, peers } = query;
    const side = ownSideOf(query);
    for (let { from } = whole; from !== whole.to;) {
      const rest = { from, to: whole.to };
      const records = found.hasFailed
        ? []
        : await this.#views.recordsIn(side, rest, ITEM_MAX_COUNT);
      if (found.hasFailed || (records.length === 0 && !choice)) {
        appendSpan(found.unequal, rest);
        return;
      }
      const last = records[ITEM_MAX_COUNT - 1];
      const span = { from, to: last ? nameAfter(last.path) : whole.to };
      const items = records.map((record) => itemOf(record, space));
      const { epoch, lastFree, changes } = state.current;
      const request = {
        root,
        space,
        choice,
        peers,
        span,
        items,
        epoch,
        lastFree,
        lastChange: changes.last,
      };
      const { responses, failed } = await calls.copyItems.askAll(peers, request);
      const replies = [...responses.values()].filter((reply) => reply !== null);
      const isSound = (record: FileRecord): boolean => this.#views.isSound(record, side.space);
      const verdict =
        replies.length < peers.length
          ? undefined
          : judgeItems(records, replies, isSound, query.fromPass);
      const { unequal = [span], older = [span], loadNumber = 0 } = verdict ?? {};
      for (const each of unequal) appendSpan(found.unequal, each);
      for (const each of gapsIn(span, unequal)) appendSpan(found.equal, each);
      for (const each of loadNumber ? gapsIn(span, older) : [])
        found.numbered.push({ ...each, loadNumber });
      found.hasFailed = failed.length > 0;
      from = span.to;
      query.onStep?.();
    }
  }

  #viewOf(space: string | undefined): CatalogView<CopyShelf> {
    const views = this.#views;
    return views.of(space, (records) => new CopyShelf(records, (it) => views.isSound(it, space)));
  }
}

function ownSideOf({ root, space, isOfPlain }: CopyQuery): Subtree {
  return isOfPlain ? { root } : { root, space };
}

/**
 * `unequal` has the spans of the files that differ. `older` has these and also the files that lack the
 * highest `loadNumber`. Undefined: there are too many spans.
 */
function judgeItems(
  records: readonly FileRecord[],
  replies: readonly CopyItems[],
  isSound: (record: FileRecord) => boolean,
  fromPass = Infinity,
): { unequal: Span[]; older: Span[]; loadNumber: number } | undefined {
  const numbers = new Map<string, number>();
  for (const [at, number] of replies.flatMap(({ confirmed }) => confirmed)) {
    const { path } = records[at] as FileRecord;
    numbers.set(path, Math.max(numbers.get(path) ?? 0, number >= fromPass ? number : 0));
  }
  const loadNumber = Math.max(0, ...numbers.values());
  const differing = new Set(replies.flatMap((reply) => reply.differing));
  for (const record of records) {
    const number = numbers.get(record.path) ?? 0;
    const lacksNumber = number > (record.loadNumber ?? 0) && number < loadNumber;
    if (!numbers.has(record.path) || !isSound(record) || lacksNumber) differing.add(record.path);
  }
  const paths = [...new Set([...numbers.keys(), ...differing])].sort(compareUtf8);
  const unequal = runsOf(paths, (path) => differing.has(path));
  const older = runsOf(paths, (path) => differing.has(path) || numbers.get(path) !== loadNumber);
  return Math.max(unequal.length, older.length) > RUN_MAX_COUNT
    ? undefined
    : { unequal, older, loadNumber };
}

function runsOf(paths: readonly string[], isMeant: (path: string) => boolean): Span[] {
  const runs: Span[] = [];
  let isInRun = false;
  for (const path of paths) {
    if (isMeant(path))
      runs.push({ from: (isInRun && runs.pop()?.from) || path, to: nameAfter(path) });
    isInRun = isMeant(path);
  }
  return runs;
}
