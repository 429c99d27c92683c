/**
 * Paths that threads have looked for in vain, for the main thread to take now and then. It has room for a few,
 * by their hash. A path that finds no room is left out, and comes again with the next lookup.
 *
 * Threads write without a lock, so a text may be a mix of two paths. Whoever takes one has to check it.
 */
import { hashOfText } from '../../base/collections/change-marks.ts';

const SLOT_COUNT = 64;
const SLOT_BYTES = 4096;

export class MissedPaths {
  readonly memory: SharedArrayBuffer;
  /** Of the text in each slot; 0: the slot is free. */
  readonly #lengths: Int32Array;
  readonly #texts: Buffer;

  constructor(memory = new SharedArrayBuffer(SLOT_COUNT * (4 + SLOT_BYTES))) {
    this.memory = memory;
    this.#lengths = new Int32Array(memory, 0, SLOT_COUNT);
    this.#texts = Buffer.from(memory, 4 * SLOT_COUNT);
  }

  /** For every thread. */
  note(path: string): void {
    const slot = hashOfText(path) % SLOT_COUNT;
    if (Atomics.load(this.#lengths, slot) !== 0) return;
    Atomics.store(this.#lengths, slot, this.#texts.write(path, slot * SLOT_BYTES, SLOT_BYTES));
  }

  /** Those since the last call. Only for the main thread. */
  take(): string[] {
    const paths: string[] = [];
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const [from, length] = [slot * SLOT_BYTES, Atomics.load(this.#lengths, slot)];
      if (length === 0) continue;
      paths.push(this.#texts.toString('utf8', from, from + length));
      Atomics.store(this.#lengths, slot, 0);
    }
    return paths;
  }
}
