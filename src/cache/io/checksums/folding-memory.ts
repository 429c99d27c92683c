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
import { addressSpaceLimit } from '../../../base/limits/process-limits.ts';
import { CHECKSUM_BLOCK_BYTES } from '../../segment-cache.ts';

/** The part of WebAssembly that is used here. Node's type definitions lack it. */
declare const WebAssembly: {
  Memory: new (descriptor: Record<string, number | boolean>) => { readonly buffer: ArrayBuffer };
  Module: new (bytes: Uint8Array) => object;
  Instance: new (
    module: object,
    imports: Readonly<Record<string, Readonly<Record<string, object>>>>,
  ) => { readonly exports: { readonly fold: (address: number, from: number) => void } };
};

const WASM_PAGE_BYTES = 64 * 1024;
const WASM_MAX_PAGES = 65_536;
const VECTOR_BYTES = 16;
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
  const memory = new WebAssembly.Memory({
    initial: pageCount,
    ...(isShared && { maximum: pageCount, shared: true }),
  });
  const { buffer } = memory;
  const module = modules.get(isShared) ?? new WebAssembly.Module(foldModule(isShared));
  modules.set(isShared, module);
  const { fold } = new WebAssembly.Instance(module, { memory: { memory } }).exports;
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

/**
 * A WebAssembly module that exports `fold(address, from)`: folds the block there, without its first
 * `from` bytes, into the bytes at `REST_AT`.
 */
function foldModule(isShared: boolean): Uint8Array {
  const [near, middle, far] = DISTANCES_BYTES;
  const code = [
    ...loop(FOLDED_BYTES, UNROLLED_COUNT, (at) => [
      ...[...DONE_LOCAL, ...loadBlock(at)],
      ...[near, middle, far].flatMap((distance) => [...load(FOLDED_AT - distance + at), ...XOR]),
      ...store(FOLDED_AT + at),
    ]),
    ...loop(REST_BYTES, 1, () => [
      ...[...DONE_LOCAL, ...loadBlock(FOLDED_BYTES)],
      ...store(REST_AT),
    ]),
    ...DISTANCES_BYTES.flatMap((distance) =>
      loop(distance, 1, () => [
        ...[...DONE_LOCAL, ...load(REST_AT)],
        ...[...load(FOLDED_AT + FOLDED_BYTES - distance), ...XOR],
        ...store(REST_AT),
      ]),
    ),
    END,
  ];
  const body = [0, ...code];
  const limits = isShared ? [3, 1, ...unsigned(WASM_MAX_PAGES)] : [0, 1];
  return Uint8Array.from([
    ...[0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    // Type: (i32, i32) -> (). Import: memory.memory. One function, exported as `fold`.
    ...section(1, [1, 0x60, 2, I32, I32, 0]),
    ...section(2, [1, ...name('memory'), ...name('memory'), 2, ...limits]),
    ...section(3, [1, 0]),
    ...section(7, [1, ...name('fold'), 0, 0]),
    ...section(10, [1, ...unsigned(body.length), ...body]),
  ]);
}

// Instructions. Local 0 is the address of the block, local 1 the loop's offset.
const I32 = 0x7f;
const END = 0x0b;
const XOR = [0xfd, 0x51];
const BLOCK_LOCAL = [0x20, 0];
const DONE_LOCAL = [0x20, 1];
const ADD = 0x6a;

function load(offset: number): number[] {
  return [...DONE_LOCAL, 0xfd, 0x00, 0, ...unsigned(offset)];
}

function loadBlock(offset: number): number[] {
  return [...DONE_LOCAL, ...BLOCK_LOCAL, ADD, 0xfd, 0x00, 0, ...unsigned(offset)];
}

function store(offset: number): number[] {
  return [0xfd, 0x0b, 0, ...unsigned(offset)];
}

/** Loops from the offset to at least `byteCount`, `count` vectors per turn. The offset is 0 afterwards. */
function loop(byteCount: number, count: number, step: (at: number) => number[]): number[] {
  const steps = Array.from({ length: count }, (_, index) => step(index * VECTOR_BYTES)).flat();
  return [
    ...[0x03, 0x40, ...steps],
    ...[...DONE_LOCAL, 0x41, ...signed(count * VECTOR_BYTES), ADD, 0x22, 1],
    ...[0x41, ...signed(byteCount), 0x49, 0x0d, 0, END],
    ...[0x41, 0, 0x21, 1],
  ];
}

function section(id: number, content: readonly number[]): number[] {
  return [id, ...unsigned(content.length), ...content];
}

function name(text: string): number[] {
  return [text.length, ...Buffer.from(text, 'latin1')];
}

/** LEB128. */
function unsigned(value: number): number[] {
  const low = value & 0x7f;
  return value < 0x80 ? [low] : [low | 0x80, ...unsigned(value >>> 7)];
}

/** Signed LEB128 of a value that is not negative. */
function signed(value: number): number[] {
  const low = value & 0x7f;
  return value < 0x40 ? [low] : [low | 0x80, ...signed(value >>> 7)];
}

function inVectors(byteCount: number): number {
  return Math.ceil(byteCount / VECTOR_BYTES) * VECTOR_BYTES;
}
