/**
 * The system calls of Linux that Node lacks, through the optional package `koffi`.
 *
 * A thread loads the package at its first call of {@link kernel}. That takes 15 ms and 3 MB, so an idle
 * peer does not do it. A call returns what the system call returns, and a failure as the negative
 * `errno`: a full socket is a common result, and an exception would cost more than the call.
 */
import { createRequire } from 'node:module';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

export interface Kernel {
  /** Another descriptor for the same socket or file. Child processes do not inherit it. */
  dup(fd: number): number;
  close(fd: number): number;
}

/** The part of `koffi` that is used here. The package may be missing, and its types with it. */
interface Koffi {
  load(path: null): { func(prototype: string): (...args: unknown[]) => number };
  errno(): number;
}

/** The constants below have these values on these processors, and `long` has 64 bits. */
const ARCHITECTURES = ['x64', 'arm64'];
const F_DUPFD_CLOEXEC = 1030;

const SWITCHED_OFF = 'ringload: kernel calls are off';

/** The calls, or the reason why there are none. */
let loaded: Kernel | string | undefined;

/** Applies `cache.sendfile` to this thread and to all threads that it starts afterwards. */
export function allowKernel(isAllowed: boolean): void {
  setEnvironmentData(SWITCHED_OFF, !isAllowed);
  loaded = undefined;
}

/** Undefined: the calls are not available, or are switched off. */
export function kernel(): Kernel | undefined {
  loaded ??= load();
  return typeof loaded === 'string' ? undefined : loaded;
}

function load(): Kernel | string {
  if (getEnvironmentData(SWITCHED_OFF) === true) return 'cache.sendfile is off';
  if (process.platform !== 'linux' || !ARCHITECTURES.includes(process.arch)) {
    return `sendfile is not used on ${process.platform} ${process.arch}`;
  }
  try {
    return declare(createRequire(import.meta.url)('koffi') as Koffi);
  } catch (thrown) {
    return `the package koffi does not load: ${(thrown as Error).message.split('\n')[0] ?? ''}`;
  }
}

function declare(koffi: Koffi): Kernel {
  const libc = koffi.load(null);
  const checked = (result: number): number => (result < 0 ? -koffi.errno() : result);
  const fcntl = libc.func('int fcntl(int, int, long)');
  const close = libc.func('int close(int)');
  return {
    dup: (fd) => checked(fcntl(fd, F_DUPFD_CLOEXEC, 0)),
    close: (fd) => checked(close(fd)),
  };
}
