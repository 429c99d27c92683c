/**
 * Which members are *slow*: they respond, but hardly get the CPU. A pure calculation.
 *
 * Each member measures how long the CPU is withheld from it (`base/stall-watch.ts`). Its own work does not
 * count, so a busy member is not slow. A member is *starved* if that goes on for most of a window, which a
 * single pause does not. It is slow if at least half of the members do far better. Processes on equally
 * crowded hosts have about the same slowdown, however much work they have, so nobody is slow there.
 *
 * A member that is left out has little work, and may seem well for that reason alone. So it is taken back
 * after a rest, which doubles each time.
 */
import type { PeerId } from '../../base/ids.ts';
import type { CpuSample } from '../../base/stall-watch.ts';

/** How much a process lacks the CPU. */
interface CpuLack {
  /** The share of the time in which it could not run. */
  readonly share: number;
  /** How many times as long as on a free CPU its work took. */
  readonly slowdown: number;
}

export interface CpuReport extends CpuLack {
  /** The lack that lasted for most of the window. Absent: the member is not starved. */
  readonly starved?: CpuLack;
}

const STARVED: CpuLack = { share: 0.2, slowdown: 16 };
const BETTER_FACTOR = 4;
const SAMPLE_MIN_COUNT = 3;
/** Older reports say nothing about the present. */
export const REPORT_KEPT_MS = 2000;
const DOUBLING_MAX_COUNT = 7;

/** The latest samples of this process. */
export class CpuWindow {
  readonly #windowMs: number;
  readonly #samples: CpuSample[] = [];

  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  add(sample: CpuSample): void {
    this.#samples.push(sample);
    while (this.#fills(this.#samples.slice(1))) this.#samples.shift();
  }

  report(): CpuReport {
    const samples = this.#samples;
    const lacks = samples.map((sample) => lackOf([sample]));
    const lowerQuartile = (key: keyof CpuLack): number =>
      lacks.map((lack) => lack[key]).sort((a, b) => a - b)[Math.floor(lacks.length / 4)] ?? 0;
    const starved = { share: lowerQuartile('share'), slowdown: lowerQuartile('slowdown') };
    const isStarved = this.#fills(samples) && isWorse(starved, STARVED, 1);
    return { ...lackOf(samples), ...(isStarved && { starved }) };
  }

  #fills(samples: readonly CpuSample[]): boolean {
    // One long pause must not push the rest of the window out. A wait for a processor is no pause.
    const lengths = samples.map(({ lengthMs, waitMs }) =>
      Math.max(waitMs, Math.min(lengthMs, Math.ceil(this.#windowMs / SAMPLE_MIN_COUNT))),
    );
    return lengths.reduce((sum, ms) => sum + ms, 0) >= this.#windowMs;
  }
}

export class SlowJudge {
  readonly #windowMs: number;
  readonly #reports = new Map<PeerId, CpuReport & { readonly atMs: number }>();
  /** How often each member has become slow, and when it last was. */
  readonly #spells = new Map<PeerId, { readonly count: number; readonly lastMs: number }>();

  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  take(member: PeerId, report: CpuReport, nowMs: number): void {
    this.#reports.set(member, { ...report, atMs: nowMs });
  }

  /**
   * @param others the members to compare it with. One that has not reported does not count as better.
   * @param wasSlow by the last verdict, which may be that of an earlier leader
   */
  isSlow(member: PeerId, others: readonly PeerId[], wasSlow: boolean, nowMs: number): boolean {
    const starved = this.#reportOf(member, nowMs)?.starved;
    const better = others.filter((other) => {
      const report = this.#reportOf(other, nowMs);
      if (!starved || !report) return false;
      // Members with much work lose much time too, though they get far more done.
      const isFarSlower = starved.slowdown >= BETTER_FACTOR ** 2 * report.slowdown;
      return isFarSlower || isWorse(starved, report, BETTER_FACTOR);
    });
    const { count = 0, lastMs = -Infinity } = this.#spells.get(member) ?? {};
    const isResting = nowMs - lastMs < this.#restMs(count);
    if (2 * better.length <= others.length && !(wasSlow && count === 0)) return isResting;
    const isForgotten = nowMs - lastMs > 2 * this.#restMs(DOUBLING_MAX_COUNT);
    const isAgain = !isResting && !wasSlow;
    this.#spells.set(member, { count: isForgotten ? 1 : count + Number(isAgain), lastMs: nowMs });
    return true;
  }

  /** The member has left, or runs as a new process. */
  forget(member: PeerId): void {
    this.#reports.delete(member);
    this.#spells.delete(member);
  }

  #reportOf(member: PeerId, nowMs: number): CpuReport | undefined {
    const report = this.#reports.get(member);
    return report && nowMs - report.atMs <= REPORT_KEPT_MS ? report : undefined;
  }

  #restMs(count: number): number {
    return this.#windowMs * 2 ** Math.min(count, DOUBLING_MAX_COUNT);
  }
}

function lackOf(samples: readonly CpuSample[]): CpuLack {
  const sum = (key: keyof CpuSample): number => samples.reduce((ms, each) => ms + each[key], 0);
  return {
    share: sum('withheldMs') / Math.max(1, sum('lengthMs')),
    slowdown: 1 + sum('withheldMs') / Math.max(1, sum('runMs')),
  };
}

function isWorse(one: CpuLack, other: CpuLack, factor: number): boolean {
  return one.share >= factor * other.share && one.slowdown >= factor * other.slowdown;
}
