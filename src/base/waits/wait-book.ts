/** Adds up the meters of all threads of a process: for the last seconds, for a longer span, and since its start. */
import { groupBy } from '../collections/group-by.ts';
import { joined, keyOf, since, type Activity, type Entry } from './activity.ts';
import { TICK_MS, WaitMeter, type Metered } from './wait-meter.ts';

export const STEP_MS = 1000;
const RECENT_STEP_COUNT = 5;
/** Earlier totals lie at most this share of their age apart, so a year needs fewer than 150. */
const GAP_SHARE = 1 / 4;

export interface WaitBookOptions {
  readonly nowMs: () => number;
  /** A tick is counted when it is so old: all threads have reported it by then. */
  readonly lagMs: number;
  /** How long the busiest thread has worked since the last call. */
  readonly cpuMs: () => number;
}

export class WaitBook {
  /** Of the thread that has the book. */
  readonly meter: WaitMeter;
  readonly #options: WaitBookOptions;
  #reported: Metered[] = [];
  #steps: Activity[] = [];
  #total = joined([]);
  /** The oldest first. */
  #earlier: { readonly atMs: number; readonly total: Activity }[] = [];
  #steppedMs: number;

  constructor(options: WaitBookOptions) {
    this.#options = options;
    this.meter = new WaitMeter(options.nowMs);
    this.#steppedMs = options.nowMs();
  }

  add(report: readonly Metered[]): void {
    this.#reported.push(...report);
  }

  recent(): Activity {
    const first = this.#steps.findIndex(({ entries }) => entries.length > 0);
    // The seconds before a program began to read would make its share of waiting look small.
    return joined(this.#steps.slice(Math.max(0, Math.min(first, this.#steps.length - 2))));
  }

  total(): Activity {
    this.add(this.meter.take());
    return joined([
      this.#total,
      { ...this.#before(Infinity), spanMs: 0, cpuMs: 0, waitingSeconds: 0 },
    ]);
  }

  /** What the total has gained in the last so many ms. It may begin earlier, by a step or a quarter of that time. */
  last(spanMs: number): Activity {
    const fromMs = this.#options.nowMs() - spanMs;
    return since(this.#earlier.findLast(({ atMs }) => atMs <= fromMs)?.total, this.total());
  }

  /** To be called every {@link STEP_MS}. */
  step(): void {
    const { nowMs, lagMs, cpuMs } = this.#options;
    this.add(this.meter.take());
    const spanMs = Math.round(nowMs() - this.#steppedMs);
    this.#steppedMs += spanMs;
    const end = (this.#steppedMs - lagMs) / TICK_MS;
    const counted = this.#reported.length > 0 ? this.#before(end) : { waitMs: 0, entries: [] };
    const waitingSeconds = Number(counted.waitMs >= spanMs / 10);
    const step = { ...counted, waitingSeconds, spanMs, cpuMs: Math.round(cpuMs()) };
    this.#steps = [...this.#steps, step].slice(-RECENT_STEP_COUNT);
    this.#total = joined([this.#total, step]);
    this.#keepTotal(this.#steppedMs);
    this.#reported = this.#reported.flatMap((entry) => {
      const ticks = new Set([...entry.ticks].filter((tick) => tick >= end));
      return ticks.size > 0 ? { ...entry, ticks, amount: 0, durations: [] } : [];
    });
  }

  #keepTotal(atMs: number): void {
    let keptMs = -Infinity;
    this.#earlier.push({ atMs, total: this.#total });
    this.#earlier = this.#earlier.filter((each, at, all) => {
      const nextMs = all[at + 1]?.atMs ?? atMs;
      const isNeeded = nextMs - keptMs > GAP_SHARE * (atMs - nextMs);
      if (isNeeded) keptMs = each.atMs;
      return isNeeded;
    });
  }

  #before(endTick: number): Pick<Activity, 'waitMs' | 'entries'> {
    const ticksOf = (entries: readonly Metered[]): Set<number> =>
      new Set(entries.flatMap(({ ticks }) => [...ticks].filter((tick) => tick < endTick)));
    const reads = groupBy(this.#reported, ({ kind, path }) => (kind === 'read' ? [path, ''] : []));
    const waited = new Map([...reads].map(([path, entries]) => [path, ticksOf(entries)]));
    const alike = [...Map.groupBy(this.#reported, (entry) => keyOf(entry)).values()];
    const entries = alike.flatMap((ofThreads) =>
      ofThreads.map(({ ticks: _, holdsAllBelow: _all, ...entry }, at): Entry => {
        // The first entry has the time of all, and `joined` adds up the rest.
        const ticks = at === 0 ? [...ticksOf(ofThreads)] : [];
        const busyMs = TICK_MS * ticks.length;
        const waitMs = TICK_MS * ticks.filter((tick) => waited.get(entry.path)?.has(tick)).length;
        return { ...entry, busyMs, waitMs };
      }),
    );
    return { waitMs: TICK_MS * (waited.get('')?.size ?? 0), entries };
  }
}
