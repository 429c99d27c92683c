/**
 * Paths that clients write through peers. What this peer knows of such a path may be old.
 *
 * While a path is being written, each read asks the under store for its version. After the write
 * this peer forgets what it knew, and the path stays noted for a while: a load that listed the path
 * before the write may still record the old version. Such a record counts only if the store still
 * has that version. While the store is unreachable, the record of a later load counts.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { Clock } from '../../../base/clock.ts';
import type { FileRecord } from '../../../cache/file-catalog.ts';
import type { SharedRecords } from '../../../cache/index/shared-records.ts';

/** `open`: a write is under way. `noted`: a write ended a short time ago. */
export type WriteState = 'open' | 'noted';

interface Note {
  /** Writes under way, named by the writing peer and a number. */
  readonly writes: Set<string>;
  endedMs: number;
}

/** Each note takes a few hundred bytes. */
const NOTE_MAX_COUNT = 100_000;

export class WrittenPaths {
  /** Whether a record comes from a load that began after the last write. Default: none does. */
  isLoadedSince: (record: FileRecord) => boolean = () => false;
  readonly #clock: Pick<Clock, 'nowMs'>;
  readonly #shared: Pick<SharedRecords, 'reserve' | 'release'> | undefined;
  readonly #notes: BoundedMap<string, Note>;

  /** @param shared serving threads ask no other peer for a noted path by themselves */
  constructor(
    clock: Pick<Clock, 'nowMs'>,
    shared?: Pick<SharedRecords, 'reserve' | 'release'>,
    noteMaxCount = NOTE_MAX_COUNT,
  ) {
    this.#clock = clock;
    this.#shared = shared;
    this.#notes = new BoundedMap(noteMaxCount, { onDrop: (path) => shared?.release(path) });
  }

  stateOf(path: string): WriteState | undefined {
    const note = this.#notes.get(path);
    if (!note) return undefined;
    return note.writes.size > 0 ? 'open' : 'noted';
  }

  /** Whether the record may be served if the store cannot confirm it. */
  trusts(record: FileRecord): boolean {
    const state = this.stateOf(record.path);
    return state === undefined || (state === 'noted' && this.isLoadedSince(record));
  }

  begin(path: string, write: string): void {
    const note = this.#notes.get(path) ?? { writes: new Set(), endedMs: -Infinity };
    note.writes.add(write);
    this.#touch(path, note);
  }

  /** @param mayHaveChanged false: the write left the file as it was */
  end(path: string, write: string, mayHaveChanged: boolean): void {
    const note = this.#notes.get(path) ?? { writes: new Set(), endedMs: -Infinity };
    note.writes.delete(write);
    if (mayHaveChanged) note.endedMs = this.#clock.nowMs();
    if (note.writes.size === 0 && note.endedMs === -Infinity) this.#delete(path);
    else this.#touch(path, note);
  }

  /** Paths without a write under way, and without one that ended in the last `ms`. */
  restingFor(ms: number): string[] {
    const untilMs = this.#clock.nowMs() - ms;
    return [...this.#notes]
      .filter(([, { writes, endedMs }]) => writes.size === 0 && endedMs <= untilMs)
      .map(([path]) => path);
  }

  /** Removes the note: records of the path are reliable again. */
  drop(path: string): void {
    if (this.#notes.get(path)?.writes.size === 0) this.#delete(path);
  }

  #touch(path: string, note: Note): void {
    if (!this.#notes.has(path)) this.#shared?.reserve(path);
    this.#notes.set(path, note);
  }

  #delete(path: string): void {
    if (this.#notes.delete(path)) this.#shared?.release(path);
  }
}
