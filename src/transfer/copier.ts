/**
 * Hands the batches of repair, drains, moves, rescues, verifications and guests to the segment loader, unit
 * by unit. A *unit* is one large segment, or small ones that share requests and syncs.
 *
 * All batches share one window: as many bytes may be in flight as have become durable in the last second.
 * So it grows until the link or the disks are full, and no copy waits behind more than about a second of others.
 *
 * Batches divide the window by their weights. Each may always have one unit in flight, so a source that hangs,
 * or a limit of bandwidth, stops no other batch.
 */
import type { Clock } from '../base/clock.ts';
import { COMMON_SHARE } from '../base/collections/fair-queue.ts';
import { RingloadError } from '../base/errors.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import { MIB } from '../base/units.ts';
import type { Loaded, LoadRequest } from './load-request.ts';
import type { SegmentLoader } from './segment-loader.ts';

/** From this size on a segment is a unit of its own. Guests of all releases have to cut the same units. */
export const LARGE_MIN_BYTES = MIB;
const UNIT_MAX_COUNT = 256;
const UNIT_MAX_BYTES = 4 * MIB;
/** The smallest window. Each core allows as much, up to the largest window. */
const WINDOW_MIN_BYTES = 32 * MIB;
const WINDOW_MAX_BYTES = 2048 * MIB;
const WINDOW_MS = 1000;
/** A segment counts with its length within these bounds, beyond which its memory does not depend on it. */
const COST_BYTES = { min: MIB / 32, max: 8 * MIB } as const;

type Sized = Pick<LoadRequest, 'lengthBytes' | 'share'>;

export interface SegmentCopierOptions {
  readonly loader: Pick<SegmentLoader, 'loadAll'>;
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly cpuCount: number;
}

/** What one batch, or all of them, have of the window. */
interface Use {
  bytes: number;
  weight: number;
}

export class SegmentCopier {
  readonly #options: SegmentCopierOptions;
  readonly #all: Use = { bytes: 0, weight: 0 };
  /** Batches that wait for the end of any unit. */
  readonly #waiting: (() => void)[] = [];
  /** What has become durable lately, the oldest first, and its sum. */
  readonly #stored: { readonly atMs: number; readonly bytes: number }[] = [];
  #storedBytes = 0;

  constructor(options: SegmentCopierOptions) {
    this.#options = options;
  }

  /**
   * Calls `copy` for each unit of a batch when the window has room for it. Settles when no unit runs any more.
   * @param copy passes to {@link load} what is still wanted by then
   * @throws the first error of `pages` or `copy`, after which no further unit begins
   */
  async inUnits<Item extends Sized>(
    pages: AsyncIterable<readonly Item[]> | Iterable<readonly Item[]>,
    copy: (unit: readonly Item[]) => Promise<void>,
  ): Promise<void> {
    const own: Use = { bytes: 0, weight: 0 };
    const errors: unknown[] = [];
    try {
      for await (const page of pages) {
        for (const unit of unitsOf(page)) {
          const bytes = costOf(unit);
          this.#add(own, 'weight', (unit[0]?.share ?? COMMON_SHARE).weight - own.weight);
          while (!this.#hasRoom(own, bytes)) await this.#nextEnd();
          if (errors.length > 0) throw errors[0];
          this.#add(own, 'bytes', bytes);
          void copy(unit)
            .catch((thrown: unknown) => errors.push(thrown))
            .then(() => {
              this.#add(own, 'bytes', -bytes);
              for (const wake of this.#waiting.splice(0)) wake();
            });
        }
      }
    } finally {
      this.#add(own, 'weight', -own.weight);
      while (own.bytes > 0) await this.#nextEnd();
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Loads the segments at once, and resolves with their ends in the same order. Never rejects. */
  load<Request extends LoadRequest>(
    requests: readonly Request[],
    signal: StopSignal,
  ): Promise<Loaded<Request>[]> {
    const ends = new Array<Loaded<Request>>(requests.length);
    let openCount = requests.length;
    if (openCount === 0) return Promise.resolve(ends);
    return new Promise((resolve) => {
      const numbered = requests.map((request, position) => ({ signal, position, ...request }));
      this.#options.loader.loadAll(numbered, (loaded) => {
        for (const end of loaded) ends[end.request.position] = end;
        this.#noteStored(costOf(loaded.filter(isStoredNow).map(({ request }) => request)));
        openCount -= loaded.length;
        if (openCount === 0) resolve(ends);
      });
    });
  }

  #hasRoom(own: Use, bytes: number): boolean {
    this.#noteStored(0);
    const maxBytes = Math.min(WINDOW_MAX_BYTES, this.#options.cpuCount * WINDOW_MIN_BYTES);
    const windowBytes = Math.max(WINDOW_MIN_BYTES, Math.min(maxBytes, this.#storedBytes));
    const shareBytes = (windowBytes * own.weight) / this.#all.weight;
    return own.bytes === 0 || (own.bytes < shareBytes && this.#all.bytes + bytes <= windowBytes);
  }

  #noteStored(bytes: number): void {
    const atMs = this.#options.clock.nowMs();
    if (bytes > 0) this.#stored.push({ atMs, bytes });
    this.#storedBytes += bytes;
    while ((this.#stored[0]?.atMs ?? atMs) <= atMs - WINDOW_MS)
      this.#storedBytes -= this.#stored.shift()?.bytes ?? 0;
  }

  #add(own: Use, key: keyof Use, amount: number): void {
    own[key] += amount;
    this.#all[key] += amount;
  }

  #nextEnd(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }
}

/** Whether the request has brought the segment, and has not found it or shared the fill of another one. */
export function isStoredNow({ outcome }: Loaded<unknown>): boolean {
  return !(outcome instanceof RingloadError) && outcome.own && outcome.filled;
}

function costOf(segments: readonly Sized[]): number {
  const { min, max } = COST_BYTES;
  return segments.reduce((sum, it) => sum + Math.max(min, Math.min(max, it.lengthBytes)), 0);
}

function* unitsOf<Item extends Sized>(segments: readonly Item[]): Generator<readonly Item[]> {
  let small: Item[] = [];
  let smallBytes = 0;
  for (const segment of segments) {
    if (segment.lengthBytes >= LARGE_MIN_BYTES) {
      yield [segment];
      continue;
    }
    smallBytes += segment.lengthBytes;
    if (small.push(segment) < UNIT_MAX_COUNT && smallBytes < UNIT_MAX_BYTES) continue;
    yield small;
    [small, smallBytes] = [[], 0];
  }
  if (small.length > 0) yield small;
}
