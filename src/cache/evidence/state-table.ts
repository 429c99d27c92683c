/**
 * The memory of `StoreStates`: one thread changes it, and all threads read it under its lock.
 *
 * It is a hash table in many shards. Each has its addresses from the start, takes memory as it fills, and is
 * rebuilt by itself, so no rebuild holds up the main thread for long. An entry has 40 bytes.
 */
import { SequenceLock } from '../../base/threads/shared-memory.ts';
import { STATE_WORDS, WORD } from './state-page.ts';

/** An entry begins with the words of a state. This word and these two numbers follow. */
export const CHANGE_WORD = STATE_WORDS;
export const NUMBER = { askedMs: 3, arrivedMs: 4 };
export const NONE = -1;

const ENTRY_WORDS = 10;
const SHARD_MAX_COUNT = 256;
const SLOT_MIN_COUNT = 64;
const FULL_SHARE = 3 / 4;
/** Words before the entries: the lock, and the number of slots that each shard uses. */
const LOCK = 0;
const SLOT_COUNTS = 2;
const HEAD_WORDS = SLOT_COUNTS + SHARD_MAX_COUNT;

export class StateTable {
  readonly memory: SharedArrayBuffer;
  readonly lock: SequenceLock;
  readonly words: Uint32Array;
  /** The same memory. Those of an entry begin at half the index of its first word. */
  readonly numbers: Float64Array;
  /** No entry that arrived after this time has been dropped. Only for the writing thread. */
  keptSinceMs = -Infinity;
  readonly #shardCount: number;
  readonly #slotMaxCount: number;
  readonly #usedCounts = new Uint32Array(SHARD_MAX_COUNT);

  /** @param from the memory of the writing thread, or the size of a new one in bytes */
  constructor(from: SharedArrayBuffer | number) {
    this.memory = typeof from === 'number' ? new SharedArrayBuffer(from - (from % 8)) : from;
    this.words = new Uint32Array(this.memory);
    this.numbers = new Float64Array(this.memory);
    this.lock = new SequenceLock(new Int32Array(this.memory), LOCK);
    const slotCount = Math.floor((this.words.length - HEAD_WORDS) / ENTRY_WORDS);
    this.#shardCount = Math.min(SHARD_MAX_COUNT, Math.ceil(slotCount / 2 ** 13));
    this.#slotMaxCount = Math.floor(slotCount / this.#shardCount);
  }

  /** For every thread, within `lock.read`. @returns the first word of the state's entry, or {@link NONE} */
  find(state: Uint32Array, from: number): number {
    const at = this.#slotOf(state, from);
    return at === NONE || this.words[at + WORD.name + 1] === 0 ? NONE : at;
  }

  /**
   * Makes the entry of a name that has none. Only for the writing thread, which holds the lock.
   * @param uselessBeforeMs entries that arrived earlier go before the table grows
   */
  add(state: Uint32Array, from: number, uselessBeforeMs: number): number {
    const shard = this.#shardOf(state, from);
    if ((this.#usedCounts[shard] ?? 0) >= FULL_SHARE * this.#slotCountOf(shard))
      this.#rebuild(shard, uselessBeforeMs);
    return this.#put(state, from, STATE_WORDS);
  }

  /** Only for the writing thread, which holds the lock. */
  clear(): void {
    for (let shard = 0; shard < this.#shardCount; shard++) this.#empty(shard, 0);
  }

  #shardOf(state: Uint32Array, from: number): number {
    return (state[from + WORD.name + 1] ?? 0) % this.#shardCount;
  }

  #slotCountOf(shard: number): number {
    return this.words[SLOT_COUNTS + shard] ?? 0;
  }

  #startOf(shard: number): number {
    return HEAD_WORDS + ENTRY_WORDS * this.#slotMaxCount * shard;
  }

  /** That of the name, or the free one that it would get. */
  #slotOf(state: Uint32Array, from: number): number {
    const { words } = this;
    const low = state[from + WORD.name] ?? 0;
    const high = state[from + WORD.name + 1];
    const shard = this.#shardOf(state, from);
    const count = this.#slotCountOf(shard);
    const start = this.#startOf(shard);
    for (let step = 0; step < count; step++) {
      const at = start + ENTRY_WORDS * ((low + step) % count);
      const own = words[at + WORD.name + 1];
      if (own === 0 || (own === high && words[at + WORD.name] === low)) return at;
    }
    return NONE;
  }

  #put(source: Uint32Array, from: number, wordCount: number): number {
    const shard = this.#shardOf(source, from);
    const at = this.#slotOf(source, from);
    for (let word = 0; word < wordCount; word++) this.words[at + word] = source[from + word] ?? 0;
    this.#usedCounts[shard] = (this.#usedCounts[shard] ?? 0) + 1;
    return at;
  }

  /** A shard that cannot grow gives up its oldest entries. */
  #rebuild(shard: number, uselessBeforeMs: number): void {
    const start = this.#startOf(shard);
    const old = this.words.slice(start, start + ENTRY_WORDS * this.#slotCountOf(shard));
    const numbers = new Float64Array(old.buffer);
    const arrivalOf = (at: number): number => numbers[at / 2 + NUMBER.arrivedMs] ?? 0;
    let kept: number[] = [];
    for (let at = 0; at < old.length; at += ENTRY_WORDS) {
      if (old[at + WORD.name + 1] === 0) continue;
      if (arrivalOf(at) >= uselessBeforeMs) kept.push(at);
      else this.keptSinceMs = Math.max(this.keptSinceMs, arrivalOf(at));
    }
    const keptMaxCount = Math.floor(FULL_SHARE ** 2 * this.#slotMaxCount);
    if (kept.length > keptMaxCount) {
      kept.sort((a, b) => arrivalOf(b) - arrivalOf(a));
      this.keptSinceMs = Math.max(this.keptSinceMs, arrivalOf(kept[keptMaxCount] ?? 0));
      kept = kept.slice(0, keptMaxCount);
    }
    const wantedCount = Math.max(SLOT_MIN_COUNT, Math.ceil((2 * kept.length) / FULL_SHARE));
    this.#empty(shard, Math.min(this.#slotMaxCount, wantedCount));
    for (const at of kept) this.#put(old, at, ENTRY_WORDS);
  }

  #empty(shard: number, slotCount: number): void {
    const start = this.#startOf(shard);
    this.words.fill(0, start, start + ENTRY_WORDS * this.#slotCountOf(shard));
    this.words[SLOT_COUNTS + shard] = slotCount;
    this.#usedCounts[shard] = 0;
  }
}
