/**
 * The controller of one endpoint: decides how many requests are under way there, from what they bring.
 * Pure, and without a clock: its time is that of its samples.
 *
 * It knows neither the store nor the line, so it tries. After each round it compares the rate with that
 * before its last change, and keeps the change or takes it back.
 *
 * - Up, while all places are in use. A step is kept if it brings a fair part of what it should. Steps
 *   that are kept follow each other at once; after one that is not, the next waits ever longer.
 * - Down, when requests stand in a queue: responses begin later than they did, each request brings much
 *   less than it did, bodies wait for the disk, or the event loop is late. A step is kept if it costs
 *   few bytes.
 * - Down without a trial, when the endpoint refuses requests: to what it has accepted. The way back has
 *   small steps until refusals have ended, because other peers want the same room. Also when the event
 *   loop is so late that Raft would suffer.
 * - Back up to the start, when all places are in use and nothing arrives. The requests for a few objects
 *   that hang would otherwise hold up all others.
 *
 * The rate of a round is what one request brings in its time, times the requests under way. Bytes divided
 * by the length of the round would be off by up to a half, because requests that began together end
 * together. Requests that still wait for their first byte make that estimate too high, so it is kept
 * between the rates of the round's slowest and fastest sample: on a full line these are equal.
 *
 * Peers do not tell each other of refusals.
 */
import type { Bottleneck } from '../../base/model/reports/bottleneck.ts';
import { emptySample, type Sample } from './request-meter.ts';

export interface LimitBounds {
  readonly startCount: number;
  readonly maxCount: number;
  /** Beyond the start, the limit grows only to the bytes that arrive in this time. */
  readonly windowMs?: number | undefined;
}

/** The shortest round: while the limit grows quickly, after refusals or failed steps, on a slow line. */
const ROUND_MS = { quick: 100, refused: 250, unsettled: 400, settled: 1000, slow: 2000 } as const;
/** A round is so much longer than a response takes to begin: it has to see the requests of its step. */
const ROUND_PER_HEAD = 1.25;
/** All places are in use from this share on. */
const FULL_SHARE = 0.8;
/** A step up after one that was kept, after one that was not, and after several. */
const GROWTHS = [3, 1.5, 1.25] as const;
const GROWTH_MIN = 1.125;
const SHRINK = 2 / 3;
/** A step matters if the rate changes by this part of what the number of requests does. */
const MATTERS_SHARE = { up: 0.25, down: 0.1 } as const;
/** A smaller gain is noise. */
const GAIN_MIN = 0.05;
/**
 * A step up adds no more requests than the line can drain in that time, if each of them has a window of
 * that size on its way. So a trial on a slow line delays other traffic by that time at most.
 */
const STEP_QUEUE_MS = 250;
const WINDOW_BYTES = 256 * 1024;
/** Signs of a queue: responses begin so much later than at best, or a request brings so much less. */
const QUEUE_MS = 200;
const QUEUE_SLOWDOWN = 3;
/** The best time of heads is the mean of at least so many. */
const HEADS_MIN_COUNT = 4;
/** The share of their time in which requests wait for a disk that is full of work. */
const DISK_SHARE = 1 / 3;
/** From this share on, the disk is near its limit, and a long step would only fill the memory. */
const LONG_STEP_DISK_SHARE = 0.05;
/** Delays of the event loop: a sign of a queue, and a danger for heartbeats. */
export const LATE_MS = 50;
const VERY_LATE_MS = 250;
/** Requests that bring nothing for so long must not hold up others. */
export const STALLED_MS = 4000;
const HOLD_MAX_ROUNDS = 8;
const TRIAL_MIN_COUNT = 2;
/** The share of refusals that the limit settles at: some are needed to notice when there is more room. */
const REFUSED_SHARE = 0.03;
/** Refusals do not lower the limit below this share of the requests that were accepted meanwhile. */
const ACCEPTED_SHARE = 0.85;
const REFUSED_MIN_COUNT = 1 / 8;
/** Each peer adds so many requests a second in a round, whatever it has: that evens out their shares. */
const ADDED_RATE = 1;
/** The endpoint has room again after so much time, and so many responses, with hardly a refusal. */
const CALM = { ms: 1500, count: 40 } as const;

/** What a round has shown. */
interface Round {
  /** Requests under way, on average. */
  readonly count: number;
  /** Bytes in a millisecond. */
  readonly rate: number;
}

/** The samples of one thread in a round. */
interface Part {
  elapsedMs: number;
  requestMs: number;
  leastRate: number;
  mostRate: number;
  /** Requests under way in the last sample. */
  lastCount: number;
}

export class RequestLimit {
  /** Requests and bytes in a second, in the last round. */
  requestRate = 0;
  byteRate = 0;
  /** What has held the requests back in the last round. */
  bottleneck: Bottleneck = 'store';
  /** The share of their time in which they waited for the disk then. */
  diskShare = 0;
  /** A bound from outside. The value that was found stays, and applies again without it. */
  cap = Infinity;
  readonly #bounds: LimitBounds;
  readonly #startValue: number;
  #value: number;
  #sum = emptySample();
  /** By the thread that runs the requests. */
  readonly #parts = new Map<unknown, Part>();
  #lateMs = 0;
  /** The time since bytes last arrived, or waited for the disk. */
  #silentMs = 0;
  /** The step that this round tries: the limit before it, and what that has brought. */
  #trial: (Round & { readonly value: number; readonly headMs: number }) | undefined;
  #isQuick = true;
  #wasQueued = false;
  /** While the endpoint refuses requests: the time and the responses since it last did. */
  #calm: { ms: number; count: number } | undefined;
  /** Rounds until the next step up, and how many these were last. */
  #holdCount = 0;
  #heldCount = 0;
  #holdDownCount = 0;
  #headMs = 0;
  #askedBytes = WINDOW_BYTES;
  #bestHeadMs = Infinity;
  #bestRequestRate = 0;

  constructor(bounds: LimitBounds) {
    this.#bounds = bounds;
    this.#value = this.#startValue = Math.min(bounds.startCount, bounds.maxCount);
  }

  /** Need not be a whole number; see `RequestMeter`. */
  get value(): number {
    return Math.min(this.#value, this.cap);
  }

  /** The cap decides the value, or nearly so. */
  get isCapped(): boolean {
    return this.cap <= 2 * this.#value;
  }

  /** The endpoint has refused requests a moment ago. */
  get isRefused(): boolean {
    return this.#calm !== undefined;
  }

  /** The endpoint has refused a request, and asks for fewer of them. */
  refused(): void {
    this.#sum.refusedCount++;
  }

  /**
   * @param source the thread that has taken the sample
   * @param lateMs the present delay of the main thread's event loop
   */
  take(sample: Sample, source: unknown, lateMs: number): void {
    const sum = this.#sum;
    for (const name of Object.keys(sum) as (keyof Sample)[]) sum[name] += sample[name];
    this.#lateMs = Math.max(this.#lateMs, lateMs);
    if (sample.elapsedMs === 0) return;
    this.#noteSilence(sample);
    const { elapsedMs } = this.#addPart(sample, source);
    if (this.#isHeldUp()) {
      this.#value = this.#startValue;
      this.#trial = undefined;
      this.#beginRound();
      return;
    }
    if (sum.headCount > 0) {
      this.#headMs = sum.headMs / sum.headCount;
      this.#askedBytes = sum.askedBytes / sum.headCount;
    }
    if (sum.headCount >= HEADS_MIN_COUNT) {
      this.#bestHeadMs = Math.min(this.#bestHeadMs, this.#headMs);
    }
    if (!this.#isRoundOver(elapsedMs)) return;
    this.requestRate = (1000 * sum.headCount) / elapsedMs;
    this.byteRate = (1000 * sum.bytes) / elapsedMs;
    this.diskShare = sum.diskMs / Math.max(1, sum.requestMs);
    this.#judge(this.#round(), elapsedMs);
    this.#beginRound();
  }

  #beginRound(): void {
    this.#sum = emptySample();
    this.#parts.clear();
    this.#lateMs = 0;
  }

  #isHeldUp(): boolean {
    if (this.#silentMs < STALLED_MS || this.#value >= this.#startValue) return false;
    if (this.isRefused || this.#sum.refusedCount > 0) return false;
    const count = [...this.#parts.values()].reduce((sum, { lastCount }) => sum + lastCount, 0);
    return count >= FULL_SHARE * this.#value;
  }

  /** No round ends while an endpoint sends nothing, so the CPU would keep the blame for its outage. */
  #noteSilence({ bytes, diskMs, elapsedMs }: Sample): void {
    this.#silentMs = bytes > 0 || diskMs > 0 ? 0 : this.#silentMs + elapsedMs;
    if (this.#silentMs >= ROUND_MS.slow && this.bottleneck === 'processor')
      this.bottleneck = 'store';
  }

  #addPart({ elapsedMs, requestMs, bytes }: Sample, source: unknown): Part {
    const part = this.#parts.get(source) ?? {
      elapsedMs: 0,
      requestMs: 0,
      leastRate: Infinity,
      mostRate: 0,
      lastCount: 0,
    };
    part.elapsedMs += elapsedMs;
    part.requestMs += requestMs;
    part.lastCount = requestMs / elapsedMs;
    part.leastRate = Math.min(part.leastRate, bytes / elapsedMs);
    part.mostRate = Math.max(part.mostRate, bytes / elapsedMs);
    this.#parts.set(source, part);
    return part;
  }

  #round(): Round {
    let [count, leastRate, mostRate] = [0, 0, 0];
    for (const part of this.#parts.values()) {
      count += part.requestMs / part.elapsedMs;
      leastRate += part.leastRate;
      mostRate += part.mostRate;
    }
    const rate = (count * this.#sum.bytes) / Math.max(1, this.#sum.waitedMs);
    return { count, rate: Math.max(leastRate, Math.min(mostRate, rate)) };
  }

  #isRoundOver(elapsedMs: number): boolean {
    const { bytes, headCount, requestMs, refusedCount } = this.#sum;
    if (elapsedMs < ROUND_PER_HEAD * this.#headMs) return false;
    if (refusedCount > Math.max(1, headCount / 2)) return true;
    if (this.isRefused || refusedCount > 0) return headCount > 0 && elapsedMs >= ROUND_MS.refused;
    // The requests that a step has added tell by their heads whether they stand in a queue.
    const addedCount = this.#trial ? requestMs / elapsedMs - this.#trial.count : 0;
    if (headCount < Math.floor(addedCount / 2)) return false;
    // On a slow line a short round shows little, and a wrong step costs much.
    if (this.#isSlow && elapsedMs < ROUND_MS.slow) return false;
    // A limit that has settled is worth more exact measurements.
    const steadyMs = this.#heldCount < 2 ? ROUND_MS.unsettled : ROUND_MS.settled;
    return bytes > 0 && elapsedMs >= (this.#isQuick ? ROUND_MS.quick : steadyMs);
  }

  /** Whether a window of bytes takes long to arrive. */
  get #isSlow(): boolean {
    const { bytes, waitedMs } = this.#sum;
    return Math.min(this.#askedBytes, WINDOW_BYTES) * waitedMs > 2 * STEP_QUEUE_MS * bytes;
  }

  #judge(round: Round, elapsedMs: number): void {
    const { refusedCount, headCount } = this.#sum;
    const isFull = round.count >= FULL_SHARE * this.#value;
    if (this.#calm || refusedCount > REFUSED_SHARE * headCount) {
      this.#share(round, elapsedMs);
    } else if (this.#lateMs >= VERY_LATE_MS && this.#value > this.#bounds.startCount) {
      this.#set(Math.max(this.#bounds.startCount, Math.round(this.#value * SHRINK)));
      this.#trial = undefined;
      this.bottleneck = 'processor';
    } else if (this.#endTrial(round)) {
      const queue = this.#queueOf(round);
      this.bottleneck = queue ?? (isFull ? this.#fullBottleneck() : 'store');
      this.#step(round, isFull, queue);
    }
  }

  /** The limit while the endpoint refuses requests. */
  #share({ count }: Round, elapsedMs: number): void {
    const { refusedCount, headCount, failedMs, requestMs } = this.#sum;
    // One refusal among very few responses is no proof that all are refused.
    const refusedShare = refusedCount / (Math.max(refusedCount, headCount) + 2);
    const isCalm = refusedShare < REFUSED_SHARE / 2;
    const calm = (this.#calm = isCalm && this.#calm ? this.#calm : { ms: 0, count: 0 });
    if (isCalm) [calm.ms, calm.count] = [calm.ms + elapsedMs, calm.count + headCount];
    // Refused requests wait for their retry, so fewer than the limit may have been under way.
    const used = isCalm ? this.#value : Math.min(this.#value, Math.max(count, this.#value / 2));
    const added = isCalm ? Math.min(1 / 2, ADDED_RATE / this.requestRate) : 0;
    const hasRoom = calm.ms >= CALM.ms && calm.count >= CALM.count;
    const factor = Math.max(1 / 16, 1 - refusedShare) / (1 - REFUSED_SHARE) + added;
    // Refusals that come at once are many, and say little about how many requests were accepted.
    const acceptedCount = failedMs > 0 ? count * (1 - failedMs / Math.max(1, requestMs)) : 0;
    const leastCount = Math.min(this.#value, acceptedCount) * ACCEPTED_SHARE;
    this.#set(
      Math.max(leastCount, used * Math.max(factor, hasRoom ? Math.min(2, calm.ms / CALM.ms) : 0)),
    );
    if (hasRoom && this.#value >= this.#startValue) {
      this.#set(Math.ceil(this.#value));
      this.#calm = undefined;
    }
    this.#trial = undefined;
    this.#isQuick = false;
    this.#holdCount = this.#heldCount = 0;
    this.bottleneck = 'store';
  }

  /** Keeps the last step or takes it back. @returns whether this round can be the base of another one */
  #endTrial({ count, rate }: Round): boolean {
    const before = this.#trial;
    if (!before) return true;
    const isUp = this.#value > before.value;
    // Running requests are not given up, so a step down takes effect when enough of them have ended.
    if (!isUp && count > (before.count + this.#value) / 2) return false;
    this.#trial = undefined;
    const change = count / before.count - 1;
    // There was no work for the new places.
    if (isUp && change < (GROWTH_MIN - 1) / 2) return true;
    const gain = rate / before.rate - 1;
    const matters = gain / change >= MATTERS_SHARE[isUp ? 'up' : 'down'];
    // Rates are noisy. If responses begin later in step with the requests, the new ones only queue.
    const isQueued =
      this.#headMs - before.headMs > Math.max(QUEUE_MS, (before.headMs * change) / 2);
    // A request that mostly waits for its head takes as little of the line as a small one.
    const isSmall = this.#askedBytes < WINDOW_BYTES || 2 * this.#sum.headMs > this.#sum.waitedMs;
    const isLight = isSmall && this.diskShare < DISK_SHARE;
    if (this.#isQuick && isUp && !matters && !isQueued && !this.#isSlow && isLight) {
      // Opening the connections for small requests may have used up a quick round, so a longer one decides.
      [this.#trial, this.#isQuick] = [before, false];
      return false;
    }
    this.#isQuick = isUp && matters && !isQueued;
    if (this.#isQuick) {
      this.#heldCount = 0;
      return true;
    }
    if (!isUp && !matters) {
      this.#holdCount = this.#heldCount = Math.max(2, this.#heldCount);
      return true;
    }
    // A long step that has brought a little has passed the best value, which lies a little above its start.
    const keptShare = isUp && !isQueued && gain >= GAIN_MIN ? 2 * gain : 0;
    this.#value =
      keptShare > 0
        ? Math.min(this.#value, Math.ceil(before.value * (1 + keptShare)))
        : before.value;
    this.#holdCount = this.#heldCount = Math.min(HOLD_MAX_ROUNDS, Math.max(1, 2 * this.#heldCount));
    if (!isUp) {
      // It was no queue: the endpoint or the objects have changed.
      this.#holdDownCount = HOLD_MAX_ROUNDS;
      this.#bestHeadMs = Infinity;
      this.#bestRequestRate = 0;
    }
    return false;
  }

  /** Where requests stand in a queue. */
  #queueOf({ count, rate }: Round): Bottleneck | undefined {
    if (count > 0) this.#bestRequestRate = Math.max(this.#bestRequestRate, rate / count);
    if (this.diskShare > DISK_SHARE) return 'disk';
    if (this.#lateMs >= LATE_MS) return 'processor';
    // A line that drops what it cannot take shows no delay. Slow requests that gain nothing show it.
    const isQueued =
      (this.#isSlow && this.#heldCount > 0) ||
      this.#headMs > this.#bestHeadMs + QUEUE_MS ||
      rate * QUEUE_SLOWDOWN < count * this.#bestRequestRate;
    return isQueued ? 'line' : undefined;
  }

  #fullBottleneck(): Bottleneck {
    if (this.#value >= this.#bounds.maxCount) return 'setting';
    return this.#heldCount > 0 ? 'line' : 'store';
  }

  #step(round: Round, isFull: boolean, queue: Bottleneck | undefined): void {
    const value = this.#value;
    this.#holdDownCount--;
    // The requests of a step that was taken back may still run.
    const mayGrow = round.count <= value * GROWTH_MIN && this.#lateMs < VERY_LATE_MS / 2;
    // Cold code, new connections and the first writes look like a queue, so one round proves none.
    const isQueued = queue !== undefined && this.#wasQueued && !this.#isQuick;
    if (queue && this.#wasQueued && queue !== 'processor') this.#isQuick = false;
    this.#wasQueued = queue !== undefined;
    if (isQueued && this.#holdDownCount <= 0 && round.count > TRIAL_MIN_COUNT) {
      const fewer = Math.floor(Math.min(value, round.count) * SHRINK);
      this.#set(Math.min(value, Math.max(TRIAL_MIN_COUNT, fewer)));
    } else if (isFull && mayGrow && this.#holdCount-- <= 0) {
      const drained = (round.rate * STEP_QUEUE_MS) / Math.min(this.#askedBytes, WINDOW_BYTES);
      const isLong = this.#isQuick && this.diskShare < LONG_STEP_DISK_SHARE;
      const most = value * GROWTHS[isLong ? 0 : this.#heldCount < 2 ? 1 : 2];
      const wanted = Math.ceil(Math.max(value * GROWTH_MIN, Math.min(most, value + drained)));
      this.#set(Math.min(wanted, Math.max(value, this.#windowCount(round))));
    }
    if (this.#value !== value)
      this.#trial = { value, count: round.count, rate: round.rate, headMs: this.#headMs };
  }

  #windowCount({ rate }: Round): number {
    const { windowMs, startCount } = this.#bounds;
    if (windowMs === undefined) return Infinity;
    return Math.max(startCount, Math.floor((rate * windowMs) / Math.max(1, this.#askedBytes)));
  }

  #set(value: number): void {
    this.#value = Math.min(this.#bounds.maxCount, Math.max(REFUSED_MIN_COUNT, value));
  }
}
