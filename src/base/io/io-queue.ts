/**
 * The calls to one cache directory or one `file://` store, from all threads. A call runs in Node's thread
 * pool only while it holds a slot of its queue. The pool has more threads than all queues have slots, so
 * whatever hangs takes only its own share.
 *
 * A call is *overdue* when no call of its direction, reading or changing, has ended for a while, here or on
 * the block device. So a frozen file system hangs, and a busy disk does not. A disk without counters may be busy
 * with other programs, so only the limits of a single call apply there. Time is counted in ticks of the
 * calling thread, so a process that gets no CPU blames no disk. A queue *hangs* until its overdue calls return.
 *
 * A system call cannot be cancelled. Its caller gets the error {@link HUNG}, and the call keeps its slot:
 * - A disk that hangs fails all calls at once. So no write can overtake an abandoned one at the same place.
 * - A store may hang for some files only. It goes on with its other slots, and a call fails after its own time.
 */
import { readFileSync } from 'node:fs';
import { HUNG } from '../errors.ts';
import { AheadWindow, windowMemory } from './ahead-window.ts';
import { IoSlots } from './io-slots.ts';
import type { QueueMemory } from '../limits/queue-memory.ts';

/** A `close` runs even after its caller has got an error. A `name` of a store is awaited once it runs. */
export type CallKind = 'read' | 'write' | 'sync' | 'close' | 'name';

export interface CallOptions<T> {
  /** The memory that the call reads or writes: see {@link whenUntouched}. */
  readonly buffers?: readonly Uint8Array[];
  /** Closes a result that arrives after the caller has got an error. */
  readonly discard?: (late: T) => Promise<unknown>;
}

interface Call {
  readonly kind: CallKind;
  readonly work: () => Promise<unknown>;
  readonly options: CallOptions<never> | undefined;
  readonly resolve: (result: never) => void;
  readonly reject: (error: unknown) => void;
  /** How long it has waited for a slot, and then how long it has run. */
  ageMs: number;
  isAbandoned: boolean;
}

export const TICK_MS = 250;
export const SILENCE_MAX_MS = 8000;
/** However many other calls end: the page cache, or the sound half of a RAID, may answer those. */
export const CALL_MAX_MS = 25_000;
const SYNC_MAX_MS = 120_000;
/** An offer costs a wake-up, so a thread mostly passes a slot to its own next call. */
const CALLS_PER_OFFER = 8;
/** The first two words count ended calls. */
const [READS, CHANGES, MAJOR, MINOR, IS_MEMORY, READING, WORD_COUNT] = [
  0, 1, 2, 3, 4, 5, 6,
] as const;
const TMPFS = 0x01021994;

/** The abandoned calls of this thread that still run, with what waits for their end. */
const abandoned = new Map<Call, (() => void)[]>();

/** Calls `reuse` as soon as no abandoned call can touch the buffer, which is usually at once. */
export function whenUntouched(bytes: Uint8Array, reuse: () => void): void {
  for (const [call, waiters] of abandoned) {
    if (call.options?.buffers?.some((other) => overlap(bytes, other)) !== true) continue;
    waiters.push(() => whenUntouched(bytes, reuse));
    return;
  }
  reuse();
}

export function queueMemory(name: string, depth: number, common?: SharedArrayBuffer): QueueMemory {
  const words = new Int32Array(new SharedArrayBuffer(4 * WORD_COUNT));
  return { name, slots: IoSlots.memoryFor(depth), words, ahead: windowMemory(depth), common };
}

export class IoQueue {
  readonly memory: QueueMemory;
  /** Bytes that no reader waits for pass it before their calls come here. */
  readonly ahead: AheadWindow;
  readonly #slots: IoSlots;
  readonly #common: IoSlots | undefined;
  readonly #giveUpMs: number;
  readonly #running = new Map<number, Call>();
  readonly #waiting = new Set<Call>();
  readonly #directions = [
    { endedCount: 0, silentMs: 0 },
    { endedCount: 0, silentMs: 0 },
  ];
  #passedCount = 0;
  #awaitsOffer = false;
  #timer: NodeJS.Timeout | undefined;

  /** @param giveUpMs how long a caller waits for one call to a store */
  constructor(memory: QueueMemory, giveUpMs = Infinity) {
    this.memory = memory;
    this.ahead = new AheadWindow(memory.ahead);
    this.#slots = new IoSlots(memory.slots);
    this.#common = memory.common && new IoSlots(memory.common);
    this.#giveUpMs = giveUpMs;
  }

  get isHung(): boolean {
    return this.#slots.overdueCount > 0;
  }

  /** Whether no call of any thread runs. */
  get isIdle(): boolean {
    return this.#slots.takenCount === 0;
  }

  /** Whether a read of any thread runs. */
  get isReading(): boolean {
    return Atomics.load(this.memory.words, READING) > 0 && !this.isIdle;
  }

  /** Whether the files are in memory, so that no call can block. */
  get isMemory(): boolean {
    return this.memory.words[IS_MEMORY] === 1;
  }

  /** Takes the device from `stat`, and the type of the file system from `statfs`. */
  identify(device: number, type: number): void {
    const minor = (device & 0xff) | ((device >>> 12) & 0xfff00);
    this.memory.words.set([(device >>> 8) & 0xfff, minor, Number(type === TMPFS)], MAJOR);
  }

  /**
   * @param work makes one call in the thread pool at a time, and none through this queue
   * @throws what `work` throws, or an error with the code {@link HUNG}
   */
  run<T>(kind: CallKind, work: () => Promise<T>, options?: CallOptions<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const call = { kind, work, options, resolve, reject, ageMs: 0, isAbandoned: false };
      this.#timer ??= setInterval(() => this.tick(), TICK_MS).unref();
      if (this.#waiting.size === 0 && this.#start(call, false)) return;
      this.#waiting.add(call);
      if (this.#waiting.size === 1 || this.isHung) this.#serve(false);
    });
  }

  /** Counts {@link TICK_MS} for the calls of this thread, and applies the deadlines. */
  tick(): void {
    this.#countSilence();
    for (const [slot, call] of this.#running) {
      call.ageMs += TICK_MS;
      const { silentMs = 0 } = this.#directions[directionOf(call)] ?? {};
      const isOverdue =
        Math.min(call.ageMs, silentMs) >= SILENCE_MAX_MS ||
        call.ageMs >= (call.kind === 'sync' ? SYNC_MAX_MS : CALL_MAX_MS);
      if (isOverdue) this.#slots.markOverdue(slot);
      const isGivenUp = call.ageMs > this.#giveUpMs && call.kind !== 'name';
      if (call.isAbandoned || !(this.#isShut || isGivenUp)) continue;
      this.#slots.markOverdue(slot);
      abandoned.set(call, []);
      this.#abandon(call);
    }
    for (const call of this.#waiting) {
      call.ageMs += TICK_MS;
      if (call.ageMs > this.#giveUpMs) this.#abandon(call);
    }
    this.#serve(true);
    if (this.#running.size + this.#waiting.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  releaseAllOf(thread: number): void {
    this.ahead.releaseAllOf(thread);
    this.#common?.releaseAllOf(thread);
    this.#slots.releaseAllOf(thread);
  }

  get #isShut(): boolean {
    return !this.#common && this.isHung;
  }

  #serve(hasWaited: boolean): void {
    for (const call of this.#waiting) {
      if (!this.#start(call, hasWaited)) break;
      this.#waiting.delete(call);
    }
    if (hasWaited) this.#slots.decline({ passOn: this.#waiting.size === 0 });
    if (this.#waiting.size === 0) {
      this.#timer?.unref();
      return;
    }
    // A wait for an offer does not keep the thread alive.
    this.#timer?.ref();
    if (this.isHung && (this.#isShut || this.#slots.overdueCount >= this.#depth))
      for (const call of this.#waiting) this.#abandon(call);
    if (this.#awaitsOffer) return;
    this.#awaitsOffer = true;
    void this.#slots.nextOffer().then(() => {
      this.#awaitsOffer = false;
      this.#serve(true);
    });
    this.#serve(false);
  }

  /** Half of the common slots are kept for the first call of each store, since many stores may hang. */
  get #depth(): number {
    const common = this.#common;
    const spareCount = common ? Math.floor(common.count / 2) - common.takenCount : Infinity;
    return Math.max(1, Math.min(this.#slots.count, spareCount));
  }

  /** @returns whether the call has got a slot */
  #start(call: Call, hasWaited: boolean): boolean {
    const common = this.#common;
    if (this.#isShut) return false;
    const depth = this.#depth;
    const commonSlot = common ? common.take(false) : 0;
    if (commonSlot === undefined) return false;
    const slot = this.#slots.take(hasWaited, depth);
    if (slot === undefined) common?.release(commonSlot);
    else void this.#perform(call, slot, commonSlot);
    return slot !== undefined;
  }

  async #perform(call: Call, slot: number, commonSlot: number): Promise<void> {
    call.ageMs = 0;
    this.#running.set(slot, call);
    if (call.kind === 'read') Atomics.add(this.memory.words, READING, 1);
    try {
      const result = (await call.work()) as never;
      if (call.isAbandoned) await call.options?.discard?.(result);
      else call.resolve(result);
    } catch (thrown) {
      call.reject(thrown);
    }
    this.#running.delete(slot);
    if (call.kind === 'read') Atomics.sub(this.memory.words, READING, 1);
    Atomics.add(this.memory.words, directionOf(call), 1);
    this.#passOn(slot, commonSlot);
    if (!call.isAbandoned) return;
    const waiters = abandoned.get(call) ?? [];
    abandoned.delete(call);
    for (const waiter of waiters) waiter();
  }

  #passOn(slot: number, commonSlot: number): void {
    const [next] = this.#waiting;
    if (next && !this.isHung && ++this.#passedCount % CALLS_PER_OFFER !== 0) {
      this.#waiting.delete(next);
      void this.#perform(next, slot, commonSlot);
    } else {
      this.#common?.release(commonSlot);
      this.#slots.release(slot);
    }
  }

  #abandon(call: Call): void {
    if (call.isAbandoned) return;
    call.isAbandoned = true;
    if (call.kind !== 'close') this.#waiting.delete(call);
    const message = `the file system of ${this.memory.name} does not answer`;
    call.reject(Object.assign(new Error(message), { code: HUNG }));
  }

  #countSilence(): void {
    const { words } = this.memory;
    const isSlow = [...this.#running.values()].some(({ ageMs }) => ageMs > 0);
    const [reads, writes] = isSlow ? requestsOf(words[MAJOR], words[MINOR]) : [0, 0];
    // A mounted disk has been written to, so its counters do not work if they say otherwise.
    const isDisk = !this.isMemory && (words[MAJOR] !== 0 || words[MINOR] !== 0);
    const mayBeBusy = isSlow && isDisk && writes === 0;
    this.#directions.forEach((direction, word) => {
      const endedCount = Atomics.load(words, word) + writes + (word === READS ? reads : 0);
      const isSilent = endedCount === direction.endedCount && !mayBeBusy;
      direction.silentMs = isSilent ? direction.silentMs + TICK_MS : 0;
      direction.endedCount = endedCount;
    });
  }
}

function directionOf({ kind }: Call): number {
  return kind === 'read' || kind === 'close' ? READS : CHANGES;
}

/** The requests that a block device has completed, for all programs. Zeros where Linux does not tell. */
function requestsOf(major = 0, minor = 0): [reads: number, writes: number] {
  try {
    const counts = readFileSync(`/sys/dev/block/${major}:${minor}/stat`, 'latin1').match(/\d+/g);
    return [Number(counts?.[0] ?? 0), Number(counts?.[4] ?? 0)];
  } catch {
    return [0, 0];
  }
}

function overlap(a: Uint8Array, b: Uint8Array): boolean {
  const endOf = ({ byteOffset, length }: Uint8Array): number => byteOffset + length;
  return a.buffer === b.buffer && a.byteOffset < endOf(b) && b.byteOffset < endOf(a);
}
