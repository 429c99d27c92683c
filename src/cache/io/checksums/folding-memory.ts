/**
 * Page-aligned memory that computes CRC32C of its 64 KiB blocks at more than twice the speed of the
 * native function.
 *
 * The method uses a multiple of the CRC32C polynomial with four terms that lie whole bytes apart.
 * With it, each byte of a message can be XORed into three later bytes without changing the
 * checksum. Vector instructions of WebAssembly fold nearly all of a block into its last 5 KiB this
 * way, and the native function computes the checksum of those.
 *
 * WebAssembly reserves 10 GiB of addresses for each memory. Where the address space is limited, the
 * memory is therefore plain, and the native function does all the work.
 *
 * Invariant: `crc32cOf` returns the same value as the native function.
 */
import { crc32c } from '@node-rs/crc32';
import { combineCrc32c } from '../../../base/checksums/crc-combine.ts';
import {
  ADD,
  compile,
  constant,
  instantiate,
  loadVector,
  local,
  loopUntil,
  setLocal,
  storeVector,
  VECTOR_BYTES,
  WASM_PAGE_BYTES,
  XOR_VECTORS,
} from '../../../base/checksums/wasm-code.ts';
import { addressSpaceLimit } from '../../../base/limits/process-limits.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../segment-cache.ts';

/**
 * Vectors per turn of the main loop. A turn must be shorter than the smallest distance, so that no
 * vector of it depends on another one.
 */
const UNROLLED_COUNT = 4;

/**
 * x^(8·5275) + x^(8·4508) + x^(8·2751) + 1 is a multiple of the Castagnoli polynomial, the shortest
 * one with four terms at whole bytes. So each byte is XORed into the bytes at these distances
 * behind it.
 */
const DISTANCES_BYTES = [767, 2524, 5275] as const;
const FARTHEST_BYTES = 5275;

/** Bytes of each block that are folded, and the rest for the native function. */
const TURN_BYTES = VECTOR_BYTES * UNROLLED_COUNT;
const FOLDED_BYTES = Math.floor((CHECKSUM_BLOCK_BYTES - FARTHEST_BYTES) / TURN_BYTES) * TURN_BYTES;
const REST_BYTES = CHECKSUM_BLOCK_BYTES - FOLDED_BYTES;

/**
 * Layout of the scratch space at the front of the memory:
 * - As many bytes as the farthest distance. They are zero except for the initial value of CRC32C,
 *   which is folded into the block like any other bytes.
 * - The folded part of the block, and one vector that stays zero.
 * - The rest for the native function.
 */
const FOLDED_AT = FARTHEST_BYTES;
const REST_AT = inVectors(FOLDED_AT + FOLDED_BYTES + VECTOR_BYTES);
const SCRATCH_BYTES =
  Math.ceil((REST_AT + inVectors(REST_BYTES)) / WASM_PAGE_BYTES) * WASM_PAGE_BYTES;
const BEGIN_VALUE = 0xffffffff;
/** Of a shorter block too little is folded to be worth it. */
export const FOLD_MIN_BYTES = 16 * 1024;

/** By whether their memory is shared. */
const modules = new Map<boolean, object>();
/** For blocks that lie elsewhere: a copy and its folding take half the time of the native function. */
let copy: Buffer | false | undefined;
const foldsOf = new WeakMap<ArrayBufferLike, (bytes: Buffer) => number>();

/**
 * `byteCount` zero bytes, a multiple of 64 KiB, that begin on a page. The system provides the
 * memory when it is first written.
 * @param isShared other threads can be given the bytes. Only this one folds them.
 */
export function foldingMemory(byteCount: number, isShared = false): Buffer {
  if (addressSpaceLimit() < Infinity) {
    // A buffer that could grow is mapped by itself, and so begins on a page.
    const Memory = isShared ? SharedArrayBuffer : ArrayBuffer;
    return Buffer.from(new Memory(byteCount, { maxByteLength: byteCount }), 0, byteCount);
  }
  const pageCount = (SCRATCH_BYTES + byteCount) / WASM_PAGE_BYTES;
  const module = modules.getOrInsertComputed(isShared, () => compile(foldCode(), isShared));
  const { buffer, run: fold } = instantiate(module, pageCount, isShared);
  const scratch = new Uint32Array(buffer, 0, SCRATCH_BYTES / 4);
  const scratchBytes = new Uint8Array(buffer, 0, SCRATCH_BYTES);
  const rest = Buffer.from(buffer, REST_AT, REST_BYTES);
  let lastFrom = 0;
  foldsOf.set(buffer, (bytes) => {
    // A short block is folded as the end of a whole one, in whole turns.
    const evenBytes = bytes.length - (bytes.length % TURN_BYTES);
    const from = CHECKSUM_BLOCK_BYTES - evenBytes;
    if (from !== lastFrom) scratchBytes.fill(0, from, from + FARTHEST_BYTES);
    lastFrom = from;
    scratch[from / 4] = BEGIN_VALUE;
    fold(bytes.byteOffset - from, from);
    // The native function inverts its start value; this one gives a register of zero.
    const crc = crc32c(rest, BEGIN_VALUE);
    return evenBytes === bytes.length ? crc : crc32c(bytes.subarray(evenBytes), crc);
  });
  return Buffer.from(buffer, SCRATCH_BYTES, byteCount);
}

/** CRC32C of any bytes; fast for 16 KiB up to a block, and fastest in folding memory. */
export function crc32cOf(bytes: Buffer): number {
  if (bytes.length < FOLD_MIN_BYTES || bytes.length > CHECKSUM_BLOCK_BYTES) return crc32c(bytes);
  const fold = foldsOf.get(bytes.buffer);
  if (fold) return fold(bytes);
  copy ??= spareFoldingMemory(CHECKSUM_BLOCK_BYTES) ?? false;
  if (!copy) return crc32c(bytes);
  copy.set(bytes);
  return crc32cOf(bytes.length === copy.length ? copy : copy.subarray(0, bytes.length));
}

/** Continues a CRC32C over bytes of any length, block by block. */
export function continueCrc32c({ buffer, byteOffset, length }: Uint8Array, initial = 0): number {
  let crc = initial;
  for (let at = 0; at < length; at += CHECKSUM_BLOCK_BYTES) {
    const block = Buffer.from(buffer, byteOffset + at, Math.min(CHECKSUM_BLOCK_BYTES, length - at));
    const isWhole = block.length === CHECKSUM_BLOCK_BYTES;
    crc = isWhole ? combineCrc32c(crc, crc32cOf(block), block.length) : crc32c(block, crc);
  }
  return crc;
}

/** As {@link foldingMemory}, but undefined where WebAssembly gets no memory. */
export function spareFoldingMemory(byteCount: number): Buffer | undefined {
  try {
    const memory = foldingMemory(byteCount);
    return foldsOf.has(memory.buffer) ? memory : undefined;
  } catch {
    return undefined;
  }
}

/** `fold(address, from)`: folds the block there, without its first `from` bytes, into those at `REST_AT`. */
function foldCode(): number[] {
  const [near, middle, far] = DISTANCES_BYTES;
  return [
    ...loop(FOLDED_BYTES, UNROLLED_COUNT, (at) => [
      ...[...DONE_LOCAL, ...loadBlock(at)],
      ...[near, middle, far].flatMap((distance) => [
        ...load(FOLDED_AT - distance + at),
        ...XOR_VECTORS,
      ]),
      ...storeVector(FOLDED_AT + at),
    ]),
    ...loop(REST_BYTES, 1, () => [
      ...[...DONE_LOCAL, ...loadBlock(FOLDED_BYTES)],
      ...storeVector(REST_AT),
    ]),
    ...DISTANCES_BYTES.flatMap((distance) =>
      loop(distance, 1, () => [
        ...[...DONE_LOCAL, ...load(REST_AT)],
        ...[...load(FOLDED_AT + FOLDED_BYTES - distance), ...XOR_VECTORS],
        ...storeVector(REST_AT),
      ]),
    ),
  ];
}

/** The address of the block, and the offset of the loop. */
const [BLOCK_LOCAL, DONE_LOCAL] = [local(0), local(1)];

function load(offset: number): number[] {
  return [...DONE_LOCAL, ...loadVector(offset)];
}

function loadBlock(offset: number): number[] {
  return [...DONE_LOCAL, ...BLOCK_LOCAL, ADD, ...loadVector(offset)];
}

/** Loops from the offset to at least `byteCount`, `count` vectors per turn. The offset is 0 afterwards. */
function loop(byteCount: number, count: number, step: (at: number) => number[]): number[] {
  const steps = Array.from({ length: count }, (_, index) => step(index * VECTOR_BYTES)).flat();
  const turns = loopUntil(constant(byteCount), count * VECTOR_BYTES, steps);
  return [...turns, ...constant(0), ...setLocal(1)];
}

function inVectors(byteCount: number): number {
  return Math.ceil(byteCount / VECTOR_BYTES) * VECTOR_BYTES;
}
