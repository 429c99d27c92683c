/**
 * Watches whether the copies of a guest make progress, so that a guest that is stuck holds up nobody.
 *
 * - This guest is *stalled* if it has selected files to copy, and has made no progress for a while. Bytes
 *   that arrive count as progress. So do listings and comparisons, unless the guest is already stalled, or
 *   its last copy has failed.
 * - If another guest hangs while this one copies from it, the copy turns to the next source
 *   (`source-choice.ts`). Guests have no links to each other, so only arriving bytes show that a source is
 *   alive.
 *
 * Time is counted in ticks, so a process that was paused blames neither itself nor its sources.
 */
import { repeat, type Clock, type Timer } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import { StopController, type StopSignal } from '../base/stop-signal.ts';
import type { SegmentKey } from '../cache/segment-cache.ts';
import type { SegmentLoader } from '../transfer/segment-loader.ts';
import { SourceChoice } from '../base/calls/source-choice.ts';
import { shortTimers } from '../base/short-timers.ts';

const TICK_MS = 1000;
const STALL_TICKS = 20;
/**
 * This is shorter than the timeout of a connection. After that timeout, a copy would go on without telling
 * which source was silent.
 */
const PATIENCE_MS = 3000;
const PASS_OVER_MS = 60_000;
const SILENT_SOURCE = new RingloadError('deadline_exceeded', 'another guest sends nothing');

export interface CopyProgressOptions {
  readonly loader: Pick<SegmentLoader, 'receivedBytesOf' | 'isLoading' | 'waitsForCache'>;
  /** Called at each tick with {@link CopyProgress.stall}. */
  readonly onVerdict: (stall: string | undefined) => void;
  /** Whether a load waits for this guest. */
  readonly isAwaited: () => boolean;
  readonly clock: Clock;
}

export interface WatchedUnit {
  readonly keys: readonly SegmentKey[];
  /** The data endpoints of the guests to ask before the ring. */
  readonly guests: readonly string[];
  /** True for selected files, and false if a reader has asked for the unit. */
  readonly isSelected: boolean;
}

interface Attempt extends WatchedUnit {
  /** A measure of progress. It grows as bytes arrive and as segments finish. */
  reached: number;
}

/** The error of each segment, or undefined if the cache has the segment. */
export type Failures = (RingloadError | undefined)[];

export class CopyProgress {
  readonly #options: CopyProgressOptions;
  readonly #attempts = new Set<Attempt>();
  readonly #sources: SourceChoice<string>;
  readonly #timer: Timer;
  #quietTicks = 0;
  #failure: string | undefined;

  constructor(options: CopyProgressOptions) {
    this.#options = options;
    this.#sources = new SourceChoice<string>({
      clock: options.clock,
      timers: shortTimers({ peerMs: PATIENCE_MS }),
      pauseMs: PASS_OVER_MS,
    });
    this.#timer = repeat(options.clock, TICK_MS, () => this.#tick());
  }

  /** Why this guest is stalled, or undefined if it is not. */
  get stall(): string | undefined {
    if (this.#quietTicks < STALL_TICKS) return undefined;
    const wait = this.#options.loader.waitsForCache ? 'its disk' : 'other peers or its disk';
    return `its copies make no progress: ${this.#failure ?? `they wait for ${wait}`}`;
  }

  /** Notes that a listing, a comparison or the wait for a source has ended. */
  stepped(): void {
    if (this.#failure === undefined && this.stall === undefined) this.#quietTicks = 0;
  }

  failed({ message }: RingloadError): void {
    this.#failure = message;
  }

  /** Notes that a segment has arrived, or that none is missing. */
  succeeded(): void {
    this.#quietTicks = 0;
    this.#failure = undefined;
  }

  /** Runs `copy`. If its source guest stays silent, runs it again with the remaining sources. */
  async watch(
    unit: WatchedUnit,
    signal: StopSignal,
    copy: (guests: readonly string[], signal: StopSignal) => Promise<Failures>,
  ): Promise<Failures> {
    const first = unit.guests.findIndex((guest) => this.#sources.mayAsk(guest));
    const guests = first < 0 ? [] : unit.guests.slice(first);
    const stop = new StopController();
    const abort = (): void => stop.abort(signal.reason);
    signal.addEventListener('abort', abort);
    if (signal.aborted) abort();
    const attempt = { ...unit, guests, reached: 0 };
    const [source, ...further] = guests;
    const leave = (): void => {
      if (source !== undefined && this.#sources.isHung(source)) stop.abort(SILENT_SOURCE);
    };
    const watch = source === undefined ? undefined : this.#sources.watch(source, leave);
    this.#attempts.add(attempt);
    const failures = await copy(guests, stop).finally(() => {
      this.#attempts.delete(attempt);
      watch?.cancel();
      signal.removeEventListener('abort', abort);
    });
    if (signal.aborted) return failures;
    if (source !== undefined && stop.aborted) {
      this.#sources.noteSilence(source);
      return this.watch({ ...unit, guests: further }, signal, copy);
    }
    if (source !== undefined) this.#sources.noteAlive(source);
    if (unit.isSelected && failures.includes(undefined)) this.succeeded();
    return failures;
  }

  close(): void {
    this.#timer.cancel();
    this.#sources.close();
  }

  #tick(): void {
    const { loader, onVerdict } = this.#options;
    const isCopying = [...this.#attempts].some(({ isSelected }) => isSelected);
    const hasWork = isCopying || this.#failure !== undefined || this.#options.isAwaited();
    this.#quietTicks = hasWork ? this.#quietTicks + 1 : 0;
    for (const attempt of this.#attempts) {
      const bytes = attempt.keys.reduce((sum, key) => sum + (loader.receivedBytesOf(key) ?? 0), 0);
      const reached = bytes + attempt.keys.filter((key) => !loader.isLoading(key)).length;
      const hasGrown = reached > attempt.reached;
      if (hasGrown && bytes > 0 && attempt.isSelected) this.#quietTicks = 0;
      attempt.reached = reached;
      const [source] = attempt.guests;
      if (hasGrown && source !== undefined) this.#sources.noteAlive(source);
    }
    onVerdict(this.stall);
  }
}
