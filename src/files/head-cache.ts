/**
 * Remembers what the under store answered about files: their versions, or that they do not exist.
 * The age of an answer counts from its question, so "not older than" holds however long the answer
 * took.
 *
 * Questions are not shared here: an answer to a question from before a write may arrive after the
 * write.
 */
import type { Clock } from '../base/clock.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { isAtOrBelow } from '../ufs/path.ts';
import type { UfsObject } from '../ufs/under-store.ts';

/** Each entry takes a few hundred bytes. */
const ENTRY_MAX_COUNT = 20_000;

interface Entry {
  readonly askedMs: number;
  /** Absent: the file did not exist. */
  readonly object?: UfsObject;
  /** The file was forgotten. Answers to earlier questions are ignored. */
  readonly isForgotten?: true;
}

export class HeadCache {
  readonly #clock: Clock;
  readonly #ask: (path: string) => Promise<UfsObject>;
  /** The least recently used first. */
  readonly #entries = new Map<string, Entry>();
  /** Answers to questions from before this time are not remembered. */
  #forgotMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, ask: (path: string) => Promise<UfsObject>) {
    this.#clock = clock;
    this.#ask = ask;
  }

  /**
   * @param absentMaxAgeMs greatest age of an answer that the file does not exist; at most
   * `maxAgeMs`
   * @throws ufs_not_found, also from memory; ufs_*
   */
  async get(path: string, maxAgeMs: number, absentMaxAgeMs = maxAgeMs): Promise<UfsObject> {
    const nowMs = this.#clock.nowMs();
    const entry = this.#entries.get(path);
    const entryMaxAgeMs = entry?.object ? maxAgeMs : Math.min(maxAgeMs, absentMaxAgeMs);
    if (entry && entry.isForgotten !== true && nowMs - entry.askedMs < entryMaxAgeMs) {
      this.#entries.delete(path);
      this.#entries.set(path, entry);
      if (entry.object) return entry.object;
      throw new RingloadError(
        'ufs_not_found',
        `the under store had no object ${path} a moment ago`,
      );
    }
    try {
      const object = await this.#ask(path);
      this.#remember(path, { askedMs: nowMs, object });
      return object;
    } catch (thrown) {
      const error = toRingloadError(thrown);
      if (error.code === 'ufs_not_found') this.#remember(path, { askedMs: nowMs });
      throw error;
    }
  }

  /**
   * Whether an answer with a version is remembered. The store is asked only when no home knows the
   * file.
   */
  has(path: string): boolean {
    return this.#entries.get(path)?.object !== undefined;
  }

  /** The remembered objects at or below `root`. */
  below(root: string): UfsObject[] {
    const found: UfsObject[] = [];
    for (const [path, { object }] of this.#entries)
      if (object && isAtOrBelow(root, path)) found.push(object);
    return found;
  }

  forget(path: string): void {
    this.#keep(path, { askedMs: this.#clock.nowMs(), isForgotten: true });
  }

  /** Forgets all files at or below `root`. Answers to questions under way are ignored, too. */
  forgetBelow(root: string): void {
    this.#forgotMs = this.#clock.nowMs();
    for (const path of [...this.#entries.keys()])
      if (isAtOrBelow(root, path)) this.#entries.delete(path);
  }

  #remember(path: string, entry: Entry): void {
    const known = this.#entries.get(path);
    if (entry.askedMs < this.#forgotMs) return;
    // The answer to a later question arrived first.
    if (known && known.askedMs > entry.askedMs) return;
    // Asked in the same millisecond as the file was forgotten: the order is unknown.
    if (known?.isForgotten === true && known.askedMs === entry.askedMs) return;
    this.#keep(path, entry);
  }

  #keep(path: string, entry: Entry): void {
    this.#entries.delete(path);
    this.#entries.set(path, entry);
    const oldest = this.#entries.keys().next().value;
    if (this.#entries.size > ENTRY_MAX_COUNT && oldest !== undefined) this.#entries.delete(oldest);
  }
}
