import { loadKoffi, type CFunction } from './koffi.ts';

/** A function of the C library. Undefined if the library lacks it, or `koffi` has no build for this system. */
export function cFunction(prototype: string): CFunction | undefined {
  try {
    return loadKoffi().load(null).func(prototype);
  } catch {
    return undefined;
  }
}

const declared = new Map<string, CFunction | undefined>();

/** A call of Linux on x64 or arm64 that may wait for a disk, in the thread pool. -1: it fails, or is missing. */
export function pooledCall(prototype: string, ...args: unknown[]): Promise<number> {
  const isKnown = process.platform === 'linux' && ['x64', 'arm64'].includes(process.arch);
  if (isKnown && !declared.has(prototype)) declared.set(prototype, cFunction(prototype));
  const call = declared.get(prototype);
  return new Promise<number>((resolve) => {
    if (call) call.async(...args, (error: unknown, result: number) => resolve(error ? -1 : result));
    else resolve(-1);
  }).catch(() => -1);
}
