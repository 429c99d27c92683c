/**
 * The member's side when a peer compares its copy of a path with the ring (`own-copy.ts`). In the sums, the
 * caller counts as one more home of each file that it has chosen. So the balances (`sums/shelf-sum.ts`) add
 * up to zero only if the homes agree on all files, and the caller has exactly the chosen ones.
 */
import { pollUntil } from '../../base/clock.ts';
import { hashOfText } from '../../base/collections/change-marks.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import { isSelected, homesOf } from '../../base/model/copies.ts';
import type { FileRecord, Span, Unchanged } from '../../cache/file-catalog.ts';
import type { Shelf } from '../../cache/sums/shelves.ts';
import { appendSpan } from '../../cache/sums/spans.ts';
import { isWithin } from '../../cluster/state/records/guests.ts';
import { fewPathsAbove } from '../../cluster/state/records/loaded-paths.ts';
import { nameSumOf } from '../loads/whole-names.ts';
import { type MemberSum, type SumsRequest, addSum, emptySum } from '../sums/ring-sums.ts';
import { addDigest, copyDigestOf } from './copy-shelf.ts';
import { type Subtree, type ViewParts, Views } from './views.ts';
import type { LastingFilters } from '../../base/model/load-filters.ts';
import type { RingView } from '../../cluster/membership/ring-view.ts';

/**
 * The files that a guest wants. A file is chosen if the selectors in its record match these labels, or if it
 * is below one of these paths and passes the filters.
 */
export interface FileChoice {
  readonly labels: readonly string[];
  readonly followed: readonly {
    readonly paths: readonly string[];
    readonly filters: LastingFilters;
  }[];
}

export interface ChosenFiles extends Subtree {
  /** Absent: all files. */
  readonly choice?: FileChoice | undefined;
}

type CopyRequest = ChosenFiles & Pick<SumsRequest, 'peers' | 'epoch' | 'lastChange' | 'lastFree'>;

export interface CopySumsRequest extends CopyRequest {
  readonly spans: readonly Span[];
}

export interface CopySum extends MemberSum {
  /** The files that are not chosen lie at and below these paths. They count in `fileCount`. */
  readonly others: readonly string[];
  /** The lowest and the highest `loadNumber` of the chosen files. Empty if there are none. */
  numbers: readonly number[];
}

export interface CopyItemsRequest extends CopyRequest {
  readonly span: Span;
  /** The result of {@link itemOf} for each record that the caller has in the span. */
  readonly items: readonly string[];
}

export interface CopyItems {
  /** The items whose records this member has as a home: the position in `items`, and the record's `loadNumber`. */
  readonly confirmed: readonly (readonly [number, number])[];
  /** The paths that the caller lacks, or of which its record differs. */
  readonly differing: readonly string[];
}

export interface CopyResponderOptions extends ViewParts {
  readonly self: PeerId;
  readonly ring: RingView;
  readonly compileFilters: CompileChoice;
}

export type CompileChoice = (filters: LastingFilters) => (record: FileRecord) => boolean;
type ChosenShelf = Omit<CopySum, 'cuts'> & { readonly recordCount: number };

/** A span with at most this many records is not split. */
const FEW_COUNT = 256;
const PART_COUNT = 16;
const ITEM_MAX_COUNT = 8192;
/** A member that has not summed a span within this time responds with a place at which to split it. */
const WORK_MAX_MS = 1000;

export class CopyResponder {
  readonly #options: CopyResponderOptions;
  readonly #views: Views<ChosenShelf>;
  #epoch = 0;

  constructor(options: CopyResponderOptions) {
    this.#options = options;
    this.#views = new Views(options);
  }

  /** @throws overloaded if this peer has another ring, or lacks changes that the caller knows */
  async sums(request: CopySumsRequest): Promise<CopySum[]> {
    const { space, root, choice, peers, epoch } = request;
    await this.#catchUp(request);
    if (this.#epoch !== epoch) this.#views.clear();
    this.#epoch = epoch;
    const view = this.#views.of(space, this.#summing(request), JSON.stringify([choice, peers]));
    const untilMs = this.#options.clock.nowMs() + WORK_MAX_MS;
    const sums: CopySum[] = [];
    for (const span of request.spans)
      sums.push(await this.#sumOf(this.#views.within(view, root, span), span, untilMs));
    await this.#catchUp(request);
    return sums;
  }

  /** Compares a span file by file. Null: the span has too many records. @throws the same as {@link sums} */
  async items(request: CopyItemsRequest): Promise<CopyItems | null> {
    const { self, compileFilters } = this.#options;
    const { space, span, items, choice } = request;
    await this.#catchUp(request);
    const records = await this.#views.recordsIn(request, span, ITEM_MAX_COUNT);
    if (records.length === ITEM_MAX_COUNT) return null;
    const isChosen = chooserOf(choice, compileFilters);
    const places = new Map(items.map((item, at) => [item, at]));
    const names = new Set(items.map((item) => Number.parseInt(item, 10)));
    const [confirmed, differing] = [[] as [number, number][], [] as string[]];
    for (const record of records) {
      const { path } = record;
      if (!isChosen(record) && !names.has(hashOfText(path))) continue;
      const at = places.get(itemOf(record, space));
      if (at === undefined || !this.#views.isSound(record, space)) differing.push(path);
      else if (homesOf(this.#options.ring.readPlacement(), path, record).includes(self))
        confirmed.push([at, record.loadNumber ?? 0]);
    }
    return { confirmed, differing };
  }

  /** Updates the sums in memory after a pass has stamped these records with its number. */
  confirmed({ spans, except }: Unchanged, loadNumber: number): void {
    const joined: Span[] = [];
    for (const span of spans) appendSpan(joined, span);
    for (const { shelves } of this.#views.plain) {
      shelves.forget(except);
      for (const span of joined)
        shelves.update(
          span,
          (sum) => (sum.numbers = sum.numbers.map((it) => Math.max(it, loadNumber))),
        );
    }
  }

  async #catchUp({ epoch, lastChange, lastFree }: CopyRequest): Promise<void> {
    const { state, clock } = this.#options;
    const knowsAll = ({ current: now } = state): boolean =>
      now.epoch >= epoch && now.changes.last >= lastChange && now.lastFree >= lastFree;
    await pollUntil(clock, WORK_MAX_MS, knowsAll);
    if (!knowsAll() || state.current.epoch !== epoch)
      throw new RingloadError('overloaded', 'this peer has another state of the cluster');
  }

  async #sumOf(
    shelves: AsyncIterable<Shelf<ChosenShelf>>,
    span: Span,
    untilMs: number,
  ): Promise<CopySum> {
    const total = { ...emptySum(), numbers: [] as number[] };
    const ends: string[] = [];
    let [recordCount, others] = [0, [] as string[]];
    const isNew = (path: string): boolean => !others.some((above) => isWithin(above, path));
    for await (const { to, sum } of shelves) {
      addSum(total, sum);
      total.numbers = extremesOf([...total.numbers, ...sum.numbers]);
      recordCount += sum.recordCount;
      if (sum.others.some(isNew)) others = fewPathsAbove([...others, ...sum.others]);
      if (to === span.to) break;
      ends.push(to);
      if (recordCount > FEW_COUNT && this.#options.clock.nowMs() > untilMs)
        return { ...total, others, isOdd: true, cuts: [to] };
    }
    const step = Math.ceil(ends.length / PART_COUNT);
    const cuts = recordCount > FEW_COUNT ? ends.filter((_, at) => (at + 1) % step === 0) : [];
    return { ...total, others, cuts };
  }

  #summing({ space, choice, peers }: CopyRequest): (records: readonly FileRecord[]) => ChosenShelf {
    const { self, compileFilters } = this.#options;
    const [isChosen, present] = [chooserOf(choice, compileFilters), new Set(peers)];
    return (records) => {
      const sum = { ...emptySum(), ...nameSumOf(records), fileCount: 0 };
      const others: string[] = [];
      const numbers: number[] = [];
      for (const record of records) {
        const homes = homesOf(this.#options.ring.readPlacement(), record.path, record).filter(
          (it) => present.has(it),
        );
        const [isFirst, isOther] = [homes[0] === self, !isChosen(record)];
        // Homes weigh 2 and the caller weighs 1, so the caller's record cannot make up for one that a home
        // lacks.
        const weight = isFirst ? 2 * (homes.length - 1) + Number(!isOther) : -2;
        addDigest(sum.balance, copyDigestOf(record, space !== undefined), weight);
        sum.fileCount += Number(isFirst);
        sum.isOdd ||= !homes.includes(self) || !this.#views.isSound(record, space);
        if (isOther) others.push(record.path);
        else numbers.push(record.loadNumber ?? 0);
      }
      return {
        ...sum,
        recordCount: records.length,
        numbers: extremesOf(numbers),
        others: others.length > 0 ? fewPathsAbove(others) : [],
      };
    };
  }
}

export function chooserOf(
  choice: FileChoice | undefined,
  compile: CompileChoice,
): (record: FileRecord) => boolean {
  if (!choice) return () => true;
  const followed = choice.followed.map(({ paths, filters }) => ({
    paths,
    accepts: compile(filters),
  }));
  return (record) =>
    isSelected(choice.labels, record.on ?? []) ||
    followed.some(
      ({ paths, accepts }) => paths.some((path) => isWithin(path, record.path)) && accepts(record),
    );
}

/** A short text for a record: the hash of its path, and the digest of its content. */
export function itemOf(record: FileRecord, space: string | undefined): string {
  return [hashOfText(record.path), ...copyDigestOf(record, space !== undefined)].join();
}

function extremesOf(numbers: readonly number[]): number[] {
  return numbers.length > 0 ? [Math.min(...numbers), Math.max(...numbers)] : [];
}
