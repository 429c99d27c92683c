/**
 * A *cohort* is the live segments that have the same lease set, standing and label. Whatever rules and leases
 * say of one of them holds for all. So a question about the whole index asks the first segment of each
 * cohort and adds their sums, and a search walks only the cohorts that it means. That takes 12 bytes a segment.
 *
 * Invariant: a segment leaves its cohort before its lease set or standing changes, and no cohort is empty.
 */
import { DigestSum } from '../digest.ts';
import { paddedBytesOf } from '../regions/layout.ts';
import { NO_ENTRY, type EntryId, type SegmentIndex } from './segment-index.ts';
import { ON_TRIAL, STANDING } from './segment-memory.ts';

export interface Cohort {
  readonly number: number;
  /** The path under which usage shows its segments. */
  readonly label: string;
  /** Its segments are linked in the order in which they have entered. */
  first: EntryId;
  last: EntryId;
  count: number;
  /** Without padding. */
  bytes: number;
  /** With padding. */
  space: number;
  /** When one of its segments was last read, stored or protected, in ticks. 0: not since the start. */
  usedAt: number;
  readonly digest: DigestSum;
}

/** Words of an entry. */
const [COHORT, BEFORE, AFTER, WORDS] = [0, 1, 2, 3];
const CHUNK_ENTRIES = 2048;
const STANDING_COUNT = STANDING / ON_TRIAL + 1;
const NO_SPACES: ReadonlyMap<Cohort, number> = new Map();

export class Cohorts {
  readonly #index: SegmentIndex;
  readonly #chunks: Uint32Array[] = [];
  /** No cohort has the number 0. */
  readonly #byNumber: (Cohort | undefined)[] = [undefined];
  readonly #freeNumbers: number[] = [];
  readonly #byLabel = new Map<string, Map<number, Cohort>>();
  readonly #bySlot: Map<Cohort, number>[] = [];

  constructor(index: SegmentIndex) {
    this.#index = index;
  }

  /** @param isMeant is asked for one segment of each */
  where(isMeant: (id: EntryId) => boolean): Readonly<Cohort>[] {
    return this.#byNumber.filter((cohort): cohort is Cohort => !!cohort && isMeant(cohort.first));
  }

  /** Bytes of the region by cohort, including padding. */
  inRegion(slot: number): ReadonlyMap<Readonly<Cohort>, number> {
    return this.#bySlot[slot] ?? NO_SPACES;
  }

  /** For a live segment. */
  of(id: EntryId): Cohort {
    return this.#byNumber[this.#word(id, COHORT)] as Cohort;
  }

  /** The cohort may change meanwhile. Then a segment may come twice, or be left for the next walk. */
  *segmentsOf(cohort: Readonly<Cohort>): Generator<EntryId, undefined> {
    for (let id = cohort.first; id !== NO_ENTRY;) {
      const after = this.#word(id, AFTER);
      yield id;
      id = after === NO_ENTRY || this.of(after) === cohort ? after : cohort.first;
    }
  }

  enter(id: EntryId, { label, usedAt }: Pick<Cohort, 'label' | 'usedAt'>): void {
    const index = this.#index;
    while (this.#chunks.length * CHUNK_ENTRIES <= id)
      this.#chunks.push(new Uint32Array(CHUNK_ENTRIES * WORDS));
    const key = this.#keyOf(id);
    const cohort = this.#byLabel.get(label)?.get(key) ?? this.#create(label, key);
    this.#setWord(id, COHORT, cohort.number);
    this.#link(cohort, cohort.last, id);
    this.#link(cohort, id, NO_ENTRY);
    cohort.count++;
    cohort.space += paddedBytesOf(index.lengthOf(id));
    cohort.usedAt = Math.max(cohort.usedAt, usedAt);
    cohort.bytes += index.lengthOf(id);
    cohort.digest.addHalves(index.digestHighOf(id), index.digestLowOf(id));
    this.countInRegion(id, 1);
  }

  /** Makes it the last segment of its cohort. */
  moveToEnd(id: EntryId): void {
    const cohort = this.of(id);
    this.#link(cohort, this.#word(id, BEFORE), this.#word(id, AFTER));
    this.#link(cohort, cohort.last, id);
    this.#link(cohort, id, NO_ENTRY);
  }

  leave(id: EntryId): Readonly<Cohort> {
    const index = this.#index;
    const cohort = this.of(id);
    this.countInRegion(id, -1);
    this.#setWord(id, COHORT, 0);
    this.#link(cohort, this.#word(id, BEFORE), this.#word(id, AFTER));
    cohort.space -= paddedBytesOf(index.lengthOf(id));
    cohort.bytes -= index.lengthOf(id);
    cohort.digest.subtractHalves(index.digestHighOf(id), index.digestLowOf(id));
    if (--cohort.count === 0) {
      const alike = this.#byLabel.get(cohort.label);
      alike?.delete(this.#keyOf(id));
      if (alike?.size === 0) this.#byLabel.delete(cohort.label);
      this.#byNumber[cohort.number] = undefined;
      this.#freeNumbers.push(cohort.number);
    }
    return cohort;
  }

  /** Call it before and after a segment moves. */
  countInRegion(id: EntryId, sign: 1 | -1): void {
    const cohort = this.of(id);
    const spaces = (this.#bySlot[this.#index.slotOf(id)] ??= new Map<Cohort, number>());
    const space = (spaces.get(cohort) ?? 0) + sign * paddedBytesOf(this.#index.lengthOf(id));
    if (space > 0) spaces.set(cohort, space);
    else spaces.delete(cohort);
  }

  get labels(): Pick<ReadonlySet<string>, 'has' | 'size'> {
    return this.#byLabel;
  }

  #create(label: string, key: number): Cohort {
    const number = this.#freeNumbers.pop() ?? this.#byNumber.length;
    const sums = { count: 0, bytes: 0, space: 0, usedAt: 0, digest: new DigestSum() };
    const cohort = { number, label, first: NO_ENTRY, last: NO_ENTRY, ...sums };
    const alike = this.#byLabel.get(label) ?? new Map<number, Cohort>();
    this.#byLabel.set(label, alike.set(key, cohort));
    return (this.#byNumber[number] = cohort);
  }

  #keyOf(id: EntryId): number {
    return this.#index.leaseSetOf(id) * STANDING_COUNT + this.#index.standingOf(id) / ON_TRIAL;
  }

  #link(cohort: Cohort, before: EntryId, after: EntryId): void {
    if (before === NO_ENTRY) cohort.first = after;
    else this.#setWord(before, AFTER, after);
    if (after === NO_ENTRY) cohort.last = before;
    else this.#setWord(after, BEFORE, before);
  }

  #word(id: EntryId, word: number): number {
    return this.#chunks[Math.floor(id / CHUNK_ENTRIES)]?.[(id % CHUNK_ENTRIES) * WORDS + word] ?? 0;
  }

  #setWord(id: EntryId, word: number, value: number): void {
    const chunk = this.#chunks[Math.floor(id / CHUNK_ENTRIES)] as Uint32Array;
    chunk[(id % CHUNK_ENTRIES) * WORDS + word] = value;
  }
}
