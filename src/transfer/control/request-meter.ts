/**
 * The requests to one endpoint, where they run: keeps them within the limit that the controller has set,
 * and measures what the controller needs to know (`request-limit.ts`).
 *
 * A limit need not be a whole number. With 1.5, a second request runs half of the time; with 0.25, each
 * request is followed by a pause of three times its length. So many peers can share a store that takes
 * fewer requests at once than there are peers.
 */

/** How often samples are taken while requests run. */
export const SAMPLE_MS = 50;

/** What has happened in a stretch of time. Plain data: it is sent between threads. */
export interface Sample {
  elapsedMs: number;
  /** Time in which requests were under way, added up over all of them. */
  requestMs: number;
  /** The part of it in which they waited for the disk. */
  diskMs: number;
  /** The time of the requests that have ended with an error of the endpoint. */
  failedMs: number;
  /** Bytes that have arrived, and the time that their requests had waited for them. */
  bytes: number;
  waitedMs: number;
  /** Requests whose response has begun, the time until then, and the bytes that they ask for. */
  headCount: number;
  headMs: number;
  askedBytes: number;
  /** Requests that the endpoint has refused with the wish for fewer of them. */
  refusedCount: number;
}

export function emptySample(): Sample {
  return {
    elapsedMs: 0,
    requestMs: 0,
    diskMs: 0,
    failedMs: 0,
    bytes: 0,
    waitedMs: 0,
    headCount: 0,
    headMs: 0,
    askedBytes: 0,
    refusedCount: 0,
  };
}

/** Unused time makes up for late samples, and is not saved up for a burst. */
const CREDIT_MAX_MS = 2 * SAMPLE_MS;
/** No pause is longer than this divided by the limit. */
const DEBT_MAX_MS = 250;

export class RequestMeter {
  limit: number;
  /** Running requests that a limit of bandwidth holds back. They leave their place to others. */
  payingCount = 0;
  #runningCount = 0;
  #heldCount = 0;
  #failedCount = 0;
  #sample = emptySample();
  #notedMs: number;
  /** Time of a request that the fraction of the limit has earned. */
  #creditMs = 0;

  constructor(limit: number, nowMs: number) {
    this.limit = limit;
    this.#notedMs = nowMs;
  }

  get freeCount(): number {
    return Math.max(0, this.limit - this.#activeCount);
  }

  /** @param extraCount places beyond the limit */
  hasRoom(nowMs: number, extraCount = 0): boolean {
    const freeCount = this.limit + extraCount - this.#activeCount - this.#failedCount;
    if (freeCount >= 1) return true;
    this.#note(nowMs);
    return freeCount > 0 && this.#creditMs >= 0;
  }

  began(nowMs: number): void {
    this.#note(nowMs);
    this.#runningCount++;
  }

  /** The response to a request for so many bytes has begun, after that time. */
  responded(askedBytes: number, headMs: number): void {
    this.#sample.headCount++;
    this.#sample.headMs += headMs;
    this.#sample.askedBytes += askedBytes;
  }

  /** Bytes have arrived for a request, that long after its last ones. */
  received(bytes: number, waitedMs: number): void {
    this.#sample.bytes += bytes;
    this.#sample.waitedMs += waitedMs;
  }

  /**
   * A request has got an error of the endpoint, after that time. Errors come quickly, so its place stays
   * empty until the controller has heard of it: all waiting requests would fail in that place before.
   */
  failed(tookMs: number): void {
    this.#sample.failedMs += tookMs;
    this.#failedCount++;
  }

  /** A request could not be sent, because there are too many. */
  refused(): void {
    this.#sample.refusedCount++;
  }

  ended(nowMs: number): void {
    this.#note(nowMs);
    this.#runningCount--;
  }

  /** So many requests have ended, but keep their places until the disk has taken their bytes. */
  hold(count: number, nowMs: number): void {
    this.#note(nowMs);
    this.#heldCount = count;
  }

  /** Ends the running sample, and begins the next one. */
  takeSample(nowMs: number): Sample {
    this.#note(nowMs);
    const sample = this.#sample;
    this.#sample = emptySample();
    this.#failedCount = 0;
    return sample;
  }

  get #activeCount(): number {
    return Math.max(0, this.#runningCount - this.payingCount) + this.#heldCount;
  }

  #note(nowMs: number): void {
    const passedMs = nowMs - this.#notedMs;
    this.#notedMs = nowMs;
    this.#sample.elapsedMs += passedMs;
    this.#sample.requestMs += passedMs * this.#activeCount;
    this.#sample.waitedMs += passedMs * this.#heldCount;
    this.#sample.diskMs += passedMs * this.#heldCount;
    const creditMs = this.#creditMs + passedMs * (this.limit - this.#activeCount);
    this.#creditMs = Math.max(-DEBT_MAX_MS, Math.min(CREDIT_MAX_MS, creditMs));
  }
}
