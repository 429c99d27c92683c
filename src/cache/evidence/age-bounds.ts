/**
 * How old the store's word about a loaded file may be, by path, in memory that threads share. The main thread
 * writes the *borders*: the paths at which the bound may change. The innermost one above a file counts.
 *
 * It also has the time until which the files of each store need no word at all, because that store is out.
 */
import { SequenceLock } from '../../base/threads/shared-memory.ts';

export interface Border {
  readonly path: string;
  /** Absent: the files keep their loaded versions. */
  readonly boundMs?: number | undefined;
  /** The place of its store among the mounts. */
  readonly store: number;
}

const STORE_MAX_COUNT = 4096;
/** Words: the lock, the number of changes, and the length of the text. */
const [LOCK, CHANGE_COUNT, TEXT_BYTES] = [0, 1, 2];
const OUTAGES_AT = 16;
const TEXT_AT = OUTAGES_AT + 8 * STORE_MAX_COUNT;
const NO_BORDER: Border = { path: '', store: STORE_MAX_COUNT };

export class AgeBounds {
  readonly memory: SharedArrayBuffer;
  readonly #words: Int32Array;
  readonly #lock: SequenceLock;
  readonly #outUntilMs: Float64Array;
  readonly #text: Buffer;
  #changeCount = 0;
  #borders = new Map<string, Border>();

  /** @param from the memory of the main thread, or the room of a new one for its borders, in bytes */
  constructor(from: SharedArrayBuffer | number) {
    this.memory = typeof from === 'number' ? new SharedArrayBuffer(TEXT_AT + from) : from;
    this.#words = new Int32Array(this.memory, 0, OUTAGES_AT / 4);
    this.#lock = new SequenceLock(this.#words, LOCK);
    this.#outUntilMs = new Float64Array(this.memory, OUTAGES_AT, STORE_MAX_COUNT);
    this.#text = Buffer.from(this.memory, TEXT_AT);
  }

  /** Only for the main thread. False: they do not fit, and nothing has changed. */
  set(borders: readonly Border[]): boolean {
    const text = Buffer.from(JSON.stringify(borders));
    if (text.length > this.#text.length) return false;
    if (text.equals(this.#textNow())) return true;
    this.#lock.begin();
    this.#words[TEXT_BYTES] = text.copy(this.#text);
    this.#outUntilMs.fill(0);
    Atomics.add(this.#words, CHANGE_COUNT, 1);
    this.#lock.end();
    return true;
  }

  /** For every thread. */
  borderOf(path: string): Border {
    while (Atomics.load(this.#words, CHANGE_COUNT) !== this.#changeCount) this.#read();
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1)) {
      const border = this.#borders.get(path.slice(0, end));
      if (border) return border;
    }
    return NO_BORDER;
  }

  /** For every thread. */
  outUntilMs({ store }: Border): number {
    return this.#outUntilMs[store] ?? 0;
  }

  /** Only for the main thread. */
  setOutUntil({ store }: Border, untilMs: number): void {
    this.#outUntilMs[store] = untilMs;
  }

  #textNow(): Buffer {
    return this.#text.subarray(0, this.#words[TEXT_BYTES]);
  }

  #read(): void {
    const read = this.#lock.read(() => ({
      count: this.#words[CHANGE_COUNT] ?? 0,
      text: this.#textNow().toString(),
    }));
    if (!read) return;
    const borders = JSON.parse(read.value.text) as Border[];
    // A mount may be a whole scheme, such as `s3://`.
    this.#borders = new Map(borders.map((it) => [it.path.replace(/\/+$/, ''), it]));
    this.#changeCount = read.value.count;
  }
}
