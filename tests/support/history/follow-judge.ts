/**
 * Judges the two promises of an ordinary path, from the history of the store and the answers of the peers alone.
 *
 * - *Recent state:* a read gets a state that the store had at most a minute before.
 * - *No step back:* a peer gives no older state than it had shown before the read began, also across a restart.
 *
 * A deletion is a state, and so is a later time of the same bytes. Only two things excuse a read: the store was away
 * for its peer, or the path was not ordinary. What such a read has shown still binds the later ones.
 */
import { nameOf, type Verdict } from './checker.ts';
import { ABSENT, type Value } from './contents.ts';

export interface State {
  readonly value: Value;
  /** 0 for an absent file, and where the test does not know the times. */
  readonly mtimeMs: number;
}

export const NO_FILE: State = { value: ABSENT, mtimeMs: 0 };

/** The default of `ufs.checkIntervalMs`. No load of a history has enough files for a longer one. */
export const BOUND_MS = 60_000;
/** The clock of a simulated peer runs up to 3 % slow. */
export const AGE_MAX_MS = BOUND_MS / 0.97;
/** Until a peer's probe has found the store again. */
export const RETURN_NOTICED_MS = 5_000;

interface File {
  readonly states: (State & { readonly sinceMs: number })[];
  /** By peer, the position in `states` that it has surely reached. */
  readonly shown: Map<number, number>;
  exemptUntilMs: number;
}

interface Outage {
  readonly peer: number | undefined;
  untilMs: number;
}

/** @param isCutOff the response says so */
export type Answer = (state: State, isCutOff: boolean) => void;

/** Listings and lookups of a store differ in their precision, so peers compare whole seconds. */
const secondOf = ({ mtimeMs }: State): number => Math.floor(mtimeMs / 1000);

const textOf = ({ value, mtimeMs }: State): string =>
  mtimeMs === 0 ? nameOf(value) : `${nameOf(value)}@${mtimeMs}`;

export class FollowJudge {
  readonly #nowMs: () => number;
  readonly #verdict: Verdict;
  readonly #files = new Map<string, File>();
  readonly #outages: Outage[] = [];
  /** By peer, when the last request began that it has answered as a part of the cluster. */
  readonly #currentAtMs = new Map<number, number>();

  constructor(nowMs: () => number, verdict: Verdict) {
    this.#nowMs = nowMs;
    this.#verdict = verdict;
  }

  /** The store has this state from now on. */
  store(key: string, state: State): void {
    this.#file(key).states.push({ ...state, sinceMs: this.#nowMs() });
  }

  /** Call the result when the store is back. @param peer absent: the store is away for every peer */
  beginOutage(peer?: number): () => void {
    const outage = { peer, untilMs: Infinity };
    this.#outages.push(outage);
    return () => (outage.untilMs = this.#nowMs());
  }

  /** Whether a snapshot, a live store or a freshness rule covers the file from now on. */
  setExempt(key: string, isExempt: boolean): void {
    const file = this.#file(key);
    file.exemptUntilMs = isExempt ? Infinity : Math.min(file.exemptUntilMs, this.#nowMs());
  }

  /** Whether the peer may have had to do without the store at some time from then on. */
  isStoreAway(peer: number, sinceMs: number): boolean {
    return this.#outages.some(
      (it) => (it.peer ?? peer) === peer && it.untilMs + RETURN_NOTICED_MS >= sinceMs,
    );
  }

  /** Call it before the request is sent, and its result with the response. */
  read(peer: number, key: string): Answer {
    const judge = this.#begin(peer, key, this.#file(key).shown.get(peer) ?? 0);
    return (state, isCutOff) => this.#bind(peer, key, judge(state, isCutOff));
  }

  /** The same for a name of a listing. A listing may be older than a read, and a name that it lacks binds nobody. */
  list(peer: number, key: string): Answer {
    const judge = this.#begin(peer, key, 0);
    return (state, isCutOff) => {
      const position = judge(state, isCutOff);
      if (state.value !== ABSENT) this.#bind(peer, key, position);
    };
  }

  /** The result judges an answer, and returns the oldest position that the answer can stand for. */
  #begin(peer: number, key: string, shown: number): (state: State, isCutOff: boolean) => number {
    const [file, beganMs] = [this.#file(key), this.#nowMs()];
    const { states } = file;
    const recent = states.findLastIndex(({ sinceMs }) => sinceMs <= beganMs - AGE_MAX_MS);
    return (got, isCutOff) => {
      const first = states.findIndex((it) => it.value === got.value && it.mtimeMs === got.mtimeMs);
      // A peer that is cut off may not know that the path has become ordinary.
      const knownMs = isCutOff ? (this.#currentAtMs.get(peer) ?? -Infinity) : beganMs;
      if (!isCutOff) this.#currentAtMs.set(peer, beganMs);
      if (file.exemptUntilMs > knownMs || this.isStoreAway(peer, beganMs)) return first;
      // A peer keeps its time for bytes that the store shows with an earlier one.
      const fits = (it: State): boolean => it.value === got.value && secondOf(it) <= secondOf(got);
      const find = (from: number): number =>
        first < 0 ? -1 : states.findIndex((it, at) => at >= Math.max(from, first) && fits(it));
      const holds = (promise: string, from: number): boolean => {
        const isHeld = find(from) >= 0;
        this.#verdict(promise, isHeld, () => {
          const allowed = states.slice(from).map(textOf).join(', ');
          const endedMs = states[states.slice(0, from).findLastIndex(fits) + 1]!.sinceMs;
          const age =
            first < 0 ? 'never stored' : `replaced ${Math.round(beganMs - endedMs)} ms before`;
          return `peer ${peer} gave ${textOf(got)} for ${key}, ${age}; allowed: ${allowed}`;
        });
        return isHeld;
      };
      if (!holds('recent state', recent) || !holds('no step back', shown)) return first;
      return find(Math.max(recent, shown));
    };
  }

  #bind(peer: number, key: string, position: number): void {
    const { shown } = this.#file(key);
    shown.set(peer, Math.max(shown.get(peer) ?? 0, position));
  }

  #file(key: string): File {
    return this.#files.getOrInsertComputed(key, () => ({
      states: [{ ...NO_FILE, sinceMs: -Infinity }],
      shown: new Map(),
      exemptUntilMs: -Infinity,
    }));
  }
}
