/**
 * When each principal has last read each path, at this member or its guests. Unlike the counts of the
 * `ReadBook`, these times outlast a restart, and there is room for all snapshot directories. A crash loses
 * those of the last minute.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { BoundedMap } from '../../base/collections/bounded-map.ts';
import type { NoteFile } from '../../base/model/note-file.ts';
import { MIB } from '../../base/units.ts';
import { NO_READS, type BookedReads, type ReadBook } from './read-book.ts';

type ReadDate = readonly [principal: string, path: string, atMs: number];

/** The stored format of `last-reads.json`. A file of another format is ignored. */
export interface StoredReadDates {
  readonly format: 1;
  /** The one that was noted longest ago comes first. */
  readonly dates: readonly ReadDate[];
}

/**
 * The room for about 50,000 pairs of principal and path. Beyond that, those that were read longest ago are
 * forgotten.
 */
const MAX_CHARS = 4 * MIB;
const DATE_CHARS = 24;
const SAVE_AFTER_MS = 60_000;

export class ReadDates {
  readonly #book: Pick<ReadBook, 'all' | 'onEntered'>;
  readonly #file: NoteFile<StoredReadDates>;
  readonly #dates = new BoundedMap<string, ReadDate>(MAX_CHARS, {
    weightOf: ([principal, path]) => principal.length + path.length + DATE_CHARS,
  });
  /** This timer runs while some time has not been saved to the file yet. */
  #timer: Timer | undefined;
  #saved = Promise.resolve();
  #isClosed = false;

  constructor(
    book: Pick<ReadBook, 'all' | 'onEntered'>,
    file: NoteFile<StoredReadDates>,
    clock: Clock,
  ) {
    this.#book = book;
    this.#file = file;
    for (const date of file.found?.format === 1 ? file.found.dates : []) this.#note(date);
    book.onEntered(({ principal, path, lastReadAtMs }) => {
      if (lastReadAtMs === undefined || path === '' || this.#isClosed) return;
      this.#note([principal, path, lastReadAtMs]);
      this.#timer ??= clock.setTimer(SAVE_AFTER_MS, () => this.#save());
    });
  }

  /** The reads in the book, and then the pairs of which only the time is known, with counts of 0. */
  withBook(): BookedReads[] {
    const booked = this.#book.all();
    const known = new Set(booked.map(({ principal, path }) => keyOf(principal, path)));
    const others = [...this.#dates].flatMap(([key, [principal, path, lastReadAtMs]]) =>
      known.has(key) ? [] : { principal, path, ...NO_READS, lastReadAtMs },
    );
    return [...booked, ...others];
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#timer) this.#save();
    await this.#saved;
  }

  #note([principal, path, atMs]: ReadDate): void {
    const key = keyOf(principal, path);
    this.#dates.set(key, [principal, path, Math.max(atMs, this.#dates.get(key)?.[2] ?? 0)]);
  }

  #save(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#saved = this.#file.write({ format: 1, dates: [...this.#dates.values()] });
  }
}

function keyOf(principal: string, path: string): string {
  return `${principal} ${path}`;
}
