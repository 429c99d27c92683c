/**
 * The system calls that Node lacks, through the package `koffi`.
 *
 * A thread loads the package when it first needs it, which takes 15 ms and 3 MB. A call returns what the
 * system call returns, and a failure as the negative `errno`: a full socket is a common result, and an
 * exception would cost more than the call.
 */
import { constants, openSync } from 'node:fs';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { errorText, RingloadError } from '../../../base/errors.ts';
import { loadKoffi, type CFunction, type Koffi } from '../../../base/io/koffi.ts';
import { pageCacheCheck } from '../../../base/io/page-cache.ts';

/** The calls with which Linux sends bytes. */
export interface Kernel {
  readonly pageBytes: number;
  /** A new file in memory, which is closed when this thread ends. Undefined: the system refuses it. */
  openMemoryFile(name: string): number | undefined;
  /** As {@link openMemoryFile}, a pipe: one descriptor for both ends, which never waits. */
  openPipe(): number | undefined;
  /** Moves bytes between a pipe and a socket, and never waits. */
  splice(fromFd: number, toFd: number, maxBytes: number): number;
  /** Takes the pages of a range out of a file. */
  punch(fd: number, position: number, length: number): number;
  send(socketFd: number, bytes: Uint8Array): number;
  /** Sends text of one byte per character, which waits in the socket for the bytes that follow. */
  sendMore(socketFd: number, text: string): number;
  sendfile(socketFd: number, fd: number, position: number, length: number): number;
  /** In the thread pool, because it may wait for a disk. @returns the bytes sent; 0 after any failure */
  sendfileLater(toFd: number, fd: number, position: number, length: number): Promise<number>;
  /** Ends a connection, whatever other descriptors it has. */
  shutdown(socketFd: number): void;
  /** For a descriptor that Node has not opened. */
  close(fd: number): void;
  /** Reads as much as the page cache has, and never waits for a disk. */
  readCached(fd: number, target: Buffer, position: number): number;
  /** Whether the page cache is known to lack a part of the range. Ask before {@link readCached}. */
  lacksPages(fd: number, position: number, length: number): boolean;
  /** Starts to read a range into the page cache. That may wait for a disk, so the thread pool does it. */
  readAhead(fd: number, position: number, length: number): Promise<void>;
}

/** The constants below have these values on these processors, and `long` has 64 bits. */
const ARCHITECTURES = ['x64', 'arm64'];
const F_SETPIPE_SZ = 1031;
const O_CLOEXEC = 0x80000;
const SPLICE_F_NONBLOCK = 2;
const MFD_CLOEXEC = 1;
const FALLOC_FL_KEEP_SIZE = 1;
const FALLOC_FL_PUNCH_HOLE = 2;
const MSG_NOSIGNAL = 0x4000;
const MSG_MORE = 0x8000;
const SHUT_RDWR = 2;
const RWF_NOWAIT = 8;
const POSIX_FADV_WILLNEED = 3;

/** Of a longer text, one call sends the begin. */
const TEXT_MAX_BYTES = 16 * 1024;

/** The most that a process without privileges gets by default. */
const PIPE_BYTES = 1024 * 1024;

const F_DUPFD_CLOEXEC: Partial<Record<string, number>> = { linux: 1030, darwin: 67, freebsd: 17 };
/** Node never closes a descriptor of the standard streams. */
const COPY_MIN_FD = 3;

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

/** Why {@link kernel} is undefined. */
export function whyNoKernel(): string | undefined {
  loaded ??= load();
  return typeof loaded === 'string' ? loaded : undefined;
}

let copy: ((fd: number) => number) | undefined;

/**
 * A call that makes another descriptor for the same socket or file, which child processes do not inherit.
 * It returns -1 if it fails, and does not depend on `cache.sendfile`.
 * @throws config_invalid if this system or this installation has no such call
 */
export function descriptorCopier(): (fd: number) => number {
  if (copy) return copy;
  const command = F_DUPFD_CLOEXEC[process.platform];
  if (command === undefined)
    throw new RingloadError('config_invalid', `a peer does not run on ${process.platform}`);
  // Declared as variadic, because macOS on arm64 passes such arguments in another way.
  const fcntl = requireKoffi().load(null).func('int fcntl(int, int, ...)');
  return (copy = (fd) => fcntl(fd, command, 'int', COPY_MIN_FD));
}

function requireKoffi(): Koffi {
  try {
    return loadKoffi();
  } catch (cause) {
    const [reason] = errorText(cause).split('\n');
    const message = `a peer needs the package koffi: install without --omit=optional (${reason})`;
    throw new RingloadError('config_invalid', message, { cause });
  }
}

function load(): Kernel | string {
  if (getEnvironmentData(SWITCHED_OFF) === true) return 'cache.sendfile is off';
  if (process.platform !== 'linux' || !ARCHITECTURES.includes(process.arch)) {
    return `sendfile is not used on ${process.platform} ${process.arch}`;
  }
  return declare(requireKoffi());
}

function declare(koffi: Koffi): Kernel {
  const libc = koffi.load(null);
  const checked = (result: number): number => (result < 0 ? -koffi.errno() : result);
  const fcntl = libc.func('int fcntl(int, int, long)');
  const close = libc.func('int close(int)');
  const memfdCreate = libc.func('int memfd_create(const char *, unsigned int)');
  const fallocate = libc.func('int fallocate(int, int, long, long)');
  const send = libc.func('long send(int, const void *, size_t, int)');
  const sendfile = libc.func('long sendfile(int, int, void *, size_t)');
  const sendfileAt = libc.func('long sendfile(int, int, long *, size_t)');
  const shutdown = libc.func('int shutdown(int, int)');
  const preadv2 = libc.func('long preadv2(int, const void *, int, long, int)');
  const fadvise = libc.func('int posix_fadvise(int, long, long, int)');
  const pipe2 = libc.func('int pipe2(void *, int)');
  const splice = libc.func('long splice(int, void *, int, void *, size_t, unsigned int)');
  /** Node closes the files that it has opened when their thread ends, however it ends. */
  const openByNode = (...fds: number[]): number | undefined => {
    try {
      return openSync(`/proc/self/fd/${fds[0] ?? -1}`, constants.O_RDWR | constants.O_NONBLOCK);
    } catch {
      return undefined;
    } finally {
      for (const fd of fds) close(fd);
    }
  };
  const textBytes = Buffer.allocUnsafeSlow(TEXT_MAX_BYTES);
  /** An `off_t`, or a `struct iovec`. */
  const words = new BigUint64Array(new ArrayBuffer(16));
  return {
    pageBytes: libc.func('int getpagesize()')(),
    openMemoryFile: (name) => openByNode(memfdCreate(name, MFD_CLOEXEC)),
    openPipe: () => {
      const ends = new Int32Array(2);
      if (pipe2(ends, O_CLOEXEC) < 0) return undefined;
      fcntl(ends[0], F_SETPIPE_SZ, PIPE_BYTES);
      return openByNode(...ends);
    },
    splice: (fromFd, toFd, maxBytes) =>
      checked(splice(fromFd, null, toFd, null, maxBytes, SPLICE_F_NONBLOCK)),
    punch: (fd, position, length) =>
      checked(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, position, length)),
    send: (socketFd, bytes) => checked(send(socketFd, bytes, bytes.length, MSG_NOSIGNAL)),
    sendMore: (socketFd, text) =>
      checked(send(socketFd, textBytes, textBytes.write(text, 'latin1'), MSG_MORE | MSG_NOSIGNAL)),
    sendfile: (socketFd, fd, position, length) => {
      words[0] = BigInt(position);
      return checked(sendfile(socketFd, fd, words, length));
    },
    sendfileLater: (toFd, fd, position, length) => later(sendfileAt, toFd, fd, [position], length),
    shutdown: (socketFd) => void shutdown(socketFd, SHUT_RDWR),
    close,
    readCached: (fd, target, position) => {
      words[0] = koffi.address(target);
      words[1] = BigInt(target.length);
      return checked(preadv2(fd, words, 1, position, RWF_NOWAIT));
    },
    lacksPages: pageCacheCheck(),
    readAhead: async (fd, position, length) => {
      await later(fadvise, fd, position, length, POSIX_FADV_WILLNEED);
    },
  };
}

/** Makes a call in the thread pool. 0 stands for a failure, also that `koffi` has too many calls under way. */
function later(call: CFunction, ...args: unknown[]): Promise<number> {
  return new Promise<number>((resolve) => {
    call.async(...args, (error: unknown, result: number) =>
      resolve(error ? 0 : Math.max(0, result)),
    );
  }).catch(() => 0);
}
