/**
 * A *stamp* says that a pass has found all records of a span unchanged. The catalogue shows these records with
 * the number of that pass and as held by it, as if the pass had written each of them again.
 *
 * Stamps are counted, and an entry has the count at the time of its writing. So a stamp applies only to the
 * entries with a lower count than its own. An entry that is written again takes in what its stamps say.
 *
 * A stamp may also *spare* some counts. Entries that a filter has kept apart once have different counts, so the
 * next load with that filter writes none of them.
 */
import type { JobId } from '../../../base/ids.ts';
import {
  HOLDER_MAX_COUNT,
  withHolder,
  withLoadNumber,
  type FileRecord,
  type Span,
} from '../../file-catalog.ts';
import { isBefore, SpanList } from '../../sums/spans.ts';

export interface Stamp {
  readonly count: number;
  readonly holder: JobId;
  readonly loadNumber: number;
  /** It does not apply to entries with these counts. */
  readonly spared?: readonly number[];
}

/** Names that have the same stamps. */
export interface StampedSpan extends Span {
  /** The oldest comes first. */
  readonly stamps: readonly Stamp[];
}

const NONE: readonly Stamp[] = [];

export class Stamps {
  /** Above that of every stamp, whose own count is for the entries that are written with it. */
  count: number;
  readonly #spans = new SpanList<StampedSpan>();

  constructor(count = 0, stored: readonly StampedSpan[] = []) {
    this.count = count;
    for (const span of stored) this.#spans.put(span);
  }

  spanAt(name: string): StampedSpan | undefined {
    const span = this.#spans.from(name);
    return span && !isBefore(name, span.from) ? span : undefined;
  }

  at(name: string): readonly Stamp[] {
    return this.spanAt(name)?.stamps ?? NONE;
  }

  /** The span in parts that have the same stamps, or none. */
  *partsOf({ from, to }: Span): Generator<StampedSpan> {
    for (let next = from; isBefore(next, to);) {
      const own = this.spanAt(next);
      const edge = own?.to ?? this.#spans.from(next)?.from ?? to;
      const end = isBefore(edge, to) ? edge : to;
      yield { from: next, to: end, stamps: own?.stamps ?? NONE };
      next = end;
    }
  }

  /** What a further stamp on these spans would change. They are in order, and do not overlap. */
  plan(spans: readonly Span[], stamp: Stamp): StampChange {
    const removed = [...new Set(spans.flatMap((span) => this.#spans.overlapping(span)))];
    const draft = new Stamps(0, removed);
    for (const span of spans) {
      const [first, last] = [draft.spanAt(span.from), draft.#spans.overlapping(span).at(-1)];
      const parts = [...draft.partsOf(span)].map((it) => ({ ...it, stamps: added(it, stamp) }));
      if (first && first.from !== span.from) parts.unshift({ ...first, to: span.from });
      if (last && isBefore(span.to, last.to)) parts.push({ ...last, from: span.to });
      for (const part of parts) draft.#spans.put(part);
    }
    return { count: stamp.count + 1, removed, added: joined(draft.#spans.all) };
  }

  /** Once the change is stored. */
  apply(change: StampChange): void {
    this.count = change.count;
    for (const span of change.removed) this.#spans.remove(span);
    for (const span of change.added) this.#spans.put(span);
  }
}

export interface StampChange {
  readonly count: number;
  readonly removed: readonly Span[];
  readonly added: readonly StampedSpan[];
}

/** @param count as the entry has it */
export function stampedRecord(record: FileRecord, stamps: readonly Stamp[], count = 0): FileRecord {
  let loadNumber = 0;
  for (const stamp of stamps)
    if (applies(stamp, count)) loadNumber = Math.max(loadNumber, stamp.loadNumber);
  return withLoadNumber(record, loadNumber);
}

export function stampedHolders(
  heldBy: readonly JobId[],
  stamps: readonly Stamp[],
  count = 0,
): readonly JobId[] {
  return stamps.reduce(
    (all, it) => (applies(it, count) ? withHolder(all, it.holder) : all),
    heldBy,
  );
}

function applies(stamp: Stamp, count: number): boolean {
  return stamp.count > count && stamp.spared?.includes(count) !== true;
}

/** An old stamp goes when later ones with as high a number apply to all its entries. */
function added({ stamps }: StampedSpan, stamp: Stamp): readonly Stamp[] {
  const isNeeded = (old: Stamp, at: number): boolean => {
    const later = stamps.slice(at + 1);
    if (later.length + 1 < HOLDER_MAX_COUNT || old.loadNumber > stamp.loadNumber) return true;
    const isCovered = (count: number): boolean =>
      later.some((it) => it.loadNumber >= old.loadNumber && applies(it, count));
    return (stamp.spared ?? []).some((count) => applies(old, count) && !isCovered(count));
  };
  return [...stamps.filter(isNeeded), stamp];
}

function joined(spans: readonly StampedSpan[]): StampedSpan[] {
  const countsOf = ({ stamps }: StampedSpan): string => stamps.map(({ count }) => count).join();
  const fewer: StampedSpan[] = [];
  for (const span of spans) {
    const last = fewer.at(-1);
    const continues = last?.to === span.from && countsOf(last) === countsOf(span);
    if (continues) fewer[fewer.length - 1] = { ...last, to: span.to };
    else fewer.push(span);
  }
  return fewer;
}
