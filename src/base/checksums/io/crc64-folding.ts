/**
 * Shortens a message to about 1 KiB that has the same CRC-64/NVME.
 *
 * The method uses a multiple of the polynomial with ten terms that lie whole bytes apart. With it, a
 * byte of a message can be XORed into nine later bytes and then be dropped, without changing the
 * checksum. Vector instructions of WebAssembly do that for 16 bytes at a time.
 *
 * Each thread has one memory for this. Where the address space is limited, or WebAssembly is missing,
 * nothing is folded.
 */
import { copyInto } from '../../collections/copy-into.ts';
import { addressSpaceLimit } from '../../limits/process-limits.ts';
import {
  ADD,
  compile,
  constant,
  instantiate,
  loadVector,
  local,
  loopUntil,
  storeVector,
  SUBTRACT,
  VECTOR_BYTES,
  WASM_PAGE_BYTES,
  XOR_VECTORS,
} from '../wasm-code.ts';

/**
 * x^(8·1237) plus x^(8·(1237 − d)) for each of these distances d is a multiple of the polynomial.
 * No distance is short, because a load that overlaps a recent store makes the processor wait.
 */
const DISTANCES_BYTES = [269, 402, 467, 501, 675, 801, 1082, 1189, 1237] as const;
/** The farthest distance, in whole vectors. */
const REACH_BYTES = Math.ceil(Math.max(...DISTANCES_BYTES) / VECTOR_BYTES) * VECTOR_BYTES;

/** Of a shorter message too little is folded to be worth it. */
export const FOLD_MIN_BYTES = 2048;
export const FOLD_MAX_BYTES = 64 * 1024;

/** The memory has zeros as far as a byte reaches, the message, and the rest that remains of it. */
const MESSAGE_AT = REACH_BYTES;
const REST_AT = MESSAGE_AT + FOLD_MAX_BYTES;
const PAGE_COUNT = Math.ceil((REST_AT + REACH_BYTES + VECTOR_BYTES) / WASM_PAGE_BYTES);

/**
 * @param low with `high`: the register of the checksum before the message
 * @returns bytes that take a register of zero to where the message takes that one. They are valid until
 *   the next call.
 */
type Fold = (message: Uint8Array, low: number, high: number) => Uint8Array;

let ofThread: Fold | false | undefined;

/** Undefined if this thread cannot fold. */
export function crc64Folding(): Fold | undefined {
  try {
    ofThread ??= addressSpaceLimit() === Infinity && newFold();
  } catch {
    ofThread = false;
  }
  return ofThread || undefined;
}

function newFold(): Fold {
  const { buffer, run } = instantiate(compile(foldCode()), PAGE_COUNT);
  const memory = Buffer.from(buffer);
  const view = new DataView(buffer);
  return (message, low, high) => {
    const restBytes = REACH_BYTES + (message.length % VECTOR_BYTES);
    const foldedBytes = message.length - restBytes;
    copyInto(memory, MESSAGE_AT, message);
    view.setInt32(MESSAGE_AT, view.getInt32(MESSAGE_AT, true) ^ low, true);
    view.setInt32(MESSAGE_AT + 4, view.getInt32(MESSAGE_AT + 4, true) ^ high, true);
    const restFrom = MESSAGE_AT + foldedBytes;
    memory.copyWithin(REST_AT, restFrom, restFrom + restBytes);
    // The bytes of the rest stay, so they must not be XORed into each other.
    memory.fill(0, restFrom, restFrom + REACH_BYTES);
    run(foldedBytes, 0);
    return memory.subarray(REST_AT, REST_AT + restBytes);
  };
}

/** `run(foldedBytes, 0)`: folds so many bytes of the message into each other, and then into the rest. */
function foldCode(): number[] {
  const [foldedBytes, done] = [local(0), local(1)];
  /** XORs the bytes of the message that lie the distances before `done` into the vector at `target`. */
  const gather = (target: readonly number[], offset: number): number[] => [
    ...[...target, ...target, ...loadVector(offset)],
    ...DISTANCES_BYTES.flatMap((distance) => [
      ...[...done, ...loadVector(MESSAGE_AT - distance)],
      ...XOR_VECTORS,
    ]),
    ...storeVector(offset),
  ];
  const restEnd = [...foldedBytes, ...constant(REACH_BYTES), ADD];
  return [
    ...loopUntil(foldedBytes, VECTOR_BYTES, gather(done, MESSAGE_AT)),
    ...loopUntil(restEnd, VECTOR_BYTES, gather([...done, ...foldedBytes, SUBTRACT], REST_AT)),
  ];
}
