/** How long a client waits for the hub before the caches respond in its place. */
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { Clock } from '../../base/clock.ts';
import { toRingloadError, type ErrorCode, type RingloadError } from '../../base/errors.ts';
import { DEFAULT_TIMERS, type ShortTimers } from '../../base/short-timers.ts';

/** Below the 10 s that the hub's clients wait. */
const PATIENCE_MAX_MS = 8_000;
/** Where the caches have the same as the hub, and while the hub is known to fail. */
const SHORT_PATIENCE_MS = 100;
const FAILURE_KEPT_MS = 30_000;
const FAILURE_MAX_COUNT = 1_000;
const UNREACHABLE: readonly ErrorCode[] = ['ufs_unavailable', 'ufs_throttled', 'deadline_exceeded'];

export function isUnreachable(thrown: unknown): boolean {
  return UNREACHABLE.includes(toRingloadError(thrown).code);
}

export class HubPatience {
  readonly #clock: Clock;
  readonly #patienceMs: number;
  /** By repository. */
  readonly #failures = new BoundedMap<string, { atMs: number; error: RingloadError }>(
    FAILURE_MAX_COUNT,
  );

  constructor(clock: Clock, timers: ShortTimers = DEFAULT_TIMERS) {
    this.#clock = clock;
    this.#patienceMs = Math.min(PATIENCE_MAX_MS, timers.metadataMs);
  }

  /**
   * What `asked` gives, or what is `cached` if that is slow or the hub is unreachable.
   * @param quality whether the cached result is as good as the hub's, or may be older
   * @throws as `asked`; without a long wait if the hub has just failed
   */
  async orCached<T, Cached>(
    repository: string,
    asked: Promise<T>,
    cached: () => Promise<Cached | undefined>,
    quality: 'same' | 'older',
  ): Promise<T | Cached> {
    const clock = this.#clock;
    const last = this.#failures.get(repository);
    const failure = last && clock.nowMs() - last.atMs < FAILURE_KEPT_MS ? last : undefined;
    const reached = asked.then(
      () => true,
      (thrown: unknown) => {
        if (!isUnreachable(thrown)) return true;
        this.#failures.set(repository, { atMs: clock.nowMs(), error: toRingloadError(thrown) });
        return false;
      },
    );
    const within = (patienceMs: number): Promise<boolean | undefined> =>
      new Promise((resolve) => {
        const timer = clock.setTimer(patienceMs, () => {
          resolve(undefined);
        });
        void reached.then(resolve).finally(() => timer.cancel());
      });
    if (await within(failure || quality === 'same' ? SHORT_PATIENCE_MS : this.#patienceMs))
      return asked;
    const known = await cached();
    if (known !== undefined) return known;
    if (failure && (await within(this.#patienceMs)) === undefined) throw failure.error;
    return asked;
  }
}
