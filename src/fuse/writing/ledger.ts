/**
 * Which files have changes that the store lacks, and which have lost them. It is in a file of the keeper, so
 * a daemon knows what has died with the one before it. A change is entered before its `write` returns.
 *
 * A loss ends when its path is deleted, or stored again. That of output ends only by a deletion, because
 * later lines do not bring back earlier ones.
 */
import { fstatSync, readSync, writeSync } from 'node:fs';
import { BoundedMap } from '../../base/collections/bounded-map.ts';

/** `dropped`: its writer has died or failed. `died`: a daemon has ended before the store had it. */
type LossCause = 'dropped' | 'died';

interface Entry {
  /** Of the draft. */
  readonly id: number;
  readonly path: string;
  readonly isOutput: boolean;
  readonly state: 'stored' | 'changed' | LossCause;
}

interface Slot extends Entry {
  readonly at: number;
}

interface NotedFile extends Omit<Entry, 'state'> {
  readonly isUnstored: boolean;
}

/** Each slot has a line of JSON, or an empty line. It is one page, so a kill cannot tear it. */
const SLOT_BYTES = 4096;
/** So much of a path fits, however it is escaped. */
const PATH_MAX_LENGTH = 640;
const LOST_MAX_COUNT = 1024;
const SHOWN_MAX_COUNT = 20;

export class Ledger {
  readonly #fd: number | undefined;
  /** By id, the drafts that may be open, also those of earlier daemons. */
  readonly #open = new Map<number, Slot>();
  /** By path. */
  readonly #lost = new BoundedMap<string, Slot>(LOST_MAX_COUNT, {
    onDrop: (_path, slot) => this.#clear(slot),
  });
  readonly #free: number[] = [];
  #endAt = 0;

  /** @param fd undefined: the keeper has no such file */
  constructor(fd: number | undefined) {
    this.#fd = fd;
    if (fd === undefined) return;
    const bytes = Buffer.alloc(SLOT_BYTES);
    for (const { size } = fstatSync(fd); this.#endAt < size; this.#endAt += SLOT_BYTES) {
      const at = this.#endAt;
      readSync(fd, bytes, 0, SLOT_BYTES, at);
      const line = bytes.toString('utf8', 0, bytes.indexOf('\n'));
      const slot = line === '' ? undefined : { ...(JSON.parse(line) as Entry), at };
      if (!slot) this.#free.push(at);
      else if (slot.state === 'stored') this.#open.set(slot.id, slot);
      else this.#lose(slot, slot.state === 'changed' ? 'died' : slot.state);
    }
  }

  /** The last paths with that cause. */
  lost(cause: LossCause): string[] {
    const paths = [...this.#lost].flatMap(([path, { state }]) => (state === cause ? path : []));
    return paths.slice(-SHOWN_MAX_COUNT);
  }

  note({ id, path, isOutput, isUnstored }: NotedFile): void {
    const state = isUnstored ? 'changed' : 'stored';
    const known = this.#open.get(id);
    if (known?.state === state && known.path === path && known.isOutput === isOutput) return;
    const at = known?.at ?? this.#free.pop() ?? (this.#endAt += SLOT_BYTES) - SLOT_BYTES;
    this.#open.set(id, this.#write({ id, path, isOutput, state, at }));
  }

  /** Whether the store has all that was written to a draft, which may be one of an earlier daemon. */
  isStored(id: number): boolean {
    return this.#open.get(id)?.state === 'stored';
  }

  /** No process has the file open any more. */
  end(id: number): void {
    const slot = this.#take(id);
    if (slot?.state === 'changed') this.#lose(slot, 'dropped');
    else if (slot) this.#clear(slot);
  }

  /** A program has written to a file that it opened before this daemon started. */
  refuse(id: number): void {
    const slot = this.#take(id);
    if (slot) this.#lose(slot, 'died');
  }

  stored(path: string): void {
    if (this.#lost.get(path)?.isOutput === false) this.deleted(path);
  }

  deleted(path: string): void {
    const slot = this.#lost.get(path);
    this.#lost.delete(path);
    if (slot) this.#clear(slot);
  }

  #take(id: number): Slot | undefined {
    const slot = this.#open.get(id);
    this.#open.delete(id);
    return slot;
  }

  #lose(slot: Slot, state: LossCause): void {
    const lost = this.#write({ ...slot, state });
    this.deleted(slot.path);
    this.#lost.set(slot.path, lost);
  }

  #write(slot: Slot): Slot {
    const { at, path, ...entry } = slot;
    const line = JSON.stringify({ ...entry, path: path.slice(0, PATH_MAX_LENGTH) });
    if (this.#fd !== undefined) writeSync(this.#fd, `${line}\n`, at);
    return slot;
  }

  #clear({ at }: Slot): void {
    if (this.#fd !== undefined) writeSync(this.#fd, '\n', at);
    this.#free.push(at);
  }
}
