/**
 * Finds owners that are slower than the others. Only fetches count, timed by the leader: a copy is
 * as slow as its source. Pure.
 *
 * An owner is *behind* when it needs much longer for its outstanding work than the others need for
 * theirs. Work that it has not started should go to other owners. An owner is *crawling* when the
 * others, at their measured rate, would have done several times its work in the same time. Work
 * that it has started should go to others, too.
 *
 * An owner counts as slow only after two checks in a row. After a pause of this process the responses
 * that came during the pause are not read yet, and the first check would blame the owners for it.
 * The owners may have stalled too, as on a crowded host, so the age of their work counts anew.
 *
 * On a saturated network, a healthy owner can count as slow just because it has fewer connections than
 * the others. A slow owner gets fetches again after a rest that doubles each time, or as soon as it keeps
 * pace. The job reports the moved work as `movedTaskCount` and `relayedBytes`.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { Patience } from '../../../../base/patience.ts';

export interface PaceLimits {
  /** An owner whose oldest outstanding fetch is younger than this is never slow. */
  readonly slowAfterMs: number;
  /** As `StallWatch.expectedDelayMs`. On a crowded host that time grows, like the timeouts of links. */
  readonly ownDelayMs?: () => number;
}

/** The outstanding fetches of one owner. */
export interface OwnerLoad extends Amount {
  readonly oldestSentMs: number;
}

export interface TaskResponse {
  /** Bytes that were stored. Undefined if the task failed. */
  readonly storedBytes: number | undefined;
  /** True when no fetch is outstanding any more. */
  readonly isIdle: boolean;
  /** True when the owner had as much work as it can do at a time. */
  readonly isFull: boolean;
}

/** From good to bad. */
const LEVELS = ['steady', 'behind', 'crawling'] as const;

export type PaceLevel = (typeof LEVELS)[number];

/** An owner may need so many times as long as the others would need. */
const PATIENCE_FACTOR = 4;
/** Number of responses that are needed to know an owner's rate. */
const SAMPLE_MIN_COUNT = 4;
/**
 * So many tasks count as nearly done: an owner works on many at a time and may end them together.
 */
export const NEARLY_DONE_COUNT = 16;
/** After this time a slow owner gets full work again. The time doubles with each repetition. */
const REST_MS = 30_000;
const REST_MAX_MS = 600_000;
/** A longer time between two checks is a stall of this process. */
const STALL_MS = 2000;
/**
 * A slow owner also gets full work again after it completed this many tasks in at most
 * `RECOVERED_FACTOR` times the time that the others need.
 */
const RECOVERED_COUNT = 10;
const RECOVERED_FACTOR = 2;

interface Pace {
  /** Work is counted up to this time. Undefined while nothing is outstanding. */
  countedToMs: number | undefined;
  readonly recent: RecentWork;
  /**
   * Only the work that was done while the owner was fully loaded. With little work left, the time
   * says little about the rate.
   */
  readonly atFull: RecentWork;
  /** Result of the last check. */
  seen: PaceLevel;
  level: PaceLevel;
  slowUntilMs: number;
  restMs: number;
  /** Number of responses that came before the owner was found slow. */
  earlierResponseCount: number;
}

export class PaceWatch {
  readonly #limits: PaceLimits;
  readonly #patience: Patience;
  readonly #paces = new Map<PeerId, Pace>();
  #checkedMs = Infinity;
  #stalledUntilMs = -Infinity;

  constructor(limits: PaceLimits) {
    this.#limits = limits;
    this.#patience = new Patience(limits.slowAfterMs);
  }

  levelOf(owner: PeerId): PaceLevel {
    return this.#paces.get(owner)?.level ?? 'steady';
  }

  isSlow(owner: PeerId): boolean {
    return this.levelOf(owner) !== 'steady';
  }

  /** The owner was idle and gets work now. */
  begin(owner: PeerId, nowMs: number): void {
    this.#paceOf(owner).countedToMs = nowMs;
  }

  noteResponse(owner: PeerId, { storedBytes, isIdle, isFull }: TaskResponse, nowMs: number): void {
    const pace = this.#paceOf(owner);
    const passedMs = nowMs - (pace.countedToMs ?? nowMs);
    pace.countedToMs = isIdle ? undefined : nowMs;
    pace.recent.add(passedMs, storedBytes);
    if (isFull) pace.atFull.add(passedMs, storedBytes);
  }

  /** Nothing is outstanding any more, although the owner did not respond. It is not blamed. */
  forgive(owner: PeerId): void {
    const pace = this.#paceOf(owner);
    pace.countedToMs = undefined;
    pace.seen = 'steady';
  }

  /** Checks the pace of all owners with outstanding fetches. Called at every tick. */
  judge(loads: ReadonlyMap<PeerId, OwnerLoad>, nowMs: number): void {
    if (nowMs - this.#checkedMs > STALL_MS) this.#stalledUntilMs = nowMs;
    this.#checkedMs = nowMs;
    this.#patience.note(this.#limits.ownDelayMs?.() ?? 0, nowMs);
    for (const [owner, pace] of this.#paces) {
      if (pace.level === 'steady') continue;
      if (nowMs >= pace.slowUntilMs || this.#hasRecovered(owner, nowMs)) pace.level = 'steady';
    }
    for (const owner of loads.keys()) {
      const pace = this.#paceOf(owner);
      const before = pace.seen;
      pace.seen = this.#check(owner, loads, nowMs);
      const level = LEVELS[Math.min(LEVELS.indexOf(before), LEVELS.indexOf(pace.seen))];
      if (!level || LEVELS.indexOf(level) <= LEVELS.indexOf(pace.level)) continue;
      if (pace.level === 'steady') {
        pace.slowUntilMs = nowMs + pace.restMs;
        pace.restMs = Math.min(REST_MAX_MS, pace.restMs * 2);
        pace.earlierResponseCount = pace.recent.responseCount;
      }
      pace.level = level;
    }
  }

  #check(owner: PeerId, loads: ReadonlyMap<PeerId, OwnerLoad>, nowMs: number): PaceLevel {
    const load = loads.get(owner);
    if (!load) return 'steady';
    const sinceMs = Math.max(load.oldestSentMs, this.#stalledUntilMs);
    if (nowMs - sinceMs <= this.#limits.slowAfterMs + this.#patience.extraMs(nowMs))
      return 'steady';
    const others = this.#othersOf(owner);
    // An owner is called slow only if more of the others keep pace than are slow.
    if (others.length <= this.#slowCountBut(owner)) return 'steady';
    const done = this.#doneBy(owner, nowMs);
    const nearly = {
      bytes: done.bytes + (NEARLY_DONE_COUNT * load.bytes) / load.count,
      count: done.count + NEARLY_DONE_COUNT,
    };
    const needed = others.map(([, work]) => timeFor(nearly, work));
    if (done.busyMs > PATIENCE_FACTOR * median(needed)) return 'crawling';
    const restMs = timeFor(load, { ...nearly, busyMs: done.busyMs });
    const rests = others.map(([peer, work]) => timeFor(loads.get(peer), work));
    const isBehind = restMs > this.#limits.slowAfterMs + PATIENCE_FACTOR * median(rests);
    return isBehind ? 'behind' : 'steady';
  }

  /** Whether the owner, since it was found slow, responded about as quickly as others would. */
  #hasRecovered(owner: PeerId, nowMs: number): boolean {
    const { recent, earlierResponseCount } = this.#paceOf(owner);
    if (recent.responseCount - earlierResponseCount < RECOVERED_COUNT) return false;
    const others = this.#othersOf(owner);
    const done = this.#doneBy(owner, nowMs);
    const needed = others.map(([, work]) => timeFor(done, work));
    return done.busyMs <= RECOVERED_FACTOR * median(needed);
  }

  /** The owner's recent work, including the time since its last response. */
  #doneBy(owner: PeerId, nowMs: number): Work {
    const { recent, countedToMs = nowMs } = this.#paceOf(owner);
    const { busyMs, ...done } = recent.sum;
    return { ...done, busyMs: busyMs + nowMs - countedToMs };
  }

  /** The owners that keep pace, with their rates as far as these are known. */
  #othersOf(owner: PeerId): (readonly [PeerId, Work])[] {
    return [...this.#paces].flatMap(([peer, { recent, atFull, level }]) => {
      if (peer === owner || level !== 'steady') return [];
      const shown = atFull.responseCount < SAMPLE_MIN_COUNT ? recent : atFull;
      return shown.responseCount < SAMPLE_MIN_COUNT ? [] : [[peer, shown.sum] as const];
    });
  }

  #slowCountBut(owner: PeerId): number {
    let count = 0;
    for (const [peer, { level }] of this.#paces) {
      if (peer !== owner && level !== 'steady') count += 1;
    }
    return count;
  }

  #paceOf(owner: PeerId): Pace {
    let pace = this.#paces.get(owner);
    if (!pace) {
      pace = {
        countedToMs: undefined,
        recent: new RecentWork(),
        atFull: new RecentWork(),
        seen: 'steady',
        level: 'steady',
        slowUntilMs: 0,
        restMs: REST_MS,
        earlierResponseCount: 0,
      };
      this.#paces.set(owner, pace);
    }
    return pace;
  }
}

/** The higher of the two middle values: in doubt, the other owners are assumed to be slower. */
function median(values: number[]): number {
  values.sort((a, b) => a - b);
  return values[Math.floor(values.length / 2)] ?? Infinity;
}

interface Amount {
  readonly bytes: number;
  readonly count: number;
}

interface Work extends Amount {
  readonly busyMs: number;
}

const NO_WORK: Work = { busyMs: 0, bytes: 0, count: 0 };
/** Each new response reduces the weight of earlier ones to this share, so about ten responses count. */
const WEIGHT_KEPT = 0.9;
/**
 * Responses that come together count as one for each such time that they took. A batch of small objects
 * may follow another one at once, and then says little about the rate.
 */
const RESPONSE_MIN_MS = 100;

/** What an owner stored recently, and how long that took. */
class RecentWork {
  /** Weighted sum of all responses before the latest ones. */
  #earlier = NO_WORK;
  /** Sum of the latest responses, which came together. The time before them belongs to all. */
  #latest = NO_WORK;
  #responseCount = 0;

  /** Number of responses so far, without failed tasks. */
  get responseCount(): number {
    return this.#responseCount;
  }

  /**
   * Adds a response that came `passedMs` after the previous one.
   * @param storedBytes undefined if the task failed, which says nothing about the rate of the
   * owner.
   */
  add(passedMs: number, storedBytes: number | undefined): void {
    if (passedMs > 0 && this.#latest.count > 0) {
      this.#earlier = this.sum;
      this.#latest = NO_WORK;
    }
    const { busyMs, bytes, count } = this.#latest;
    if (storedBytes !== undefined) this.#responseCount += 1;
    this.#latest = {
      busyMs: busyMs + passedMs,
      bytes: bytes + (storedBytes ?? 0),
      count: count + (storedBytes === undefined ? 0 : 1),
    };
  }

  get sum(): Work {
    const [earlier, latest] = [this.#earlier, this.#latest];
    const kept =
      WEIGHT_KEPT ** Math.min(latest.count, Math.max(1, latest.busyMs / RESPONSE_MIN_MS));
    return {
      busyMs: earlier.busyMs * kept + latest.busyMs,
      bytes: earlier.bytes * kept + latest.bytes,
      count: earlier.count * kept + latest.count,
    };
  }
}

/**
 * How long `wanted` takes at the rate of `done`. Calculated by bytes and by count; the longer time
 * is used, because rates of small objects say little about large ones, and the reverse.
 */
function timeFor(wanted: Amount | undefined, done: Work): number {
  if (!wanted) return 0;
  const byBytes = (wanted.bytes * done.busyMs) / Math.max(1, done.bytes);
  return Math.max(byBytes, (wanted.count * done.busyMs) / Math.max(1, done.count));
}
