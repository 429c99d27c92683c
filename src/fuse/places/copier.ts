/**
 * Carries out copies from a peer's regions, in any thread. A copy is a row of numbers in shared memory: a head,
 * and for each piece its fields, the stamp of its region and its checksums.
 *
 * The bytes are read into memory of this thread and checked there. None is read by a mapping, so a disk error is no
 * signal, and the bytes that were checked are the bytes that leave. The stamp is checked after the read: if the
 * region has its stamp still, and the peer that gave it still runs, nothing was written over the piece. So no
 * pause of the daemon mixes versions or holds up an eviction.
 */
import { constants } from 'node:os';
import { localSockets } from '../../base/net/io/local-socket.ts';
import { STAMP_BYTES } from '../../base/net/places.ts';
import { crc32cOf } from '../../cache/io/checksums/folding-memory.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../cache/segment-cache.ts';
import { OUT_HEAD_BYTES, TRANSFER_MAX_BYTES } from '../kernel/protocol.ts';
import { system } from '../kernel/system.ts';
import { newSlabMemory } from '../reading/slab-memory.ts';
import { pageCacheCheck, pageCacheGaps } from '../../base/io/page-cache.ts';

/** The bytes are the response to a READ, go to an address of each piece, or leave the page cache. */
export const KIND = { respond: 0, fill: 1, drop: 2 } as const;
export const OUTCOME = { good: 1, failed: 2, lost: 3, wouldWait: 4 } as const;
export type Outcome = (typeof OUTCOME)[keyof typeof OUTCOME];

/** `unique` has the low and the high half of the kernel's number of the request. */
export const HEAD = { kind: 0, end: 1, unique: 2, pieces: 4 } as const;
export const PIECE = {
  fd: 0,
  logFd: 1,
  linkFd: 2,
  position: 3,
  length: 4,
  skip: 5,
  wanted: 6,
  address: 7,
  stamp: 8,
  checksums: 8 + STAMP_BYTES / 4,
} as const;
/** The `fd` of a piece whose wanted bytes lie at its address. It has no other fields. */
export const IN_MEMORY = -1;
/** Of one copy. Its bytes are whole blocks. */
export const COPY_LIMITS = {
  wordCount: 1024,
  pieceCount: 32,
  bytes: TRANSFER_MAX_BYTES + 2 * CHECKSUM_BLOCK_BYTES,
} as const;

/** Pieces with no more between them are one read. */
const GAP_MAX_BYTES = 4096;
/** A shorter read tells more of a disk's latency than of its rate. */
const LONG_MIN_BYTES = 128 * 1024;
/** One huge page. It has room for the gaps too. */
const BUFFER_BYTES = 2 * 1024 * 1024;
/** Of one advice the kernel follows no more than a request to the disk takes. */
const ADVICE_BYTES = 256 * 1024;
const [RWF_NOWAIT, POSIX_FADV_WILLNEED, POSIX_FADV_DONTNEED] = [8, 3, 4];

export class PlaceCopier {
  /** Whether the last copy has had to wait for a disk. */
  hasWaited = false;
  /** Of the long reads of the last copy: their bytes, and for how long they have waited. */
  longBytes = 0;
  longWaitMs = 0;
  #words: Float64Array = new Float64Array();
  readonly #deviceFd: number;
  readonly #calls = system();
  readonly #lacksPages: ReturnType<typeof pageCacheCheck> | undefined;
  readonly #gapIn = pageCacheGaps();
  readonly #sockets = localSockets();
  readonly #bytes = newSlabMemory(BUFFER_BYTES);
  readonly #address = Number(this.#calls.address(this.#bytes));
  readonly #stamp = new Uint32Array(new ArrayBuffer(STAMP_BYTES));
  readonly #stampAddress = Number(this.#calls.address(Buffer.from(this.#stamp.buffer)));
  /** A `struct iovec` for the head, and for as many pieces as a row can have. */
  readonly #vectors = new Uint32Array(4 * (1 + Math.ceil(COPY_LIMITS.wordCount / PIECE.checksums)));
  readonly #head = new Uint32Array(new ArrayBuffer(OUT_HEAD_BYTES));
  readonly #headAddress = Number(this.#calls.address(Buffer.from(this.#head.buffer)));
  /** The wanted bytes of the copy that was read last: for each piece their address, length and target. */
  readonly #parts: number[] = [];

  /** @param mayStall a read that may not wait for its bytes may still wait for the disk's queue */
  constructor(deviceFd: number, mayStall = false) {
    this.#lacksPages = mayStall ? undefined : pageCacheCheck();
    this.#deviceFd = deviceFd;
  }

  /** Reads and checks the copy at that word. After `good`, {@link deliver} needs its row no more. */
  read(words: Float64Array, row: number, mayWait: boolean): Outcome {
    this.#words = words;
    const end = this.#at(row + HEAD.end);
    this.#parts.length = 0;
    this.#resetWaits();
    for (let piece = row + HEAD.pieces, usedBytes = 0; piece < end;) {
      const [fd, position] = [this.#at(piece + PIECE.fd), this.#at(piece + PIECE.position)];
      if (fd === IN_MEMORY) {
        this.#parts.push(this.#at(piece + PIECE.address), this.#at(piece + PIECE.wanted), 0);
        piece += PIECE.checksums;
        continue;
      }
      let [spanEnd, length] = [piece, 0];
      for (; spanEnd < end && this.#at(spanEnd + PIECE.fd) === fd; spanEnd = this.#after(spanEnd)) {
        const gapBytes = this.#at(spanEnd + PIECE.position) - position - length;
        if (gapBytes < 0 || gapBytes > GAP_MAX_BYTES) break;
        length += gapBytes + this.#at(spanEnd + PIECE.length);
      }
      if (usedBytes + length > BUFFER_BYTES) return OUTCOME.failed;
      const outcome = this.#readAt(fd, position, this.#address + usedBytes, length, mayWait);
      if (outcome === OUTCOME.wouldWait) return outcome;
      const stamped = this.#checkStamp(piece, mayWait);
      if (stamped !== OUTCOME.good) return stamped;
      if (outcome !== OUTCOME.good) return outcome;
      for (; piece < spanEnd; piece = this.#after(piece)) {
        const begin = usedBytes + this.#at(piece + PIECE.position) - position;
        if (!this.#matches(piece, begin)) return OUTCOME.failed;
        const wantedAt = this.#address + begin + this.#at(piece + PIECE.skip);
        this.#parts.push(wantedAt, this.#at(piece + PIECE.wanted), this.#at(piece + PIECE.address));
      }
      usedBytes += length;
    }
    this.#head[2] = this.#at(row + HEAD.unique);
    this.#head[3] = this.#at(row + HEAD.unique + 1);
    return OUTCOME.good;
  }

  /** Sends on what was read last. */
  deliver(kind: number): void {
    const parts = this.#parts;
    let messageBytes = OUT_HEAD_BYTES;
    for (let at = 0; at < parts.length; at += 3) {
      const [address, length] = [parts[at] ?? 0, parts[at + 1] ?? 0];
      if (kind === KIND.fill) this.#calls.copy(parts[at + 2], address, length);
      else this.#setVector(1 + at / 3, address, length);
      messageBytes += length;
    }
    if (kind !== KIND.respond) return;
    this.#head[0] = messageBytes;
    this.#setVector(0, this.#headAddress, OUT_HEAD_BYTES);
    // It fails if the request was aborted, or has had another response.
    this.#calls.writeParts(this.#deviceFd, this.#vectors, 1 + parts.length / 3);
  }

  /** The longest part of the piece at that word that the page cache lacks, as offsets from its first wanted byte. */
  gapIn(words: Float64Array, piece: number): readonly [from: number, to: number] {
    this.#words = words;
    const [fd, length] = [this.#at(piece + PIECE.fd), this.#at(piece + PIECE.wanted)];
    return this.#gapIn(fd, this.#wantedPosition(piece), length);
  }

  /** Has the piece at that word read into the page cache. It does no harm if the piece has changed. */
  advise(words: Float64Array, piece: number): void {
    this.#words = words;
    const [fd, position] = [this.#at(piece + PIECE.fd), this.#at(piece + PIECE.position)];
    const length = this.#at(piece + PIECE.length);
    for (let at = 0; at < length; at += ADVICE_BYTES)
      this.#calls.advise(
        fd,
        position + at,
        Math.min(ADVICE_BYTES, length - at),
        POSIX_FADV_WILLNEED,
      );
  }

  /**
   * Takes the wanted bytes of the copy at that word out of the page cache. Its pieces lie side by side in one region.
   * Pages that reach beyond them stay.
   */
  drop(words: Float64Array, row: number): Outcome {
    this.#words = words;
    this.#resetWaits();
    const [first, end] = [row + HEAD.pieces, this.#at(row + HEAD.end)];
    let length = 0;
    for (let piece = first; piece < end; piece = this.#after(piece))
      length += this.#at(piece + PIECE.wanted);
    const fd = this.#at(first + PIECE.fd);
    this.#calls.advise(fd, this.#wantedPosition(first), length, POSIX_FADV_DONTNEED);
    return OUTCOME.good;
  }

  #wantedPosition(piece: number): number {
    return this.#at(piece + PIECE.position) + this.#at(piece + PIECE.skip);
  }

  #resetWaits(): void {
    this.hasWaited = false;
    this.longBytes = this.longWaitMs = 0;
  }

  #setVector(index: number, address: number, length: number): void {
    this.#vectors[4 * index] = address % 2 ** 32;
    this.#vectors[4 * index + 1] = address / 2 ** 32;
    this.#vectors[4 * index + 2] = length;
  }

  #checkStamp(piece: number, mayWait: boolean): Outcome {
    const logFd = this.#at(piece + PIECE.logFd);
    const outcome = this.#readAt(logFd, 0, this.#stampAddress, STAMP_BYTES, mayWait);
    if (outcome !== OUTCOME.good) return outcome === OUTCOME.failed ? OUTCOME.lost : outcome;
    for (let word = 0; word < this.#stamp.length; word++) {
      if (this.#stamp[word] !== this.#words[piece + PIECE.stamp + word]) return OUTCOME.lost;
    }
    return this.#sockets?.isOpen(this.#at(piece + PIECE.linkFd)) === true
      ? OUTCOME.good
      : OUTCOME.lost;
  }

  #readAt(
    fd: number,
    position: number,
    address: number,
    length: number,
    mayWait: boolean,
  ): Outcome {
    if (!mayWait && this.#lacksPages?.(fd, position, length)) return OUTCOME.wouldWait;
    this.#setVector(0, address, length);
    let count = this.#calls.readWith(fd, this.#vectors, 1, position, RWF_NOWAIT);
    if (length >= LONG_MIN_BYTES) this.longBytes += length;
    if (count === length) return OUTCOME.good;
    this.hasWaited ||= count !== -constants.errno.EOPNOTSUPP;
    if (!mayWait) return OUTCOME.wouldWait;
    const beganMs = performance.now();
    for (let done = Math.max(0, count); done < length; done += count) {
      count = this.#calls.readAt(fd, address + done, length - done, position + done);
      if (count <= 0) return OUTCOME.failed;
    }
    if (length >= LONG_MIN_BYTES) this.longWaitMs += performance.now() - beganMs;
    return OUTCOME.good;
  }

  #matches(piece: number, begin: number): boolean {
    const end = begin + this.#at(piece + PIECE.length);
    for (let at = begin, word = piece + PIECE.checksums; at < end; at += CHECKSUM_BLOCK_BYTES) {
      const block = this.#bytes.subarray(at, Math.min(end, at + CHECKSUM_BLOCK_BYTES));
      if (crc32cOf(block) !== this.#words[word++]) return false;
    }
    return true;
  }

  #after(piece: number): number {
    return (
      piece + PIECE.checksums + Math.ceil(this.#at(piece + PIECE.length) / CHECKSUM_BLOCK_BYTES)
    );
  }

  #at(word: number): number {
    return this.#words[word] ?? 0;
  }
}
