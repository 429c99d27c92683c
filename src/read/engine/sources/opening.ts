/**
 * Opens one of several ways to the same bytes. The first way that opens wins; the others are
 * closed.
 *
 * The next way is tried when one fails or is silent. Where the next way is alike (another owner), it is tried
 * as soon as the first one is overdue. `source-choice.ts` says when a peer is either. A silent way stays in
 * the race: when no other way has the bytes, it is waited for.
 *
 * `not_found` of a way is never the result. It says that one cache lacks the bytes, but a client would
 * take it for a missing file.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { RingloadError, toRingloadError } from '../../../base/errors.ts';

/** A timer that fires so late shows that this process stood still. */
const LATE_MS = 250;

export interface Way<Opened extends Closable> {
  /** `onAsked` is to be called when the request is sent: the patience counts from then on. */
  open(signal: AbortSignal, onAsked: () => void): Promise<Opened>;
  /** Of a way that is not one peer: after so long it is silent. */
  readonly patienceMs?: number;
  /** Of a way to one peer. */
  watch?(onOverdue: () => void, onSilent: () => void): Timer;
  /** May be tried beside another way that is alike. */
  readonly isAlike?: boolean;
}

export interface Closable {
  close(): void;
}

/** Ways in their order. Each is determined when its turn comes. */
export class WayQueue<Opened extends Closable> {
  readonly #ways: Iterator<Way<Opened>>;
  #next: IteratorResult<Way<Opened>> | undefined;

  constructor(ways: Iterator<Way<Opened>>) {
    this.#ways = ways;
  }

  peek(): Way<Opened> | undefined {
    this.#next ??= this.#ways.next();
    return this.#next.done === true ? undefined : this.#next.value;
  }

  take(): Way<Opened> | undefined {
    const way = this.peek();
    this.#next = undefined;
    return way;
  }
}

export interface OpeningOptions<Opened extends Closable> {
  readonly clock: Clock;
  readonly ways: WayQueue<Opened>;
  readonly signal: AbortSignal;
  /** A way is tried beside one that is overdue. */
  readonly onSecond: () => void;
  /** @returns true when no other way can succeed */
  readonly onFailed: (error: RingloadError) => boolean;
  /** The error when no way gives a reason. */
  readonly failure: () => RingloadError;
}

interface Try {
  readonly controller: AbortController;
  readonly timers: Timer[];
  isSilent: boolean;
}

export class Opening<Opened extends Closable> {
  readonly #options: OpeningOptions<Opened>;
  readonly #tries = new Set<Try>();
  #failure: RingloadError | undefined;
  #isFinal = false;
  #isOver = false;
  #resolve!: (opened: Opened) => void;
  #reject!: (error: Error) => void;

  constructor(options: OpeningOptions<Opened>) {
    this.#options = options;
  }

  /** @throws the error that no other way can mend, or else the last one; the signal's reason */
  first(): Promise<Opened> {
    const { signal } = this.#options;
    return new Promise<Opened>((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      signal.throwIfAborted();
      signal.addEventListener('abort', this.#onAbort, { once: true });
      this.#tryNext();
    });
  }

  readonly #onAbort = (): void => {
    this.#giveUp(this.#options.signal.reason as Error);
  };

  #tryNext(): void {
    const { signal, ways } = this.#options;
    const way = this.#isFinal ? undefined : ways.take();
    if (!way) {
      if (this.#tries.size === 0) this.#giveUp(this.#failure ?? this.#options.failure());
      return;
    }
    const attempt: Try = { controller: new AbortController(), timers: [], isSilent: false };
    this.#tries.add(attempt);
    const onAsked = (): void => {
      this.#watch(way, attempt);
      const watch =
        this.#tries.has(attempt) &&
        way.watch?.(
          () => this.#tryBeside(way),
          () => this.#passOver(attempt),
        );
      if (watch) attempt.timers.push(watch);
    };
    way.open(AbortSignal.any([signal, attempt.controller.signal]), onAsked).then(
      (opened) => {
        this.#opened(attempt, opened);
      },
      (thrown: unknown) => {
        this.#failed(attempt, toRingloadError(thrown));
      },
    );
  }

  #watch(way: Way<Opened>, attempt: Try): void {
    const { patienceMs } = way;
    if (patienceMs === undefined || this.#isOver || !this.#tries.has(attempt)) return;
    const { clock } = this.#options;
    const dueMs = clock.nowMs() + patienceMs;
    const timer = clock.setTimer(patienceMs, () => {
      // After a standstill of this process the response may have arrived unnoticed.
      if (clock.nowMs() - dueMs > LATE_MS) this.#watch(way, attempt);
      else this.#passOver(attempt);
    });
    attempt.timers.push(timer);
  }

  #passOver(attempt: Try): void {
    attempt.isSilent = true;
    for (const timer of attempt.timers) timer.cancel();
    this.#goOn();
  }

  #tryBeside({ isAlike }: Way<Opened>): void {
    const { ways, onSecond } = this.#options;
    if (!isAlike || this.#isFinal || this.#tries.size > 1 || !ways.peek()?.isAlike) return;
    onSecond();
    this.#tryNext();
  }

  #opened(attempt: Try, opened: Opened): void {
    if (this.#isOver) {
      opened.close();
      return;
    }
    this.#leave(attempt);
    this.#end();
    this.#resolve(opened);
  }

  #failed(attempt: Try, error: RingloadError): void {
    if (this.#isOver) return;
    this.#leave(attempt);
    // A read needs no room in a cache, so that refusal explains less than any other failure.
    const explains = error.code === 'cache_full' ? !this.#failure : error.code !== 'not_found';
    if (!this.#isFinal && explains) this.#failure = error;
    this.#isFinal ||= this.#options.onFailed(error);
    this.#goOn();
  }

  /** Tries the next way, unless another one may still respond within its patience. */
  #goOn(): void {
    if ([...this.#tries].every(({ isSilent }) => isSilent)) this.#tryNext();
  }

  #giveUp(error: Error): void {
    this.#end();
    this.#reject(error);
  }

  #leave(attempt: Try): void {
    this.#tries.delete(attempt);
    for (const timer of attempt.timers) timer.cancel();
  }

  #end(): void {
    this.#isOver = true;
    this.#options.signal.removeEventListener('abort', this.#onAbort);
    for (const attempt of [...this.#tries]) {
      this.#leave(attempt);
      attempt.controller.abort(new RingloadError('cancelled', 'another source responded first'));
    }
  }
}
