/**
 * Finds the requests to one endpoint that have fallen far behind their neighbours, so that they go on over
 * another connection. Pure.
 *
 * - A body is behind if its rest would take several times as long as a new request for it, twice in a
 *   row. A request that gets nothing at all is behind after `ufs.patienceMs`.
 * - Its neighbours are the other bodies, and the requests that have just ended. So nobody is behind when
 *   the store is slow. At the end of a load only slow connections are left: when all
 *   of them together get less than one request used to, they are compared with the earlier requests.
 * - On a full line hardly a request is replaced, unless a reader waits for it (`line-waste.ts`).
 * - Time in which a request rests does not count, and neither does a stall of this thread.
 * - Replacements have a budget, which ended requests refill by a tenth each. Whatever is misjudged, they
 *   add no more than that to the requests.
 *
 * A replacement needs a server that shows that it has ranges, which WebHDFS does not. Streams, batches of
 * small copies, copies that follow a fetch, and the second request to a peer that has not responded are
 * never replaced: they have only the timeouts of `ufs.*` and the rules of chains.
 */
import { DEFAULT_TIMERS, type ShortTimers } from '../../base/short-timers.ts';
import { LineWaste } from './line-waste.ts';
import type { Sample } from './request-meter.ts';

/** A request, as far as it has come. */
export interface Progress {
  readonly receivedBytes: number;
  readonly missingBytes: number;
  /** Whether its body has begun. */
  readonly hasBody: boolean;
  /** Whether it has paused since the last check: for the disk, a limit of bandwidth or a reader. */
  readonly hasRested: boolean;
  readonly mayBeReplaced: boolean;
  /** Whether a reader waits for it. */
  readonly isAwaited?: boolean;
}

/** What is known of a running request. */
interface Track {
  windowMs: number;
  windowBytes: number;
  /** Bytes in a millisecond, in its last whole window. */
  rate: number | undefined;
  /** Windows in a row in which it was behind, and the signs of life of the endpoint before them. */
  behindCount: number;
  lifeCount: number;
  heardMs: number;
  heardBytes: number;
}

interface Ended {
  readonly atMs: number;
  readonly headMs: number;
  readonly rate: number;
}

/** What a new request can expect. */
interface Usual {
  readonly headMs: number;
  readonly rate: number;
  /** Whether earlier requests have succeeded, and not all connections are silent. */
  readonly responds: boolean;
}

const WINDOW_MS = 400;
const BEHIND_FACTOR = 4;
/** Checks that have found new bytes. With fewer, the endpoint as a whole may stand still. */
const LIFE_MIN_COUNT = 3;
const SILENT_PER_HEAD = 10;
const NEIGHBOUR_MIN_COUNT = 4;
const NEIGHBOUR_MS = 2000;
const ENDED_MAX_COUNT = 32;
const BUDGET_COUNT = 8;
const BUDGET_PER_PLACE = 1 / 4;
const REFILL = 0.1;

export class Stragglers<Request extends Progress> {
  readonly #timers: ShortTimers;
  readonly #waste: LineWaste;
  readonly #tracks = new Map<Request, Track>();
  readonly #ended: Ended[] = [];
  #endedCount = 0;
  #checkedMs = -Infinity;
  #lifeCount = 0;
  #hasLife = false;
  #debt = 0;

  constructor(timers: ShortTimers = DEFAULT_TIMERS) {
    this.#timers = timers;
    this.#waste = new LineWaste(timers.silentRequestMs);
  }

  /** A request has received all of its bytes, and has never rested. */
  succeeded(
    { bytes, headMs, tookMs }: { bytes: number; headMs: number; tookMs: number },
    nowMs: number,
  ): void {
    const rate = bytes / Math.max(1, tookMs);
    this.#ended[this.#endedCount++ % ENDED_MAX_COUNT] = { atMs: nowMs, headMs, rate };
    this.#debt = Math.max(0, this.#debt - REFILL);
    this.#hasLife = true;
  }

  forget(request: Request): void {
    this.#tracks.delete(request);
  }

  /**
   * To be called several times in a window.
   * @param limit of the requests under way
   * @param sample since the last call
   * @returns the requests to replace now
   */
  find(running: readonly Request[], limit: number, sample: Sample, nowMs: number): Request[] {
    this.#waste.received(sample.bytes, sample.elapsedMs, nowMs, () => this.#earlierRate);
    if (nowMs - this.#checkedMs > WINDOW_MS) this.#tracks.clear();
    this.#checkedMs = nowMs;
    const due = running.filter((request) => this.#follow(request, nowMs));
    if (this.#hasLife) this.#lifeCount++;
    this.#hasLife = false;
    if (due.length === 0) return [];
    const usual = this.#usual(limit, nowMs);
    const behind = due.filter((request) => this.#isBehind(request, usual, nowMs));
    const freeCount = Math.floor(BUDGET_COUNT + limit * BUDGET_PER_PLACE - this.#debt);
    const chosen: Request[] = [];
    for (const request of behind) {
      if (chosen.length >= freeCount) break;
      if (request.isAwaited || this.#waste.spend(request.missingBytes, nowMs)) chosen.push(request);
    }
    this.#debt += chosen.length;
    return chosen;
  }

  /** @returns whether a window of the request has ended */
  #follow(request: Request, nowMs: number): boolean {
    const { receivedBytes, hasRested } = request;
    const track = this.#tracks.get(request);
    if (!track || hasRested) {
      this.#tracks.set(request, {
        windowMs: nowMs,
        windowBytes: receivedBytes,
        rate: undefined,
        behindCount: 0,
        lifeCount: this.#lifeCount,
        heardMs: nowMs,
        heardBytes: receivedBytes,
      });
      return false;
    }
    if (receivedBytes > track.heardBytes) {
      this.#hasLife = true;
      track.heardMs = nowMs;
      // The wait for the head says nothing about the body.
      if (track.heardBytes === 0) [track.windowMs, track.windowBytes] = [nowMs, receivedBytes];
      track.heardBytes = receivedBytes;
    }
    if (nowMs - track.windowMs < WINDOW_MS) return false;
    const rate = (receivedBytes - track.windowBytes) / (nowMs - track.windowMs);
    track.rate = request.hasBody ? rate : undefined;
    track.windowMs = nowMs;
    track.windowBytes = receivedBytes;
    return true;
  }

  get #earlierRate(): number {
    return median(this.#ended.map(({ rate }) => rate));
  }

  #usual(limit: number, nowMs: number): Usual {
    const tracks = [...this.#tracks.values()];
    const bodies = tracks.flatMap(({ rate }) => rate ?? []);
    const recent = this.#ended.filter(({ atMs }) => nowMs - atMs < NEIGHBOUR_MS);
    const earlier = this.#earlierRate;
    const isEnd = tracks.length <= limit / 2;
    const isIdle = isEnd && bodies.reduce((sum, rate) => sum + rate, 0) < earlier;
    // Slow bodies stay and quick ones end, so the slow ones may be the majority of those that run.
    const latest = recent.filter(({ atMs }) => nowMs - atMs < WINDOW_MS);
    const near = Math.max(
      median([...bodies, ...recent.map(({ rate }) => rate)]),
      median(latest.map(({ rate }) => rate)),
    );
    const isHeard = recent.length > 0 || bodies.some((rate) => rate > 0);
    return {
      headMs: median(this.#ended.map(({ headMs }) => headMs)),
      rate: isIdle ? Math.max(near, earlier) : near,
      responds: earlier > 0 && (isEnd || isHeard),
    };
  }

  #isBehind(request: Request, usual: Usual, nowMs: number): boolean {
    const track = this.#tracks.get(request);
    if (!track || !request.mayBeReplaced) return false;
    const silentMs = Math.max(this.#timers.silentRequestMs, SILENT_PER_HEAD * usual.headMs);
    if (usual.responds && nowMs - track.heardMs >= silentMs) return true;
    const { missingBytes } = request;
    const anewMs = usual.headMs + missingBytes / usual.rate;
    if (
      track.rate !== undefined &&
      missingBytes / track.rate > BEHIND_FACTOR * anewMs + this.#timers.replacementGainMs
    ) {
      return ++track.behindCount >= 2 && this.#lifeCount - track.lifeCount >= LIFE_MIN_COUNT;
    }
    track.behindCount = 0;
    track.lifeCount = this.#lifeCount;
    return false;
  }
}

/** 0 of too few values. */
function median(values: number[]): number {
  if (values.length < NEIGHBOUR_MIN_COUNT) return 0;
  return values.sort((a, b) => a - b)[values.length >> 1] ?? 0;
}
