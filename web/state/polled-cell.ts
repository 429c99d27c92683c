/**
 * An answer that is asked for again and again, while a component watches it and the page is visible.
 * Everything that a page shows comes through one of these, so {@link outdated} knows whether it is current.
 */
import { Refusal } from './api.ts';
import { link } from './book.ts';
import { Cell } from './cell.ts';

export interface Answer<T> {
  /** The last one that came. It stays when a later request fails, unless that is refused for good. */
  readonly value?: T;
  /** Of the last request. */
  readonly error?: Refusal;
}

export interface Outdated {
  /** When the oldest answer on the page was true. Absent: only answers that never came are affected. */
  readonly trueAtMs?: number;
  /** Absent: the answer is late. */
  readonly error?: Refusal;
}

/** Undefined while all watched answers are current. */
export const outdated = new Cell<Outdated | undefined>(undefined);

const lagging = new Map<object, Outdated>();

function noteLag(answer: object, lag?: Outdated): void {
  if (lag) lagging.set(answer, lag);
  else if (!lagging.delete(answer)) return;
  const timeOf = ({ trueAtMs = Number.MAX_SAFE_INTEGER }: Outdated): number => trueAtMs;
  outdated.set([...lagging.values()].toSorted((a, b) => timeOf(a) - timeOf(b))[0]);
}

/** Events come in bursts: one request is enough for them. */
const BURST_MS = 150;
/** After an event, a request waits so many times as long as the last one took. */
const REST_FACTOR = 4;
const LATE_MS = 15_000;
const RETRY_MS = 3000;

export interface Pace<T> {
  /** Time until the next request, by the last answer and the time that it took. */
  readonly everyMs: (value: T | undefined, tookMs: number) => number;
  /** The answer takes as long as its path is large, and tells its own age. */
  readonly isLong?: boolean;
}

export class Polled<T> extends Cell<Answer<T>> {
  readonly #answer: (signal: AbortSignal) => Promise<T>;
  readonly #pace: Pace<T>;
  #ends: (() => void)[] = [];
  #timer: ReturnType<typeof setTimeout> | undefined;
  #dueMs = Infinity;
  #asking: AbortController | undefined;
  /** A refresh that was wanted during the request. */
  #againInMs = Infinity;
  #tookMs = 0;
  #trueAtMs: number | undefined;

  constructor(answer: (signal: AbortSignal) => Promise<T>, pace: Pace<T> | Pace<T>['everyMs']) {
    super({});
    this.#answer = answer;
    this.#pace = typeof pace === 'function' ? { everyMs: pace } : pace;
  }

  override watch(watcher: () => void): () => void {
    if (!this.isWatched) {
      const look = (): void => this.refresh();
      document.addEventListener('visibilitychange', look);
      this.#ends = [
        () => document.removeEventListener('visibilitychange', look),
        link.watch(() => link.value.lostSinceMs === undefined && this.refresh(0)),
      ];
    }
    const end = super.watch(watcher);
    if (!this.#asking) this.refresh(0);
    return () => {
      end();
      if (this.isWatched) return;
      for (const each of this.#ends) each();
      this.#asking?.abort();
      this.#asking = undefined;
      noteLag(this);
    };
  }

  /** Asks within this time, if anyone watches. */
  refresh(inMs: number = Math.max(BURST_MS, REST_FACTOR * this.#tookMs)): void {
    const dueMs = performance.now() + inMs;
    if (this.#asking) this.#againInMs = Math.min(this.#againInMs, inMs);
    else if (dueMs < this.#dueMs) {
      this.#dueMs = dueMs;
      clearTimeout(this.#timer);
      this.#timer = setTimeout(() => void this.#ask(), inMs);
    }
  }

  async #ask(): Promise<void> {
    this.#dueMs = this.#againInMs = Infinity;
    if (!this.isWatched || document.hidden) return;
    const { signal } = (this.#asking = new AbortController());
    const beganMs = Date.now();
    const age = this.#trueAtMs === undefined ? {} : { trueAtMs: this.#trueAtMs };
    const late = setTimeout(() => {
      if (!signal.aborted && !this.#pace.isLong) noteLag(this, { ...lagging.get(this), ...age });
    }, LATE_MS);
    const answer = await this.#answer(signal).then(
      (value): Answer<T> => ({ value }),
      (thrown: unknown): Answer<T> => ({ error: Refusal.of(thrown) }),
    );
    clearTimeout(late);
    if (signal.aborted) return;
    this.#asking = undefined;
    this.#tookMs = Date.now() - beganMs;
    const { error } = answer;
    const hasFailed = error !== undefined && !error.isFinal;
    if (!hasFailed) this.#trueAtMs = error ? undefined : beganMs;
    noteLag(this, hasFailed ? { ...age, error } : undefined);
    this.set(hasFailed ? { ...this.value, error } : answer);
    const nextMs = hasFailed ? RETRY_MS : this.#pace.everyMs(this.value.value, this.#tookMs);
    this.refresh(Math.min(nextMs, this.#againInMs));
  }
}
