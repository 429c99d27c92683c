/**
 * Holds the results that clients get against docs/behaviour.md.
 *
 * The store belongs to the test, so the order of a file's states is known and nothing has to be searched.
 * A result is right if it is one of the states from the newest that was promised when the request began,
 * up to the newest that the store had when it ended. Only outside the live store may a peer that says
 * that it is cut off give an older state.
 */
import { ABSENT, type Value } from './contents.ts';

/** The states of one thing in their order, and from which of them on clients may count on it. */
export class Timeline {
  readonly #states: Value[];
  #promised = 0;

  constructor(first: Value = ABSENT) {
    this.#states = [first];
  }

  get position(): number {
    return this.#states.length - 1;
  }

  get current(): Value {
    return this.#states.at(-1)!;
  }

  /** The content before the current state, if there was one. */
  get former(): Value | undefined {
    return this.#states.findLast((state) => state !== ABSENT && state !== this.current);
  }

  add(value: Value): void {
    this.#states.push(value);
  }

  promise(position: number): void {
    this.#promised = Math.max(this.#promised, position);
  }

  get promised(): number {
    return this.#promised;
  }

  /** The first position from `from` on whose state fits; -1 if there is none. */
  find(from: number, fits: (value: Value) => boolean): number {
    const at = this.#states.slice(from).findIndex(fits);
    return at < 0 ? at : from + at;
  }

  describe(from: number): string {
    const before = this.#states.slice(Math.max(0, from - 4), from).map(nameOf);
    return `allowed: ${this.#states.slice(from).map(nameOf).join(', ')}; earlier: ${before.join(', ')}`;
  }
}

export function nameOf(value: Value): string {
  if (Number.isNaN(value)) return 'bytes that nobody wrote';
  return value === ABSENT ? 'absent' : `#${value}`;
}

export type Verdict = (promise: string, isHeld: boolean, message: () => string) => void;

export class Checker {
  readonly #files = new Map<string, Timeline>();
  readonly #verdict: Verdict;

  constructor(verdict: Verdict) {
    this.#verdict = verdict;
  }

  of(key: string): Timeline {
    const timeline = this.#files.get(key) ?? new Timeline();
    this.#files.set(key, timeline);
    return timeline;
  }

  /** Every peer has shown what the store has, so none may go back behind it. */
  settle(): void {
    for (const timeline of this.#files.values()) timeline.promise(timeline.position);
  }

  /** Call it before the request is sent, and its result when the write is acknowledged. */
  write(peer: number, key: string, value: Value): () => void {
    const { position } = this.of(key);
    return this.#change(peer, key, position, () => (state) => state === value);
  }

  /** As {@link write}. The source counts as read. */
  copy(peer: number, source: string, key: string): () => void {
    const from = this.of(source);
    const oldest = from.promised;
    return this.#change(peer, key, this.of(key).position + 1, () => {
      return (state) => state !== ABSENT && from.find(oldest, (each) => each === state) >= 0;
    });
  }

  /** As {@link copy}. The source is gone too, unless it was written again. */
  rename(peer: number, source: string, key: string): () => void {
    const copied = this.copy(peer, source, key);
    const from = this.of(source);
    const { position } = from;
    return () => {
      copied();
      const changed = from.find(position + 1, () => true);
      const message = () => `peer ${peer} acknowledged a rename that has left ${source} as it was`;
      this.#verdict('acknowledged is stored', changed >= 0, message);
      const gone = from.find(position + 1, (state) => state === ABSENT);
      from.promise(Math.max(changed, gone));
    };
  }

  /** Call it before the request is sent, and its result with a test of what the client has got. */
  read(
    peer: number,
    key: string,
  ): (got: string, fits: (state: Value) => boolean, mayBeOld?: boolean) => void {
    const timeline = this.of(key);
    const { promised } = timeline;
    return (got, fits, mayBeOld = false) => {
      const from = mayBeOld ? 0 : promised;
      const promise = timeline.find(0, fits) < 0 ? 'one version' : 'no older state';
      this.#verdict(
        promise,
        timeline.find(from, fits) >= 0,
        () => `peer ${peer} gave ${got} for ${key}; ${timeline.describe(from)}`,
      );
    };
  }

  #change(
    peer: number,
    key: string,
    from: number,
    fits: () => (state: Value) => boolean,
  ): () => void {
    const timeline = this.of(key);
    return () => {
      const position = timeline.find(from, fits());
      this.#verdict(
        'acknowledged is stored',
        position >= 0,
        () => `peer ${peer} acknowledged a change of ${key} that the store never had`,
      );
      timeline.promise(position);
    };
  }
}
