/**
 * The one place where a peer decides whether readers have to do without a store.
 *
 * A request that fails or takes long proves nothing about the others, so it only causes a probe. The store
 * is *away* if that probe fails or times out, and the store has answered nothing else meanwhile. It is then
 * probed until it answers anything. A store that is merely slow is waited for.
 *
 * A reader that has a loaded version is less patient. For that reader the store is *out* already while it is silent.
 */
import { backoff, repeat, sleep, within, withTimeout, type Clock } from '../base/clock.ts';
import { HUNG, RingloadError, toRingloadError, type ErrorCode } from '../base/errors.ts';
import type { ShortTimers } from '../base/short-timers.ts';
import { StopController } from '../base/stop-signal.ts';
import { mountOf } from './path.ts';
import { kindOf } from './table.ts';
import type { UnderStore, UnderStores } from './under-store.ts';

const UNREACHABLE: readonly ErrorCode[] = ['ufs_unavailable', 'ufs_throttled', 'deadline_exceeded'];
/** For a store that may answer from its memory. */
const MEMORY_MS = 100;
const PAUSE_MIN_MS = 100;
const PAUSE_MAX_MS = 1000;
/** A probe may take this many times as long as the store's last answer. */
const SLOWNESS_MARGIN = 2;

export interface StoreReachOptions {
  readonly stores: UnderStores;
  readonly clock: Clock;
  readonly timers: ShortTimers;
}

interface Watched {
  readonly mount: string;
  readonly store: UnderStore;
  /** Called when the store is found to be away. */
  readonly waiters: Set<() => void>;
  /** Called when it is found to be away or silent. */
  readonly impatient: Set<() => void>;
  /** It has answered nothing for `silentRequestMs` while a request waited. */
  isSilent?: boolean;
  away?: 'failing' | 'silent' | undefined;
  answerCount: number;
  lastAnswerTookMs: number;
  probe?: Promise<void> | undefined;
  isAwaited?: boolean;
}

/** Whether the error means that the store has given no answer. */
export function isUnreachable(thrown: unknown): boolean {
  return UNREACHABLE.includes(toRingloadError(thrown).code);
}

/** The cheapest request that shows whether a store responds and accepts the credentials. */
export function probeStore(
  store: UnderStore,
  mount: string,
  signal: AbortSignal,
): Promise<unknown> {
  return store.probe?.(signal) ?? store.list({ root: mount, limit: 1 }, signal);
}

export class StoreReach {
  readonly #stores: UnderStores;
  readonly #clock: Clock;
  readonly #timers: ShortTimers;
  /** A mount whose settings change gets a new store, and so a new verdict. */
  readonly #watched = new WeakMap<UnderStore, Watched>();
  readonly #closed = new StopController();

  constructor({ stores, clock, timers }: StoreReachOptions) {
    this.#stores = stores;
    this.#clock = clock;
    this.#timers = timers;
  }

  /** Whether the store of the path is away. Waits for a probe that is about to decide it. */
  async isAway(path: string): Promise<boolean> {
    const watched = this.#watchedAt(path);
    if (!watched.away) await watched.probe;
    return watched.away !== undefined;
  }

  isOut(path: string): boolean {
    const { away, isSilent } = this.#watchedAt(path);
    return away !== undefined || isSilent === true;
  }

  /** Settles as `work` does, or with undefined when the store is out. @param work goes on, and uses {@link ask} */
  untilOut<T>(path: string, work: Promise<T>): Promise<T | undefined> {
    const { impatient } = this.#watchedAt(path);
    return new Promise((resolve, reject) => {
      const end = (): void => resolve(undefined);
      impatient.add(end);
      work.finally(() => impatient.delete(end)).then(resolve, reject);
      if (this.isOut(path)) end();
    });
  }

  /** Any request to the store of the mount has got an answer. */
  noteAnswer(mount: string): void {
    if (this.#stores.mounts.includes(mount)) answered(this.#watchedAt(mount));
  }

  /**
   * What `request` gets from the store of the path, however long that takes. Undefined if the store is or
   * goes away, or fails this request. @throws the store's other errors, such as ufs_not_found
   */
  async ifReachable<T>(path: string, request: () => Promise<T>): Promise<T | undefined> {
    return (await this.ask<T | null>(path, request, () => Promise.resolve(null))) ?? undefined;
  }

  /**
   * As {@link ifReachable}, with the result of `instead` in place of undefined. If `instead` has no result
   * either, the request decides, but no new request waits for a store that is known to be silent.
   */
  async ask<T>(
    path: string,
    request: () => Promise<T>,
    instead: () => Promise<T | undefined>,
  ): Promise<T> {
    const watched = this.#watchedAt(path);
    const asked = watched.away ? undefined : request();
    if (asked && (await this.#isAnswered(watched, asked))) return asked;
    const other = await instead();
    if (other !== undefined) return other;
    if (asked) return asked;
    if (watched.away !== 'silent') return request();
    const remembered =
      watched.store.respondsFromMemory === true
        ? await within(this.#clock, MEMORY_MS, request())
        : undefined;
    if (remembered !== undefined) return remembered;
    const message = `the store of ${watched.mount} does not answer, and the caches cannot answer for ${path}`;
    throw new RingloadError('ufs_unavailable', message);
  }

  close(): void {
    this.#closed.abort();
  }

  #watchedAt(path: string): Watched {
    const store = this.#stores.storeOf(path);
    let watched = this.#watched.get(store);
    if (!watched) {
      const mount = mountOf(path, this.#stores.mounts) ?? path;
      const [waiters, impatient] = [new Set<() => void>(), new Set<() => void>()];
      watched = { mount, store, waiters, impatient, answerCount: 0, lastAnswerTookMs: 0 };
      this.#watched.set(store, watched);
    }
    return watched;
  }

  #isAnswered(watched: Watched, asked: Promise<unknown>): Promise<boolean> {
    const startedMs = this.#clock.nowMs();
    let { answerCount } = watched;
    const timer = repeat(this.#clock, this.#timers.silentRequestMs, () => {
      if (answerCount === watched.answerCount) {
        watched.isSilent = true;
        for (const waiter of watched.impatient) waiter();
        void this.#probe(watched);
      }
      ({ answerCount } = watched);
    });
    return new Promise((resolve) => {
      const end = (isAnswered = false): void => {
        timer.cancel();
        watched.waiters.delete(end);
        resolve(isAnswered);
      };
      watched.waiters.add(end);
      void isAnswer(asked).then((isAnswered) => {
        if (isAnswered) watched.lastAnswerTookMs = this.#clock.nowMs() - startedMs;
        // After a late answer, the probe finds out whether the store is that slow or has only stood still.
        if (!isAnswered || !watched.waiters.has(end)) void this.#probe(watched);
        end(isAnswered);
      });
    });
  }

  #probe(watched: Watched): Promise<void> {
    if (!this.#isOpen(watched)) return Promise.resolve();
    watched.probe ??= this.#judge(watched).finally(() => (watched.probe = undefined));
    return watched.probe;
  }

  async #judge(watched: Watched): Promise<void> {
    const { store, mount, answerCount, lastAnswerTookMs } = watched;
    const clock = this.#clock;
    const startedMs = clock.nowMs();
    const limitMs = Math.max(this.#timers.probeMs, SLOWNESS_MARGIN * lastAnswerTookMs);
    // One key of a directory may cost a look at all of it, and each call that hangs there takes a thread.
    // So a directory gets one small probe, and is away until its file system answers one.
    const isDirectory = kindOf(mount)?.isDirectory === true;
    let isHung = false;
    const probe = isAnswer(
      isDirectory
        ? store.stat(mount, new AbortController().signal).catch((thrown: unknown) => {
            isHung = toRingloadError(thrown).details['errno'] === HUNG;
            throw thrown;
          })
        : withTimeout(clock, 2 * limitMs, (signal) => probeStore(store, mount, signal)),
    ).then((isAnswered) => {
      if (isAnswered) watched.lastAnswerTookMs = clock.nowMs() - startedMs;
      if (isAnswered || (isDirectory && !isHung)) answered(watched);
      return isAnswered;
    });
    const outcome = await within(clock, limitMs, probe);
    if (watched.answerCount !== answerCount) return;
    watched.away = outcome === undefined ? 'silent' : 'failing';
    for (const waiter of [...watched.impatient, ...watched.waiters]) waiter();
    const awaitReturn = (): void => {
      if (watched.isAwaited !== true) void this.#awaitReturn(watched);
    };
    if (isDirectory) void probe.then(awaitReturn);
    else awaitReturn();
  }

  async #awaitReturn(watched: Watched): Promise<void> {
    const isAway = (): boolean => watched.away !== undefined && this.#isOpen(watched);
    watched.isAwaited = true;
    for (let round = 1; isAway(); round++) {
      const pauseMs = backoff(round, PAUSE_MIN_MS, PAUSE_MAX_MS);
      await sleep(this.#clock, pauseMs, this.#closed).catch(() => undefined);
      if (isAway()) await this.#probe(watched);
    }
    watched.isAwaited = false;
  }

  #isOpen({ mount, store }: Watched): boolean {
    if (this.#closed.aborted) return false;
    return this.#stores.mounts.includes(mount) && this.#stores.storeOf(mount) === store;
  }
}

function answered(watched: Watched): void {
  watched.answerCount++;
  watched.away = undefined;
  watched.isSilent = false;
}

/** Resolves when the request ends: with false if the store has given no answer. */
export function isAnswer(asked: Promise<unknown>): Promise<boolean> {
  return asked.then(
    () => true,
    (thrown: unknown) => !isUnreachable(thrown),
  );
}
