/**
 * What the stores have told this peer about each name, and when they were asked. All threads test a loaded file
 * against it before they serve it to a client, wherever its record comes from:
 *
 * > A record is *confirmed* if the entry of its name has its version and size, and no later time, and the store was
 * > asked within the bound of its path (`age-bounds.ts`).
 *
 * So no reader gets a state that is older than the bound. And none gets an older state than this peer has shown,
 * because every answer that a client may see is noted first, by these rules:
 *
 * 1. An answer replaces the entry only if it was asked for after that entry had arrived.
 * 2. Otherwise it renews an entry that agrees. If they differ, nobody knows which is the later one. The entry is
 *    then *disputed*, and confirms nothing until rule 1 applies.
 * 3. Listings may lag. So a page does not replace the other state that a lookup has brought within the bound.
 * 4. A page that no client sees disputes nothing. If it only renews, it replaces no other state either, so that a
 *    file does not change under a client that has just opened it.
 * 5. An answer confirms nothing if the table may have lost an entry since it was asked for.
 */
import type { Checked } from '../../base/model/checked.ts';
import { MIB } from '../../base/units.ts';
import { MissedPaths } from '../index/missed-paths.ts';
import { AgeBounds } from './age-bounds.ts';
import { STATE_WORDS, WORD, writeState, type FileState } from './state-page.ts';
import { CHANGE_WORD, NONE, NUMBER, StateTable } from './state-table.ts';

/** Plain, so that it can be sent to a thread. */
export interface StoreStatesMemory {
  readonly table: SharedArrayBuffer;
  readonly bounds: SharedArrayBuffer;
  readonly due: SharedArrayBuffer;
}

/** The files of snapshots, and those that were not loaded, have no bound. */
export interface TestedFile extends FileState {
  readonly snapshot?: string | undefined;
  readonly source?: 'ufs' | 'catalog' | undefined;
}

/** `shown`: a client sees the page. `wanted`: a reader waits for it. `renewal`: nobody does. */
export type PageUse = 'shown' | 'wanted' | 'renewal';

interface Answer {
  readonly askedMs: number;
  readonly use: PageUse;
  /** Of a lookup. */
  readonly horizon?: number;
  /** Of a page: for how long a lookup outranks it. */
  readonly boundMs?: number;
}

const BORDERS_MAX_BYTES = 8 * MIB;
/** The time at which the store was asked for a disputed entry. */
const NEVER = -Infinity;

export class StoreStates {
  readonly memory: StoreStatesMemory;
  readonly bounds: AgeBounds;
  /** Files that were served with a word of the store that has had half its time. */
  readonly due: MissedPaths;
  /** The longest bound of any path. Only for the main thread. */
  longestBoundMs = 0;
  readonly #table: StateTable;
  readonly #nowMs: () => number;
  readonly #state = new Uint32Array(STATE_WORDS);
  #lastStampMs = -Infinity;

  /**
   * @param from the memory of the main thread, or the greatest size of a new one in bytes
   * @param nowMs a monotonic clock that is the same in all threads
   */
  constructor(from: StoreStatesMemory | number, nowMs: () => number) {
    const isNew = typeof from === 'number';
    this.#table = new StateTable(isNew ? from : from.table);
    this.bounds = new AgeBounds(isNew ? Math.min(from, BORDERS_MAX_BYTES) : from.bounds);
    this.due = new MissedPaths(isNew ? undefined : from.due);
    this.#nowMs = nowMs;
    this.#table.keptSinceMs = nowMs();
    this.memory = { table: this.#table.memory, bounds: this.bounds.memory, due: this.due.memory };
  }

  /**
   * For every thread: how much longer the store's word confirms the file. Call it for a read, because it has that
   * word renewed. 0: it does not, and `untestedMs` decides.
   * @param share of the bound, if that has to be enough
   */
  confirmedMs(file: TestedFile, share = 1): number {
    if (file.snapshot !== undefined || file.source === 'ufs') return Infinity;
    const { boundMs } = this.bounds.borderOf(file.path);
    if (boundMs === undefined) return Infinity;
    const ageMs = this.#nowMs() - (this.#askedMsOf(file) ?? NEVER);
    if (2 * ageMs >= boundMs && ageMs < boundMs) this.due.note(file.path);
    return Math.max(0, share * boundMs - ageMs);
  }

  /** For every thread: how much longer the file may be served because its store is out. */
  untestedMs(file: TestedFile): number {
    const leftMs = this.bounds.outUntilMs(this.bounds.borderOf(file.path)) - this.#nowMs();
    return leftMs > 0 && !this.differs(file) ? leftMs : 0;
  }

  /** For every thread: how much longer the file may be served, for either reason. */
  validMs(file: TestedFile, share = 1): number {
    return this.confirmedMs(file, share) || this.untestedMs(file);
  }

  /**
   * For every thread, and a client that remembers the file. Undefined: it has no bound. A store that is out has not
   * answered for a whole bound until that time after its return, so the client may keep the file meanwhile.
   */
  checkedOf(file: TestedFile): Checked | undefined {
    const leftMs = Math.floor(this.confirmedMs(file));
    if (leftMs === Infinity) return undefined;
    const { boundMs = 0 } = this.bounds.borderOf(file.path);
    const isOut = leftMs === 0 && this.untestedMs(file) > 0;
    return isOut ? { ageMs: 0, leftMs: boundMs >> 1 } : { ageMs: boundMs - leftMs, leftMs };
  }

  /** Whether the store's last word, of any age, is another state or in dispute. @param file as for `noteLookup` */
  differs(file: FileState | string): boolean {
    return this.#askedMsOf(file) === NEVER;
  }

  /** Whether the store has shown these bytes with a later time. Its listings and lookups may differ by a second. */
  hasLaterTime({ path, version, sizeBytes, mtimeMs }: FileState): boolean {
    const differsAt = (atMs: number) => this.differs({ path, version, sizeBytes, mtimeMs: atMs });
    return differsAt(mtimeMs + 1000) && !differsAt(Infinity);
  }

  /** Whether a lookup has found other bytes or none, after the pass with this number had ended. */
  isContradicted(file: FileState, loadNumber: number): boolean {
    writeState(this.#state, 0, file);
    const at = this.#table.find(this.#state, 0);
    if (at === NONE || this.#hasContent(at, this.#state, 0)) return false;
    return (this.#table.words[at + CHANGE_WORD] ?? 0) > loadNumber;
  }

  /** The time of a question to a store. No two are equal. This and all that follows is only for the main thread. */
  stamp(): number {
    return (this.#lastStampMs = Math.max(this.#nowMs(), this.#lastStampMs + 2 ** -14));
  }

  /** An answer that was asked for earlier confirms nothing that has no entry. */
  get keptSinceMs(): number {
    return this.#table.keptSinceMs;
  }

  /**
   * @param file only a path if the store has no such file
   * @param horizon all passes of loads up to this number had ended before the question
   */
  noteLookup(file: FileState | string, askedMs: number, horizon: number): void {
    writeState(this.#state, 0, file);
    this.#note(this.#state, { askedMs, use: 'shown', horizon });
  }

  /** A client is told that there is no such file, because a page lacks it. */
  noteAbsent(path: string, askedMs: number): void {
    writeState(this.#state, 0, path);
    this.notePage(this.#state, askedMs, 'shown', path);
  }

  /** @param near a path of the page, or its directory */
  notePage(page: Uint32Array, askedMs: number, use: PageUse, near: string): void {
    this.#note(page, { askedMs, use, boundMs: this.bounds.borderOf(near).boundMs ?? 0 });
  }

  /** A name may be that of another store from now on. */
  clear(): void {
    const table = this.#table;
    table.lock.begin();
    table.clear();
    table.lock.end();
    table.keptSinceMs = this.stamp();
  }

  /** Undefined: the name has no entry. */
  #askedMsOf(file: FileState | string): number | undefined {
    const table = this.#table;
    const state = this.#state;
    writeState(state, 0, file);
    const read = table.lock.read(() => {
      const at = table.find(state, 0);
      if (at === NONE) return undefined;
      const isLater = (table.words[at + WORD.time] ?? 0) > (state[WORD.time] ?? 0);
      return isLater || !this.#hasContent(at, state, 0)
        ? NEVER
        : table.numbers[at / 2 + NUMBER.askedMs];
    });
    return read ? read.value : NEVER;
  }

  #hasContent(at: number, states: Uint32Array, from: number): boolean {
    const { words } = this.#table;
    return (
      words[at + WORD.content] === states[from + WORD.content] &&
      words[at + WORD.content + 1] === states[from + WORD.content + 1]
    );
  }

  #note(states: Uint32Array, answer: Answer): void {
    const { lock } = this.#table;
    const nowMs = this.stamp();
    // Name by name, so that no thread waits for a whole page.
    for (let from = 0; from < states.length; from += STATE_WORDS) {
      lock.begin();
      this.#noteOne(states, from, answer, nowMs);
      lock.end();
    }
  }

  #noteOne(states: Uint32Array, from: number, answer: Answer, nowMs: number): void {
    const table = this.#table;
    const { words, numbers } = table;
    const { askedMs, use, horizon, boundMs = 0 } = answer;
    const change = horizon === undefined ? 0 : horizon + 1;
    let at = table.find(states, from);
    if (at === NONE) {
      const isSure = askedMs >= table.keptSinceMs;
      if (!isSure && use !== 'shown') return;
      at = table.add(states, from, nowMs - this.longestBoundMs);
      words[at + CHANGE_WORD] = change;
      numbers[at / 2 + NUMBER.askedMs] = isSure ? askedMs : NEVER;
      numbers[at / 2 + NUMBER.arrivedMs] = nowMs;
      return;
    }
    const [asked, arrived] = [at / 2 + NUMBER.askedMs, at / 2 + NUMBER.arrivedMs];
    const [knownAskedMs, arrivedMs] = [numbers[asked] ?? NEVER, numbers[arrived] ?? 0];
    const isLater = askedMs > arrivedMs;
    const isOutranked =
      change === 0 && words[at + CHANGE_WORD] !== 0 && askedMs < arrivedMs + boundMs;
    const timeS = states[from + WORD.time] ?? 0;
    if (this.#hasContent(at, states, from)) {
      if (!isLater && askedMs <= knownAskedMs && use !== 'shown') return;
      if (isLater || knownAskedMs !== NEVER) numbers[asked] = Math.max(askedMs, knownAskedMs);
      if ((isLater && change > 0) || timeS > (words[at + WORD.time] ?? 0))
        words[at + WORD.time] = timeS;
      if (change > 0) words[at + CHANGE_WORD] = change;
    } else if (isLater && !isOutranked && use !== 'renewal') {
      for (let word = WORD.content; word < STATE_WORDS; word++)
        words[at + word] = states[from + word] ?? 0;
      words[at + CHANGE_WORD] = change;
      numbers[asked] = askedMs;
    } else if (use === 'shown') numbers[asked] = NEVER;
    else return;
    numbers[arrived] = nowMs;
  }
}
