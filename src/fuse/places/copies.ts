/**
 * Has pieces of regions copied: by this thread if they are few bytes that the page cache has, else by the
 * copying threads. So this thread touches no byte of a large read, and waits for no disk.
 */
import { CHECKSUM_BLOCK_BYTES } from '../../cache/segment-cache.ts';
import { system } from '../kernel/system.ts';
import { PlaceCopier, COPY_LIMITS, HEAD, KIND, OUTCOME, PIECE } from './copier.ts';
import { CONTROL, type CopyQueue, factOf, JOB_COUNT, STATE, TICKET } from './copy-queue.ts';
import type { CopyThreads } from './copy-threads.ts';
import type { Place } from './place-source.ts';
import type { RegionFiles } from './regions.ts';
import type { PlacedBlocks, Descriptors } from './shared-places.ts';

/** The bytes of a file from `from` up to `to`, which lie in one place. */
export interface Piece {
  readonly path: string;
  readonly place: Place;
  readonly from: number;
  readonly to: number;
  /** Of a copy that fills. */
  readonly target?: Buffer | undefined;
}

/** A piece as any thread knows it. */
interface Bytes extends Omit<Piece, 'path' | 'place'> {
  readonly place: PlacedBlocks;
}

export interface PlaceCopy {
  readonly kind: (typeof KIND)[keyof typeof KIND];
  readonly pieces: readonly Piece[];
  /** Of a copy that responds. */
  readonly unique?: bigint;
  /** It takes less time than to hand it to another thread. */
  readonly isShort?: boolean;
  /** Called once. That of a copy which has responded may come a moment later. */
  readonly done: (isGood: boolean, atMs?: number) => void;
}

interface Running {
  /** Undefined: it was abandoned. Else it keeps the targets of its pieces alive. */
  copy: PlaceCopy | undefined;
  readonly files: readonly RegionFiles[];
}

const COLLECT_MS = 50;

export class PlaceCopies {
  readonly #threads: CopyThreads;
  readonly #queue: CopyQueue;
  readonly #freeRows = Array.from({ length: JOB_COUNT }, (_, index) => JOB_COUNT - 1 - index);
  /** By row, the oldest first. */
  readonly #running = new Map<number, Running>();
  #own: PlaceCopier | undefined;
  #endedCount = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(threads: CopyThreads) {
    this.#threads = threads;
    this.#queue = threads.queue;
    threads.on('news', () => this.collect()).on('unusable', () => this.#abandonAll());
  }

  /** A peer on this host has been found. */
  prepare(): void {
    this.#own ??= new PlaceCopier(this.#queue.deviceFd);
    this.#threads.prepare();
  }

  /** It fails if it is beyond `COPY_LIMITS`, or a region lacks its descriptors. */
  run(copy: PlaceCopy): void {
    this.collect();
    const row = this.#freeRows.at(-1);
    if (row === undefined || !this.#threads.isUsable || !this.#write(row, copy)) {
      copy.done(false);
      return;
    }
    const own = copy.isShort === true ? this.#own : undefined;
    const outcome =
      own?.read(this.#queue.words, row * COPY_LIMITS.wordCount, false) ?? OUTCOME.wouldWait;
    if (outcome === OUTCOME.good) own?.deliver(copy.kind);
    if (outcome === OUTCOME.wouldWait) this.#put(row, copy);
    else end(copy, outcome);
  }

  /** Ends the copies that the threads have carried out. */
  collect(): void {
    const { control } = this.#queue;
    for (const [row, { copy, files }] of this.#running) {
      if (((Atomics.load(control, CONTROL.endedCopies) - this.#endedCount) | 0) <= 0) break;
      const outcome = Atomics.load(control, CONTROL.states + row);
      if (outcome <= STATE.unused) continue;
      this.#endedCount = (this.#endedCount + 1) | 0;
      this.#running.delete(row);
      this.#freeRows.push(row);
      for (const each of files) each.release();
      if (copy) end(copy, outcome, factOf(this.#queue, row, TICKET.endedAtMs));
    }
  }

  /** False: it cannot be carried out. */
  #write(row: number, { kind, pieces, unique = 0n }: PlaceCopy): boolean {
    const { words } = this.#queue;
    const first = row * COPY_LIMITS.wordCount;
    let at: number | undefined = first + HEAD.pieces;
    for (const piece of pieces) {
      if (kind === KIND.fill && piece.target?.length !== piece.to - piece.from) return false;
      at = writePiece(words, at, first + COPY_LIMITS.wordCount, piece, piece.place.region.files);
      if (at === undefined) return false;
    }
    words[first + HEAD.kind] = kind;
    words[first + HEAD.end] = at;
    words[first + HEAD.unique] = Number(unique & 0xffffffffn);
    words[first + HEAD.unique + 1] = Number(unique >> 32n);
    return true;
  }

  #put(row: number, copy: PlaceCopy): void {
    const { control } = this.#queue;
    const files: RegionFiles[] = [];
    for (const { place } of copy.pieces) if (place.region.files) files.push(place.region.files);
    for (const each of files) each.hold();
    this.#freeRows.pop();
    this.#running.set(row, { copy, files });
    Atomics.store(control, CONTROL.states + row, STATE.open);
    this.#threads.put(row);
    this.#timer ??= setInterval(() => {
      this.collect();
      if (this.#running.size > 0 && this.#threads.isUsable) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    }, COLLECT_MS).unref();
  }

  #abandonAll(): void {
    this.collect();
    for (const [row, running] of [...this.#running]) {
      const { copy } = running;
      const state = Atomics.compareExchange(
        this.#queue.control,
        CONTROL.states + row,
        STATE.open,
        STATE.abandoned,
      );
      if (!copy || state !== STATE.open) continue;
      running.copy = undefined;
      copy.done(false);
    }
  }
}

/** @returns the word behind it; undefined: that is beyond `end`, or its region lacks its descriptors */
export function writePiece(
  words: Float64Array,
  at: number,
  end: number,
  piece: Bytes,
  files: Descriptors | undefined,
): number | undefined {
  const { place, from, to, target } = piece;
  const first = firstBlockOf(piece);
  const length = blockBytesOf(piece);
  const count = Math.ceil(length / CHECKSUM_BLOCK_BYTES);
  if (!files || at + PIECE.checksums + count > end) return undefined;
  files.wasUsed = true;
  words[at + PIECE.fd] = files.fd;
  words[at + PIECE.logFd] = files.logFd;
  words[at + PIECE.linkFd] = files.linkFd;
  words[at + PIECE.position] = place.position + first * CHECKSUM_BLOCK_BYTES;
  words[at + PIECE.length] = length;
  words[at + PIECE.skip] = from - place.offset - first * CHECKSUM_BLOCK_BYTES;
  words[at + PIECE.wanted] = to - from;
  if (target) words[at + PIECE.address] = Number(system().address(target));
  words.set(files.stampWords, at + PIECE.stamp);
  for (let index = 0; index < count; index++)
    words[at + PIECE.checksums + index] = place.checksums[first + index] ?? 0;
  return at + PIECE.checksums + count;
}

/** The length of the whole blocks that have the piece. */
export function blockBytesOf(piece: Bytes): number {
  const { place, to } = piece;
  const end = Math.ceil((to - place.offset) / CHECKSUM_BLOCK_BYTES) * CHECKSUM_BLOCK_BYTES;
  return Math.min(end, place.lengthBytes) - firstBlockOf(piece) * CHECKSUM_BLOCK_BYTES;
}

function firstBlockOf({ place, from }: Bytes): number {
  return Math.floor((from - place.offset) / CHECKSUM_BLOCK_BYTES);
}

function end({ pieces, done }: PlaceCopy, outcome: number, atMs?: number): void {
  if (outcome === OUTCOME.lost)
    for (const { place } of pieces) place.source.regions.lose(place.region);
  done(outcome === OUTCOME.good, atMs);
}
