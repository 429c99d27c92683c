/**
 * What readers ask for again and again, in the memory of the thread that sends it. It was checked
 * when it was read, so that to send it again takes neither a read nor a checksum. The blocks are in a
 * {@link MemoryFile} where the kernel can send them, and in buffers elsewhere.
 *
 * `hot-admission.ts` chooses what comes in. What goes is chosen by the clock algorithm (Corbató, 1968),
 * and a block that was not read for a while goes, too.
 *
 * Invariant: bytes are found only under the generation of their region, and with the checksum that
 * they are asked for with. So this memory need not be told when a segment leaves its place.
 */
import { CHECKSUM_BLOCK_BYTES } from '../../../../../cache/segment-cache.ts';
import { HotFigures, type HotMemory } from '../../../hot-memory.ts';
import type { ServedRange } from '../../../../read-plan.ts';
import { kernel } from '../../kernel.ts';
import { HotAdmission } from './hot-admission.ts';
import { FileBytes, MemoryFile, SLOT_BYTES, SlotBytes } from './memory-file.ts';

/** How often {@link HotBlocks.age} is to be called. */
export const HOT_AGE_MS = 60_000;
/** Kept in one piece of memory; relative to the segment. */
export const HOT_CHUNK_BYTES = SLOT_BYTES;
/** Of a page. */
const WASTE_MAX_BYTES = 4096;
/** What a chunk costs besides its bytes, roughly. */
const CHUNK_COST_BYTES = 1024;
/** Chunks that are looked at to make room for one: more would let a reader wait. */
const SCAN_MAX_COUNT = 64;
/** For a smaller segment, `sendfile` saves hardly more than its extra system call costs. */
const LENT_MIN_BYTES = 64 * 1024;
/** Calls of {@link HotBlocks.age} that a chunk lives through without being asked for. */
const IDLE_MAX_AGES = 5;

interface Chunk {
  readonly file: HotFile;
  readonly position: number;
  /** A buffer, or the position of a slot in the file. */
  readonly place: Buffer | number;
  readonly costBytes: number;
  /** Of each block; those that are not there have none. */
  readonly checksums: (number | undefined)[];
  /** Among all chunks; -1: it was dropped. */
  index: number;
  /** Sends under way. */
  pinCount: number;
  /** A send broke off, so the system may still read the bytes. */
  isTorn: boolean;
  wasUsed: boolean;
  usedAtAge: number;
}

interface HotFile {
  readonly path: string;
  readonly generation: number;
  /** By where they begin in the file. */
  readonly chunks: Map<number, Chunk>;
}

/** Bytes to be sent; exactly one of both is called afterwards. */
export interface HotPiece {
  readonly bytes: Buffer | FileBytes;
  readonly sent: () => void;
  /** The client is gone. */
  readonly lost: () => void;
}

export class HotBlocks {
  /** While it is set, no block comes in. */
  isPaused = false;
  readonly #maxBytes: () => number;
  readonly #kernel: typeof kernel;
  readonly #keepsAny: boolean;
  readonly #files = new Map<string, HotFile>();
  readonly #chunks: Chunk[] = [];
  readonly #admission: HotAdmission;
  /** Read by other threads. */
  readonly figures: HotFigures;
  /** Opened for the first chunk. False: there is none. */
  #memoryFile: MemoryFile | false | undefined;
  #hand = 0;
  #usedBytes = 0;
  #age = 0;

  /** @param place of this thread among those that share the memory; absent: it is alone */
  constructor(
    memory: HotMemory,
    place?: { readonly number: number; readonly threadCount: () => number },
    calls = kernel,
  ) {
    this.#kernel = calls;
    const { maxBytes } = memory;
    this.#maxBytes = place ? () => maxBytes / place.threadCount() : () => maxBytes;
    this.#keepsAny = maxBytes > 0;
    this.#admission = new HotAdmission(memory.maxBytes / CHECKSUM_BLOCK_BYTES);
    this.figures = new HotFigures(memory, place?.number);
    if (!memory.mayLend) this.#memoryFile = false;
  }

  /**
   * The bytes from `from` on, up to `end` or to the end of a chunk; relative to the segment.
   * Undefined: they are to be read.
   */
  find(range: ServedRange, from: number, end: number): HotPiece | undefined {
    const start = from - (from % HOT_CHUNK_BYTES);
    const chunk = this.#fileOf(range)?.chunks.get(range.offset + start);
    if (!chunk) return undefined;
    const to = Math.min(end - start, HOT_CHUNK_BYTES);
    const firstBlock = Math.floor(range.from / CHECKSUM_BLOCK_BYTES);
    for (let at = from - start; at < to; at = nextBlock(at)) {
      const block = Math.floor((start + at) / CHECKSUM_BLOCK_BYTES);
      const checksum = chunk.checksums[Math.floor(at / CHECKSUM_BLOCK_BYTES)];
      if (checksum === undefined || checksum !== range.blocks[block - firstBlock]) return undefined;
    }
    chunk.wasUsed = true;
    chunk.usedAtAge = this.#age;
    chunk.pinCount++;
    this.figures.sentBytes += to - (from - start);
    const { place } = chunk;
    const bytes =
      typeof place === 'number'
        ? new SlotBytes(this.#memoryFile as MemoryFile, place + from - start, start + to - from)
        : place.subarray(from - start, to);
    return {
      bytes,
      sent: () => {
        chunk.pinCount--;
        this.#freeIfUnused(chunk);
      },
      lost: () => {
        chunk.pinCount--;
        chunk.isTorn = true;
        if (bytes instanceof FileBytes) bytes.isAbandoned = true;
        this.#freeIfUnused(chunk);
      },
    };
  }

  /**
   * Blocks that were read and checked, which the reader goes on using: they are copied, if at all.
   * @param start of the blocks, relative to the segment.
   * @param wasCached the page cache gave them at once
   */
  offer(range: ServedRange, start: number, blocks: Buffer, wasCached = false): void {
    if (!this.#keepsAny || this.isPaused) return;
    const savesCopies = this.#memoryFile !== false && range.segmentBytes >= LENT_MIN_BYTES;
    const isWorthIt =
      wasCached && !savesCopies
        ? this.#admission.isFrequent(range, start)
        : this.#admission.isRepeated(range, start);
    if (!isWorthIt) return;
    for (let at = 0; at < blocks.length; at += CHECKSUM_BLOCK_BYTES) {
      this.#take(range, start + at, blocks.subarray(at, at + CHECKSUM_BLOCK_BYTES));
    }
  }

  /** To be called from time to time: what was not asked for during five of them is let go of. */
  age(): void {
    this.#age++;
    for (const chunk of [...this.#chunks]) {
      if (this.#age - chunk.usedAtAge > IDLE_MAX_AGES) this.#drop(chunk);
    }
    this.trim();
  }

  /** Gives up what exceeds this thread's share, which shrinks when further threads start. */
  trim(): void {
    const maxBytes = this.#maxBytes();
    while (this.#usedBytes > maxBytes) this.#drop(this.#chunks.at(-1) as Chunk);
  }

  #take(range: ServedRange, start: number, block: Buffer): void {
    const chunk = this.#chunkFor(range, start - (start % HOT_CHUNK_BYTES));
    if (!chunk) return;
    const at = start % HOT_CHUNK_BYTES;
    const index = at / CHECKSUM_BLOCK_BYTES;
    // Why not again: it may be on its way to a client.
    if (chunk.checksums[index] !== undefined) return;
    const first = Math.floor(range.from / CHECKSUM_BLOCK_BYTES);
    if (typeof chunk.place !== 'number') block.copy(chunk.place, at);
    else if (!(this.#memoryFile as MemoryFile).write(block, chunk.place + at)) return;
    chunk.checksums[index] = range.blocks[start / CHECKSUM_BLOCK_BYTES - first];
  }

  /** @param start of the chunk, relative to the segment. Undefined: there is no room. */
  #chunkFor(range: ServedRange, start: number): Chunk | undefined {
    const file = this.#fileOf(range) ?? this.#newFile(range);
    const position = range.offset + start;
    const known = file?.chunks.get(position);
    if (!file || known) return known;
    const byteCount = Math.min(HOT_CHUNK_BYTES, range.segmentBytes - start);
    const place = this.#makeRoom(byteCount);
    if (place === undefined) return undefined;
    const chunk: Chunk = {
      file,
      position,
      place,
      costBytes:
        (typeof place === 'number' ? this.#inPages(byteCount) : byteCount) + CHUNK_COST_BYTES,
      checksums: [],
      index: this.#chunks.length,
      pinCount: 0,
      isTorn: false,
      wasUsed: false,
      usedAtAge: this.#age,
    };
    // Room is made of other chunks: the file may have lost its last one.
    this.#files.set(file.path, file);
    file.chunks.set(position, chunk);
    this.#chunks.push(chunk);
    this.#use(chunk.costBytes);
    return chunk;
  }

  #fileOf({ path, generation }: ServedRange): HotFile | undefined {
    const file = this.#files.get(path);
    return file?.generation === generation ? file : undefined;
  }

  /** Undefined: what is kept of the file is newer. */
  #newFile({ path, generation }: ServedRange): HotFile | undefined {
    const old = this.#files.get(path);
    if (old && old.generation > generation) return undefined;
    for (const chunk of [...(old?.chunks.values() ?? [])]) this.#drop(chunk);
    return { path, generation, chunks: new Map() };
  }

  #makeRoom(byteCount: number): Buffer | number | undefined {
    let spare: Buffer | undefined;
    const maxBytes = this.#maxBytes() - this.#inPages(byteCount) - CHUNK_COST_BYTES;
    for (let looks = 0; this.#usedBytes > maxBytes; looks++) {
      if (looks === SCAN_MAX_COUNT || this.#chunks.length === 0) return undefined;
      if (this.#hand >= this.#chunks.length) this.#hand = 0;
      const chunk = this.#chunks[this.#hand] as Chunk;
      if (chunk.wasUsed || chunk.pinCount > 0) {
        chunk.wasUsed = false;
        this.#hand++;
        continue;
      }
      this.#drop(chunk);
      const { place, isTorn } = chunk;
      if (!isTorn && typeof place !== 'number' && place.length === byteCount) spare = place;
    }
    // With large pages, a small file would waste most of its page.
    const isWasteful = this.#inPages(byteCount) - byteCount > Math.max(byteCount, WASTE_MAX_BYTES);
    const slot = isWasteful ? undefined : this.#openFile()?.allocate();
    if (slot !== undefined) return slot;
    // Why shared: V8 collects garbage after every few dozen megabytes of other buffers.
    return spare ?? Buffer.from(new SharedArrayBuffer(byteCount));
  }

  /** A file in memory takes whole pages. */
  #inPages(byteCount: number): number {
    const pageBytes = this.#openFile()?.kernel.pageBytes ?? 1;
    return Math.ceil(byteCount / pageBytes) * pageBytes;
  }

  #openFile(): MemoryFile | undefined {
    if (this.#memoryFile === undefined) {
      const calls = this.#kernel();
      this.#memoryFile = (calls && MemoryFile.open(calls, this.figures)) ?? false;
    }
    return this.#memoryFile || undefined;
  }

  #freeIfUnused({ place, index, pinCount }: Chunk): void {
    if (typeof place !== 'number' || index >= 0 || pinCount > 0) return;
    (this.#memoryFile as MemoryFile).free(place);
  }

  #drop(chunk: Chunk): void {
    const { file } = chunk;
    file.chunks.delete(chunk.position);
    if (file.chunks.size === 0) this.#files.delete(file.path);
    const last = this.#chunks.pop();
    if (last && last !== chunk) {
      last.index = chunk.index;
      this.#chunks[chunk.index] = last;
    }
    chunk.index = -1;
    this.#use(-chunk.costBytes);
    this.#freeIfUnused(chunk);
  }

  #use(bytes: number): void {
    this.#usedBytes += bytes;
    this.figures.usedBytes = this.#usedBytes;
  }
}

function nextBlock(at: number): number {
  return at - (at % CHECKSUM_BLOCK_BYTES) + CHECKSUM_BLOCK_BYTES;
}
