/**
 * Holds reads against what loads have proved, for files that change only directly in the store.
 *
 * - After a load has SUCCEEDED, no peer serves a state from before its submit, unless the response says
 *   that the peer is cut off.
 * - A peer does not go back behind a state that it has served. If the file is loaded, no member does.
 *   A load replaces a file at one metadata owner after the other, so reads during a load bind nobody,
 *   and reads after an unfinished load bind only their own peer.
 */
import { nameOf, Timeline, type Verdict } from './checker.ts';
import { ABSENT, type Value } from './contents.ts';
import type { DirectoryEntry } from './directory-checker.ts';

/** `succeeded blind`: the store was away for a while, so the load may have kept deleted files. */
export type LoadEnd = 'succeeded' | 'succeeded blind' | 'unfinished';

interface File {
  /** Its promise is what loads have proved. */
  readonly states: Timeline;
  /** The newest position that each peer has served. */
  readonly served: Map<number | 'members', number>;
  /** The last load has SUCCEEDED, and the store had the file all through it. */
  isLoaded: boolean;
  seen: Pick<DirectoryEntry, 'loaded' | 'load'>;
}

export class LoadChecker {
  readonly #files = new Map<string, File>();
  readonly #memberCount: number;
  readonly #verdict: Verdict;
  #begunCount = 0;
  #endedCount = 0;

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

  statesOf(key: string): Omit<DirectoryEntry, 'got' | 'isReadable'> {
    const { states, seen } = this.#file(key);
    return { key, stored: states.current, ...seen };
  }

  /** Call it before the load is submitted, resumed or retried, and its result when the job has ended. */
  load(keys: readonly string[]): (end: LoadEnd) => void {
    const begun = keys.map((key) => [this.#file(key), this.of(key).position] as const);
    this.#begunCount++;
    return (end) => {
      this.#endedCount++;
      for (const [file, position] of begun) {
        const wasAbsent = file.states.find(position, (state) => state === ABSENT) >= 0;
        file.isLoaded = end !== 'unfinished' && !wasAbsent;
        const isKnown = end === 'succeeded' && position === file.states.position;
        file.seen = { loaded: isKnown ? file.states.current : undefined, load: this.#endedCount };
        if (file.isLoaded || end === 'succeeded') file.states.promise(position);
      }
    };
  }

  /** Call it before the request is sent, and its result with the response. One that says it is unsure binds nobody. */
  read(peer: number, key: string): (value: Value, isCutOff: boolean, isUnsure?: boolean) => void {
    const { states, served, isLoaded } = this.#file(key);
    const isMember = peer < this.#memberCount;
    const proved = states.promisedAt(peer);
    const seen = Math.max(served.get(peer) ?? 0, isMember ? (served.get('members') ?? 0) : 0);
    const endedCount = this.#endedCount;
    return (value, isCutOff, isUnsure = false) => {
      const find = (from: number): number => states.find(from, (state) => state === value);
      const holds = (promise: string, from: number): boolean => {
        const message = () =>
          `peer ${peer} gave ${nameOf(value)} for ${key}; ${states.describe(from)}`;
        this.#verdict(promise, find(from) >= 0, message);
        return find(from) >= 0;
      };
      if (!holds('one version', 0) || isCutOff || !holds('a load stays true', proved)) return;
      if (!holds('no way back', seen) || isUnsure || this.#begunCount > endedCount) return;
      const position = find(Math.max(proved, seen));
      for (const bound of isMember && isLoaded ? ([peer, 'members'] as const) : [peer])
        served.set(bound, Math.max(served.get(bound) ?? 0, position));
    };
  }

  #file(key: string): File {
    const file = this.#files.get(key) ?? {
      states: new Timeline(),
      served: new Map(),
      isLoaded: false,
      seen: { loaded: undefined, load: 0 },
    };
    this.#files.set(key, file);
    return file;
  }
}
