/** The package `koffi`, through which Ringload calls the C library. */
import { createRequire } from 'node:module';

export interface CFunction {
  (...args: unknown[]): number;
  async(...argsAndCallback: unknown[]): void;
}

export interface Polling {
  close(): void;
}

export interface Koffi {
  load(path: null): { func(prototype: string): CFunction };
  address(bytes: Buffer): bigint;
  errno(): number;
}

interface PollingKoffi extends Koffi {
  node: { poll(fd: number, options: { readable: true }, callback: () => void): Polling };
}

let loaded: PollingKoffi | undefined;

function load(): PollingKoffi {
  return (loaded ??= createRequire(import.meta.url)('koffi') as PollingKoffi);
}

/** @throws if the package has no build for this host */
export const loadKoffi: () => Koffi = load;

const nothing = (): void => undefined;

/** Calls the listener in each turn of the event loop in which the descriptor can be read. */
export function pollReadable(fd: number, listener: () => void): Polling {
  return load().node.poll(fd, { readable: true }, () => {
    // koffi calls from outside Node's callback scope, whose end runs the reactions of promises. Without
    // an immediate, which ends such a scope in this turn, they would wait for the next timer.
    setImmediate(nothing);
    listener();
  });
}
