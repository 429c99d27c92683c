import { createRequire } from 'node:module';

type CFunction = (...args: unknown[]) => number;

interface Koffi {
  load(path: null): { func(prototype: string): CFunction };
}

/** A function of the C library. Undefined if the library lacks it, or the optional package `koffi` is missing. */
export function cFunction(prototype: string): CFunction | undefined {
  try {
    return (createRequire(import.meta.url)('koffi') as Koffi).load(null).func(prototype);
  } catch {
    return undefined;
  }
}
