/**
 * The names that need no request to a peer, in memory that threads share. The kernel drops names when memory is
 * short, and has none that it has not asked for.
 *
 * A name leads to a loaded file, and is valid until that file changes or its deadline has come. The name of a directory leads to a file
 * below it. Of two names with the same hash, the later one stays.
 */
import { hashOfText } from '../../base/collections/change-marks.ts';
import type { ChangedPaths } from './changed-paths.ts';
import { nameOf, type Node } from './node-table.ts';

/** By the clock of the request thread. */
export interface Deadline {
  readonly untilMs: number;
  /** For so long before that time, the name is *due*: it is still valid, but has to be renewed. */
  readonly marginMs: number;
}

export const NO_DEADLINE: Deadline = { untilMs: Infinity, marginMs: 0 };

export function isDue({ untilMs, marginMs }: Deadline, nowMs: number): boolean {
  return nowMs >= untilMs - marginMs;
}

/** The kernel keeps a name until it is due, and a due one until its deadline. */
export function kernelMsOf(deadline: Deadline, nowMs: number): number {
  return Math.max(0, deadline.untilMs - nowMs - (isDue(deadline, nowMs) ? 0 : deadline.marginMs));
}

export interface KnownName {
  readonly node: Node;
  readonly deadline: Deadline;
  /** The name is valid while this path has had no change after so many. */
  readonly path: string;
  readonly changeCount: number;
}

/** The words of a slot. A hash of 0 marks a free one. */
const AT = { hash: 0, file: 1, changeCount: 2, deadline: 3 };
const SLOT_WORDS = 4;
/** A deadline is one word: its seconds, and below them the logarithm of its margin. Both are rounded down. */
const MARGIN_BITS = 5;
const NEVER = 2 ** 32 - 1;
/** The largest index takes 256 MiB for 12.5 million names. Further names go without. */
const SLOT_COUNT = { first: 2 ** 12, max: 2 ** 24 };
const FULL_SHARE = 3 / 4;

export class NameIndex {
  /** Replaced when it is full. The names of an earlier one stay true. */
  slots: Uint32Array = newSlots(SLOT_COUNT.first);
  readonly #changed: ChangedPaths;
  readonly #nodeOf: (id: number) => Node;
  #usedCount = 0;

  constructor(changed: ChangedPaths, nodeOf: (id: number) => Node) {
    this.#changed = changed;
    this.#nodeOf = nodeOf;
  }

  get isFull(): boolean {
    return this.#usedCount >= FULL_SHARE * SLOT_COUNT.max;
  }

  /** @param nowMs by the clock of the request thread. Absent: the name may be past its deadline. */
  get(parentId: number, name: string, nowMs = -Infinity): KnownName | undefined {
    const hash = hashOf(parentId, name);
    const at = this.#slotOf(hash);
    // In this order, a slot that is being written pairs no file with a later count or deadline.
    const deadline = deadlineIn(Atomics.load(this.slots, at + AT.deadline));
    const changeCount = Atomics.load(this.slots, at + AT.changeCount);
    const id = Atomics.load(this.slots, at + AT.file);
    if (id === 0 || this.slots[at + AT.hash] !== hash || nowMs >= deadline.untilMs)
      return undefined;
    let node = this.#nodeOf(id);
    const { path } = node;
    if (this.#changed.hasAfter(changeCount, path)) return undefined;
    for (; node.parentId !== parentId; node = this.#nodeOf(node.parentId))
      if (node.parentId === node.id) return undefined;
    return nameOf(node) === name ? { node, deadline, path, changeCount } : undefined;
  }

  /** Only for the request thread. @param file is in the table's file. Undefined: the name is to be asked for. */
  set(
    parentId: number,
    name: string,
    file: Node | undefined,
    changeCount: number,
    deadline = NO_DEADLINE,
  ): void {
    if (this.#usedCount * SLOT_WORDS >= FULL_SHARE * this.slots.length && !this.isFull)
      this.#grow();
    const hash = hashOf(parentId, name);
    const [at, { slots }] = [this.#slotOf(hash), this];
    if (slots[at + AT.hash] === 0) {
      if (!file || this.isFull) return;
      this.#usedCount++;
      slots[at + AT.hash] = hash;
    }
    if ((slots[at + AT.changeCount] ?? 0) > changeCount) return;
    Atomics.store(slots, at + AT.file, file?.id ?? 0);
    Atomics.store(slots, at + AT.changeCount, changeCount);
    Atomics.store(slots, at + AT.deadline, wordOf(deadline));
  }

  #slotOf(hash: number): number {
    const { slots } = this;
    let at = SLOT_WORDS * (hash & (slots.length / SLOT_WORDS - 1));
    while (slots[at] !== 0 && slots[at] !== hash) at = (at + SLOT_WORDS) % slots.length;
    return at;
  }

  #grow(): void {
    const old = this.slots;
    this.slots = newSlots((2 * old.length) / SLOT_WORDS);
    for (let from = 0; from < old.length; from += SLOT_WORDS) {
      if (old[from] === 0) continue;
      const to = this.#slotOf(old[from] ?? 0);
      for (let word = 0; word < SLOT_WORDS; word++) this.slots[to + word] = old[from + word] ?? 0;
    }
  }
}

function wordOf({ untilMs, marginMs }: Deadline): number {
  if (untilMs === Infinity) return NEVER;
  const margin = Math.floor(Math.log2(Math.max(1, marginMs / 1000)));
  return Math.min(NEVER - 1, Math.floor(untilMs / 1000) * 2 ** MARGIN_BITS + margin);
}

function deadlineIn(word: number): Deadline {
  if (word === NEVER) return NO_DEADLINE;
  const margin = word % 2 ** MARGIN_BITS;
  return { untilMs: 1000 * (word >>> MARGIN_BITS), marginMs: 1000 * 2 ** margin };
}

function newSlots(count: number): Uint32Array {
  return new Uint32Array(new SharedArrayBuffer(4 * SLOT_WORDS * count));
}

function hashOf(parentId: number, name: string): number {
  const mixed = Math.imul(hashOfText(name) + Math.imul(parentId, 0x9e3779b1), 0x85ebca6b);
  return (mixed ^ (mixed >>> 15)) >>> 0 || 1;
}
