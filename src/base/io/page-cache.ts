/**
 * Asks Linux what the page cache lacks of a file. On recent kernels a read with `RWF_NOWAIT` sends missing pages
 * to the disk, and blocks if the disk's queue is full. So an event loop asks here first.
 */
import { cFunction } from './libc.ts';

/** On x64 and arm64, since Linux 6.5. */
const SYS_CACHESTAT = 451;
const [PROT_NONE, MAP_SHARED] = [0, 1];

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

/**
 * Finds the longest part of a range of which the page cache has no page, as offsets from `position`. It is empty
 * also where the system does not tell: to anybody but root, the file's owner and those who may write it.
 */
export function pageCacheGaps(): (
  fd: number,
  position: number,
  length: number,
) => readonly [from: number, to: number] {
  const map = cFunction('intptr_t mmap(uintptr_t, size_t, int, int, int, long)');
  const unmap = cFunction('int munmap(uintptr_t, size_t)');
  const mincore = cFunction('int mincore(uintptr_t, size_t, void *)');
  const pageBytes = cFunction('int getpagesize()')?.() ?? 1;
  let states = new Uint8Array();
  return (fd, position, length) => {
    const skipBytes = position % pageBytes;
    const count = Math.ceil((skipBytes + length) / pageBytes);
    // Nothing can touch such a mapping, so a disk error is no signal.
    const address = map?.(0, count * pageBytes, PROT_NONE, MAP_SHARED, fd, position - skipBytes);
    if (address === undefined || address < 0) return [0, 0];
    if (states.length < count) states = new Uint8Array(new ArrayBuffer(count));
    const isKnown = mincore?.(address, count * pageBytes, states) === 0;
    unmap?.(address, count * pageBytes);
    let [from, to] = [0, 0];
    for (let page = 0, first = 0; isKnown && page < count; page++) {
      if ((states[page] ?? 1) & 1) first = page + 1;
      else if (page - first >= to - from) [from, to] = [first, page + 1];
    }
    const offsetOf = (page: number): number =>
      Math.max(0, Math.min(length, page * pageBytes - skipBytes));
    return [offsetOf(from), offsetOf(to)];
  };
}
