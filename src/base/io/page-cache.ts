/**
 * Asks Linux whether the page cache lacks a range of a file. On recent kernels a read with `RWF_NOWAIT` sends
 * missing pages to the disk, and blocks if the disk's queue is full. So an event loop asks here first.
 */
import { cFunction } from './libc.ts';

/** On x64 and arm64, since Linux 6.5. */
const SYS_CACHESTAT = 451;

/** The returned function says false also where the system does not tell. */
export function pageCacheCheck(): (fd: number, position: number, length: number) => boolean {
  const syscall = cFunction('long syscall(long, long, const void *, void *, long)');
  const pageBytes = cFunction('int getpagesize()')?.() ?? 1;
  // Both have 64-bit numbers. The first count is that of the cached pages.
  const range = new Uint32Array(new ArrayBuffer(16));
  const counts = new Uint32Array(new ArrayBuffer(40));
  return (fd, position, length) => {
    range[0] = position;
    range[1] = position / 2 ** 32;
    range[2] = length;
    if (syscall?.(SYS_CACHESTAT, fd, range, counts, 0) !== 0) return false;
    return (counts[0] ?? 0) < Math.ceil(((position % pageBytes) + length) / pageBytes);
  };
}
