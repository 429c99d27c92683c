/**
 * Makes reads at guests count on the ring. A guest reports what its clients have read to its upstream member.
 * That member adds the figures to its own, so they outlast the guest. It also passes the names of the
 * segments on to all members, and those with a copy count a read of it, which keeps the copy from becoming
 * idle.
 *
 * All guests share one budget for the names in a round of reports. A guest that has read more segments names
 * them in later reports. A guest without readers sends nothing.
 */
import { call, type BoundCalls } from '../../base/calls/peer-call.ts';
import { repeat, within, type Clock, type Timer } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { PeerId } from '../../base/ids.ts';
import type { DistantReads } from '../../cache/regions/distant-reads.ts';
import type { BookPages, ReadBook } from './read-book.ts';

const REPORT_MS = 2000;
const LAST_REPORT_MAX_MS = 500;
/** The most segments that all guests together name in one round of reports. That makes 700 million a day. */
const NAME_BUDGET_COUNT = 16_384;
const NAME_MIN_COUNT = 64;
/**
 * A member collects names for this time, multiplied by the number of members. So each member gets about ten
 * calls a second at most.
 */
const COLLECT_MS = 100;
const GUEST_MAX_COUNT = 10_000;

/** The counters of the history of the last hour, by name. */
type Counters = Readonly<Record<string, number>>;

interface UseReport extends BookPages {
  /** A report that is sent again has the same number. */
  readonly number: number;
  readonly segments: readonly string[];
  /** What each counter has added since the last report. */
  readonly amounts: Counters;
}

/** The rules of `peer-calls.ts` apply. */
export const USE_CALLS = {
  /** Responds with the number of segments that the next report may name. */
  report: call<UseReport, number>('guest.use', 5000),
  read: call<readonly string[]>('guests.read', 5000),
};

interface UseOptions {
  readonly calls: BoundCalls<typeof USE_CALLS>;
  readonly book: Pick<ReadBook, 'take' | 'merge'>;
  readonly segments: Pick<DistantReads, 'collect' | 'count'>;
  readonly clock: Clock;
}

export interface UseReporterOptions extends UseOptions {
  readonly upstream: () => PeerId | undefined;
  readonly totals: () => Promise<Counters>;
}

/** The guest's side: it sends the reports. */
export class UseReporter {
  readonly #options: UseReporterOptions;
  readonly #takeSegments: (maxCount: number) => string[];
  readonly #timer: Timer;
  /** The last known upstream member. It is remembered for the final report when the guest stops. */
  #upstream: PeerId | undefined;
  #unsent: UseReport | undefined;
  #sending = Promise.resolve();
  #totals: Counters = {};
  #reportCount = 0;
  #nameMaxCount = NAME_MIN_COUNT;

  constructor(options: UseReporterOptions) {
    this.#options = options;
    this.#upstream = options.upstream();
    this.#takeSegments = options.segments.collect();
    this.#timer = repeat(options.clock, REPORT_MS, () => (this.#sending = this.#send()));
  }

  async close(): Promise<void> {
    this.#timer.cancel();
    const last = this.#sending.then(() => this.#send());
    await within(this.#options.clock, LAST_REPORT_MAX_MS, last);
  }

  async #send(): Promise<void> {
    const { calls, upstream } = this.#options;
    this.#upstream = upstream() ?? this.#upstream;
    this.#unsent ??= await this.#nextReport();
    if (!this.#unsent || this.#upstream === undefined) return;
    try {
      this.#nameMaxCount = await calls.report.ask(this.#upstream, this.#unsent);
      this.#unsent = undefined;
    } catch {
      // The report waits for a member that takes it.
    }
  }

  async #nextReport(): Promise<UseReport | undefined> {
    const totals = await this.#options.totals();
    const added = Object.entries(totals)
      .map(([name, total]) => [name, total - (this.#totals[name] ?? 0)] as const)
      .filter(([, amount]) => amount > 0);
    this.#totals = totals;
    const lists = {
      ...this.#options.book.take(),
      segments: this.#takeSegments(this.#nameMaxCount),
    };
    if ([added, ...Object.values(lists)].every(({ length }) => length === 0)) return undefined;
    return { ...lists, number: ++this.#reportCount, amounts: Object.fromEntries(added) };
  }
}

export interface UseCollectorOptions extends UseOptions {
  readonly members: () => readonly PeerId[];
  /** The guests that follow this member. */
  readonly guestCount: () => number;
  readonly onAmounts: (amounts: Counters) => void;
}

/** The member's side: it takes the reports, and passes the names on. */
export class UseCollector {
  readonly #options: UseCollectorOptions;
  readonly #lastNumbers = new BoundedMap<PeerId, number>(GUEST_MAX_COUNT);
  readonly #names = new Set<string>();
  #timer: Timer | undefined;

  constructor(options: UseCollectorOptions) {
    const { calls, segments, members, guestCount } = options;
    this.#options = options;
    calls.read.handle((names) => segments.count(names));
    calls.report.handle((report, guest) => {
      if (report.number > (this.#lastNumbers.get(guest) ?? 0)) this.#take(report, guest);
      const shareCount = Math.max(1, members().length * guestCount());
      return Math.max(NAME_MIN_COUNT, Math.floor(NAME_BUDGET_COUNT / shareCount));
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  #take(report: UseReport, guest: PeerId): void {
    const { calls, book, onAmounts, members, clock } = this.#options;
    this.#lastNumbers.set(guest, report.number);
    book.merge(report);
    onAmounts(report.amounts);
    for (const name of report.segments) this.#names.add(name);
    if (this.#names.size === 0) return;
    this.#timer ??= clock.setTimer(COLLECT_MS * members().length, () => {
      this.#timer = undefined;
      void calls.read.askAll(members(), [...this.#names]);
      this.#names.clear();
    });
  }
}
