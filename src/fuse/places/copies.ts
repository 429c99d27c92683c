/**
 * Has pieces of regions copied: by this thread if they are few bytes that the page cache has, else by the
 * copying threads. There are as many as there is work for: up to one for each core, and more once a disk has made
 * them wait. So this thread touches no byte of a large read, and waits for no disk.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { usableCpuCount } from '../../base/limits/process-limits.ts';
import { errorFields } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../cache/segment-cache.ts';
import { SILENCE_MS } from '../../client/peers.ts';
import { system } from '../kernel/system.ts';
import { Copier, COPY_LIMITS, HEAD, KIND, OUTCOME, PIECE } from './copier.ts';
import {
  CONTROL,
  type CopyQueue,
  newCopyQueue,
  ringWordOf,
  ROW_COUNT,
  STATE,
} from './copy-queue.ts';
import type { Place } from './place-source.ts';
import type { RegionFiles } from './regions.ts';

export interface CopiesOptions {
  readonly deviceFd: number;
  readonly threadMaxCount: number;
  readonly logger: Logger;
}

/** The bytes of a file from `from` up to `to`, which lie in one place. */
export interface Piece {
  readonly path: string;
  readonly place: Place;
  readonly from: number;
  readonly to: number;
  /** Of a copy that fills. */
  readonly target?: Buffer | undefined;
}

export interface Copy {
  readonly kind: (typeof KIND)[keyof typeof KIND];
  readonly pieces: readonly Piece[];
  /** Of a copy that responds. */
  readonly unique?: bigint;
  /** Called once. That of a copy which has responded may come a moment later. */
  readonly done: (isGood: boolean) => void;
}

interface Running {
  /** Undefined: it was abandoned. Else it keeps the targets of its pieces alive. */
  copy: Copy | undefined;
  readonly files: readonly RegionFiles[];
  /** Of the copies that were put before it. */
  readonly count: number;
  checkCount: number;
}

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
const PROGRAM = new URL(`./copy-thread.${extension}`, import.meta.url);
/** Less is copied in less time than it takes to hand it to another thread. */
const OWN_MAX_BYTES = 128 * 1024;
const THREAD_LIMITS = { maxYoungGenerationSizeMb: 4, codeRangeSizeMb: 16 };
const CHECK_MS = 50;
/** A thread takes as long to start as 50 MiB to copy, so these start before the first read. */
const FIRST_THREAD_COUNT = 2;
/** Fewer waits for a disk do not pay for more threads than cores. */
const WAITED_MIN_COUNT = 256;

export class Copies {
  readonly #options: CopiesOptions;
  readonly #queue: CopyQueue;
  readonly #freeRows = Array.from({ length: ROW_COUNT }, (_, index) => ROW_COUNT - 1 - index);
  /** By row, the oldest first. */
  readonly #running = new Map<number, Running>();
  /** Each resolves when its thread has ended. */
  readonly #threads = new Set<Promise<unknown>>();
  readonly #coreCount = usableCpuCount();
  #own: Copier | undefined;
  #threadMaxCount: number;
  #isStarting = false;
  #endedCount = 0;
  #abandonedCount = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: CopiesOptions) {
    this.#options = options;
    this.#queue = newCopyQueue(options.deviceFd);
    this.#threadMaxCount = options.threadMaxCount;
  }

  /** False: a disk does not respond, or no thread starts. */
  get isUsable(): boolean {
    return this.#abandonedCount === 0 && this.#threadMaxCount > 0;
  }

  /** A peer on this host has been found. */
  prepare(): void {
    this.#own ??= new Copier(this.#queue.words, this.#queue.deviceFd);
    if (this.#threads.size < FIRST_THREAD_COUNT) this.#startThread();
  }

  /** It fails if it is beyond `COPY_LIMITS`, or a region lacks its descriptors. */
  run(copy: Copy): void {
    this.collect();
    const row = this.#freeRows.at(-1);
    const byteCount = row !== undefined && this.isUsable ? this.#write(row, copy) : undefined;
    if (row === undefined || byteCount === undefined) {
      copy.done(false);
      return;
    }
    const own = copy.kind === KIND.respond && byteCount <= OWN_MAX_BYTES ? this.#own : undefined;
    const outcome = own?.read(row * COPY_LIMITS.wordCount, false) ?? OUTCOME.wouldWait;
    if (outcome === OUTCOME.good) own?.deliver(copy.kind);
    if (outcome === OUTCOME.wouldWait) this.#put(row, copy);
    else end(copy, outcome);
  }

  /** Ends the copies that the threads have carried out. */
  collect(): void {
    const { control } = this.#queue;
    for (const [row, { copy, files }] of this.#running) {
      if (((Atomics.load(control, CONTROL.ended) - this.#endedCount) | 0) <= 0) break;
      const outcome = Atomics.load(control, CONTROL.states + row);
      if (outcome <= STATE.open) continue;
      this.#endedCount = (this.#endedCount + 1) | 0;
      this.#running.delete(row);
      this.#freeRows.push(row);
      for (const each of files) each.release();
      if (copy) end(copy, outcome);
      else this.#abandonedCount--;
    }
  }

  /**
   * Resolves when the threads have ended: a process that exits while one of them loads `koffi` aborts.
   * @returns false if a thread hangs on a disk
   */
  stop(): Promise<boolean> {
    const { control } = this.#queue;
    this.#threadMaxCount = 0;
    Atomics.store(control, CONTROL.isStopping, 1);
    Atomics.add(control, CONTROL.put, 1);
    Atomics.notify(control, CONTROL.put);
    return Promise.race([
      Promise.all(this.#threads).then(() => true),
      pause(SILENCE_MS, false, { ref: false }),
    ]);
  }

  /** @returns the bytes of its blocks; undefined: it cannot be carried out */
  #write(row: number, { kind, pieces, unique = 0n }: Copy): number | undefined {
    const { words } = this.#queue;
    const first = row * COPY_LIMITS.wordCount;
    let [at, byteCount] = [first + HEAD.pieces, 0];
    for (const piece of pieces) {
      const { place, from, to, target } = piece;
      const { files } = place.region;
      const begin = firstBlockOf(piece) * CHECKSUM_BLOCK_BYTES;
      const length = blockBytesOf(piece);
      const count = Math.ceil(length / CHECKSUM_BLOCK_BYTES);
      if (!files || at + PIECE.checksums + count > first + COPY_LIMITS.wordCount) return undefined;
      if (kind === KIND.fill && target?.length !== to - from) return undefined;
      files.wasUsed = true;
      words[at + PIECE.fd] = files.fd;
      words[at + PIECE.logFd] = files.logFd;
      words[at + PIECE.linkFd] = files.linkFd;
      words[at + PIECE.position] = place.position + begin;
      words[at + PIECE.length] = length;
      words[at + PIECE.skip] = from - place.offset - begin;
      words[at + PIECE.wanted] = to - from;
      if (target) words[at + PIECE.address] = Number(system().address(target));
      words.set(files.stampWords, at + PIECE.stamp);
      at += PIECE.checksums;
      for (let index = begin / CHECKSUM_BLOCK_BYTES, end = at + count; at < end;) {
        words[at++] = place.checksums[index++] ?? 0;
      }
      byteCount += length;
    }
    words[first + HEAD.kind] = kind;
    words[first + HEAD.end] = at;
    words[first + HEAD.unique] = Number(unique & 0xffffffffn);
    words[first + HEAD.unique + 1] = Number(unique >> 32n);
    return byteCount;
  }

  #put(row: number, copy: Copy): void {
    const { control } = this.#queue;
    const files: RegionFiles[] = [];
    for (const { place } of copy.pieces) if (place.region.files) files.push(place.region.files);
    for (const each of files) each.hold();
    const count = Atomics.load(control, CONTROL.put);
    this.#freeRows.pop();
    this.#running.set(row, { copy, files, count, checkCount: 0 });
    Atomics.store(control, CONTROL.states + row, STATE.open);
    Atomics.store(control, ringWordOf(count), row);
    Atomics.add(control, CONTROL.put, 1);
    Atomics.notify(control, CONTROL.put, 1);
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref();
    const usefulCount =
      (control[CONTROL.waited] ?? 0) >= WAITED_MIN_COUNT ? Infinity : this.#coreCount;
    if (this.#threads.size < Math.min(this.#running.size, usefulCount)) this.#startThread();
  }

  /** Time is counted in checks, so that a pause of this process is not taken for that of a disk. */
  #check(): void {
    this.collect();
    const taken = Atomics.load(this.#queue.control, CONTROL.taken);
    for (const running of this.#running.values()) {
      if (((taken - running.count) | 0) <= 0) break;
      if (++running.checkCount === SILENCE_MS / CHECK_MS) this.#abandonAll();
    }
    if (this.#running.size > 0 && this.#threads.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #abandonAll(): void {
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
      this.#abandonedCount++;
      copy.done(false);
    }
  }

  #startThread(): void {
    if (this.#isStarting || this.#threads.size >= this.#threadMaxCount) return;
    this.#isStarting = true;
    const worker = new Worker(PROGRAM, { workerData: this.#queue, resourceLimits: THREAD_LIMITS });
    const exit = new Promise((resolve) => worker.once('exit', resolve));
    this.#threads.add(exit);
    worker.once('message', () => {
      this.#isStarting = false;
      this.prepare();
    });
    worker.on('message', () => {
      Atomics.store(this.#queue.control, CONTROL.isMainWoken, 0);
      this.collect();
    });
    worker.on('error', (thrown) => {
      this.#options.logger.warn(
        'a thread that reads the cache of a peer has failed',
        errorFields(thrown),
      );
      this.#threads.delete(exit);
      this.#threadMaxCount = this.#threads.size;
      if (this.#threads.size === 0) this.#abandonAll();
    });
  }
}

/** The length of the whole blocks that have the piece. */
export function blockBytesOf(piece: Piece): number {
  const { place, to } = piece;
  const end = Math.ceil((to - place.offset) / CHECKSUM_BLOCK_BYTES) * CHECKSUM_BLOCK_BYTES;
  return Math.min(end, place.lengthBytes) - firstBlockOf(piece) * CHECKSUM_BLOCK_BYTES;
}

function firstBlockOf({ place, from }: Piece): number {
  return Math.floor((from - place.offset) / CHECKSUM_BLOCK_BYTES);
}

function end({ pieces, done }: Copy, outcome: number): void {
  if (outcome === OUTCOME.lost)
    for (const { place } of pieces) place.source.regions.lose(place.region);
  done(outcome === OUTCOME.good);
}
