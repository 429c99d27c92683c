/** Assembles WebAssembly modules of one function, which works on a memory that it is given. */

type Code = readonly number[];
/** It takes two integers of 32 bits, which are its locals 0 and 1. */
type WasmFunction = (first: number, second: number) => void;

/** The part of WebAssembly that is used here. Node's type definitions lack it. */
declare const WebAssembly: {
  Memory: new (descriptor: Record<string, number | boolean>) => { readonly buffer: ArrayBuffer };
  Module: new (bytes: Uint8Array) => object;
  Instance: new (
    module: object,
    imports: Readonly<Record<string, Readonly<Record<string, object>>>>,
  ) => { readonly exports: { readonly run: WasmFunction } };
};

export const WASM_PAGE_BYTES = 64 * 1024;
export const VECTOR_BYTES = 16;
const WASM_MAX_PAGES = 65_536;

const I32 = 0x7f;
const END = 0x0b;
export const ADD = 0x6a;
export const SUBTRACT = 0x6b;
export const XOR_VECTORS = [0xfd, 0x51];

export function local(index: 0 | 1): Code {
  return [0x20, index];
}

export function constant(value: number): Code {
  return [0x41, ...signed(value)];
}

export function setLocal(index: 0 | 1): Code {
  return [0x21, index];
}

/** Takes an address from the stack. */
export function loadVector(offset: number): Code {
  return [0xfd, 0x00, 0, ...unsigned(offset)];
}

/** Takes an address and a vector from the stack. */
export function storeVector(offset: number): Code {
  return [0xfd, 0x0b, 0, ...unsigned(offset)];
}

/** Runs `body` and adds `step` to local 1, until that has reached `end`. It runs at least once. */
export function loopUntil(end: Code, step: number, body: Code): Code {
  const [loop, isLess, repeatIf] = [[0x03, 0x40], 0x49, [0x0d, 0]];
  const advance = [...local(1), ...constant(step), ADD, ...setLocal(1)];
  return [...loop, ...body, ...advance, ...local(1), ...end, isLess, ...repeatIf, END];
}

/** @param isShared whether its memory will be */
export function compile(code: Code, isShared = false): object {
  const body = [0, ...code, END];
  const limits = isShared ? [3, 1, ...unsigned(WASM_MAX_PAGES)] : [0, 1];
  const bytes = Uint8Array.from([
    ...[0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    // Type: (i32, i32) -> (). Import: memory.memory. One function, exported as `run`.
    ...section(1, [1, 0x60, 2, I32, I32, 0]),
    ...section(2, [1, ...name('memory'), ...name('memory'), 2, ...limits]),
    ...section(3, [1, 0]),
    ...section(7, [1, ...name('run'), 0, 0]),
    ...section(10, [1, ...unsigned(body.length), ...body]),
  ]);
  return new WebAssembly.Module(bytes);
}

/**
 * The function of a module with a new memory, for which WebAssembly reserves 10 GiB of addresses.
 * @throws RangeError if it does not get them
 */
export function instantiate(
  module: object,
  pageCount: number,
  isShared = false,
): { readonly buffer: ArrayBuffer; readonly run: WasmFunction } {
  const memory = new WebAssembly.Memory({
    initial: pageCount,
    ...(isShared && { maximum: pageCount, shared: true }),
  });
  const { run } = new WebAssembly.Instance(module, { memory: { memory } }).exports;
  return { buffer: memory.buffer, run };
}

function section(id: number, content: Code): Code {
  return [id, ...unsigned(content.length), ...content];
}

function name(text: string): Code {
  return [text.length, ...Buffer.from(text, 'latin1')];
}

/** LEB128. */
function unsigned(value: number): Code {
  const low = value & 0x7f;
  return value < 0x80 ? [low] : [low | 0x80, ...unsigned(value >>> 7)];
}

/** Signed LEB128 of a value that is not negative. */
function signed(value: number): Code {
  const low = value & 0x7f;
  return value < 0x40 ? [low] : [low | 0x80, ...signed(value >>> 7)];
}
