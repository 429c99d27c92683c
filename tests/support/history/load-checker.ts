/**
 * Holds reads against what loads have proved, for files that change only directly in the store.
 *
 * - After a load has SUCCEEDED, no peer serves a state from before its submit, unless the response says
 *   that the peer is cut off.
 * - The same holds for what a listing has seen.
 * - A peer does not go back behind a state that it has served. No member goes back to a loaded version.
 *   A load replaces a file at one metadata owner after the other, so reads during a load bind nobody,
 *   and reads after an unfinished load bind only their own peer. While a member is away, a read may get the
 *   store's state in place of the loaded one, which binds nobody either.
 *
 * The last two rules come from the log of changes, which hears of a difference only from a peer that has found the
 * file's record. `follow-judge.ts` has the promises that hold at each peer without the log.
 */
import { nameOf, Timeline, type Verdict } from './checker.ts';
import { ABSENT, type Value } from './contents.ts';

export type LoadEnd = 'succeeded' | 'unfinished';

interface File {
  /** Its promise is what loads have proved. */
  readonly states: Timeline;
  /** The newest position that each peer has served. */
  readonly served: Map<number | 'members', number>;
  /** The last load has SUCCEEDED, and the store had the file all through it. */
  isLoaded: boolean;
  /** The position that a check has seen. */
  checked: number;
  /** The positions of the store when the last load began and ended. */
  loaded: readonly [from: number, to: number];
  /** Since the last load, a peer may have seen a change without telling the log. */
  isUnordered: boolean;
}

export class LoadChecker {
  /** Whether a member may fail to respond. */
  isMemberAway = false;
  readonly #files = new Map<string, File>();
  readonly #memberCount: number;
  readonly #verdict: Verdict;
  #begunCount = 0;
  #endedCount = 0;
  #disorderCount = 0;

  constructor(memberCount: number, verdict: Verdict) {
    this.#memberCount = memberCount;
    this.#verdict = verdict;
  }

  of(key: string): Timeline {
    return this.#file(key).states;
  }

  isLoaded(key: string): boolean {
    return this.#file(key).isLoaded;
  }

  /** Whether the store has had one state since the last load began. */
  isUnchanged(key: string): boolean {
    const { states, loaded } = this.#file(key);
    return states.position === loaded[0];
  }

  isUnordered(key: string): boolean {
    return this.#file(key).isUnordered;
  }

  /** Until the next load, what one peer shows binds no other. */
  giveUpOrder(): void {
    this.#disorderCount++;
    for (const file of this.#files.values()) file.isUnordered = true;
  }

  /** A check has seen what the store has now. */
  check(keys: readonly string[]): void {
    for (const key of keys)
      if (!this.isUnordered(key)) this.#file(key).checked = this.of(key).position;
  }

  /** Call it before the load is submitted, resumed or retried, and its result when the job has ended. */
  load(keys: readonly string[]): (end: LoadEnd) => void {
    const begun = keys.map((key) => [this.#file(key), this.of(key).position] as const);
    this.#begunCount++;
    const [disorderCount, wasMemberAway] = [this.#disorderCount, this.isMemberAway];
    return (end) => {
      this.#endedCount++;
      for (const [file, position] of begun) {
        const wasAbsent = file.states.find(position, (state) => state === ABSENT) >= 0;
        file.isLoaded = end !== 'unfinished' && !wasAbsent;
        file.loaded = [position, file.states.position];
        if (end !== 'succeeded') continue;
        file.states.promise(position);
        if (!wasMemberAway && disorderCount === this.#disorderCount) file.isUnordered = false;
      }
    };
  }

  /** Call it before the request is sent, and its result with the response. */
  read(
    peer: number,
    key: string,
  ): (value: Value, isCutOff: boolean, isStoreAway?: boolean) => void {
    const { states, served, isLoaded, loaded } = this.#file(key);
    const isMember = peer < this.#memberCount;
    const [proved, { checked }] = [states.promised, this.#file(key)];
    const seen = Math.max(served.get(peer) ?? 0, isMember ? (served.get('members') ?? 0) : 0);
    const [endedCount, wasMemberAway] = [this.#endedCount, this.isMemberAway];
    return (value, isCutOff, isStoreAway = false) => {
      const find = (from: number): number => states.find(from, (state) => state === value);
      const holds = (promise: string, from: number): boolean => {
        const message = () =>
          `peer ${peer} gave ${nameOf(value)} for ${key}; ${states.describe(from)}`;
        this.#verdict(promise, find(from) >= 0, message);
        return find(from) >= 0;
      };
      if (!holds('one version', 0) || isCutOff || !holds('a load stays true', proved)) return;
      // The log has no added files, so without the store a name that the load has not seen may be absent.
      const mayBeUnknown = isStoreAway && value === ABSENT && !isLoaded;
      if (!mayBeUnknown && !holds('a little late', checked)) return;
      if (!holds('no way back', seen) || this.#begunCount > endedCount) return;
      const position = find(Math.max(proved, mayBeUnknown ? 0 : checked, seen));
      // An unfinished load may not have reached the file.
      const isSurelyLoaded = position <= proved;
      if (!isSurelyLoaded && (wasMemberAway || this.isMemberAway || this.isUnordered(key))) return;
      const bind = (who: number | 'members', from: number): unknown =>
        served.set(who, Math.max(served.get(who) ?? 0, from));
      bind(peer, position);
      // Each peer looks up for itself what is no longer loaded.
      if (isMember && isLoaded) bind('members', Math.min(position, loaded[1] + 1));
    };
  }

  #file(key: string): File {
    const file = this.#files.get(key) ?? {
      states: new Timeline(),
      served: new Map(),
      isLoaded: false,
      checked: 0,
      loaded: [0, 0],
      isUnordered: false,
    };
    this.#files.set(key, file);
    return file;
  }
}
