/**
 * Btrfs writes only once into reserved blocks. Later writes take new ones, and an old extent stays while any
 * part of it is in use, so a file that is overwritten takes a multiple of its size. The attribute `C` of
 * chattr(1) ends that, but only an empty file accepts it. An overlay passes it on to the file system below.
 *
 * Each function makes one call in the thread pool at a time, and does nothing on other file systems.
 */
import { open, statfs } from 'node:fs/promises';
import { pooledCall } from '../../../base/io/libc.ts';

const [BTRFS, OVERLAY] = [0x9123683e, 0x794c7630];
const [GET_FLAGS, SET_FLAGS, NO_COPY] = [0x80086601, 0x40086602, 0x800000];
const [START_SYNC, WAIT_SYNC] = [0x80089418, 0x40089416];

/** Asks that the file be overwritten in place. @returns whether it is copied on write all the same */
export async function keepsCopying(path: string): Promise<boolean> {
  const isCopied = await withFile(path, async (fd, type) => {
    const flags = await flagsOf(fd);
    if (flags & NO_COPY) return false;
    const isAccepted = await ioctl(fd, SET_FLAGS, wordsOf(flags | NO_COPY));
    return isAccepted ? !((await flagsOf(fd)) & NO_COPY) : type === BTRFS;
  });
  return isCopied ?? false;
}

/** Freed blocks count as used until the next commit, which may be 30 s away. */
export async function countFreedBlocks(path: string): Promise<void> {
  await withFile(path, async (fd) => {
    const transaction = wordsOf(0);
    if (await ioctl(fd, START_SYNC, transaction)) await ioctl(fd, WAIT_SYNC, transaction);
    // An overlay passes on only this kind of commit, which also flushes the files of others.
    else if ((await flagsOf(fd)) & NO_COPY) await pooledCall('int syncfs(int)', fd);
  });
}

async function withFile<T>(
  path: string,
  work: (fd: number, type: number) => Promise<T>,
): Promise<T | undefined> {
  const type = (await statfs(path)).type >>> 0;
  if (type !== BTRFS && type !== OVERLAY) return undefined;
  const file = await open(path);
  return work(file.fd, type).finally(() => file.close());
}

async function flagsOf(fd: number): Promise<number> {
  const flags = wordsOf(0);
  await ioctl(fd, GET_FLAGS, flags);
  return flags[0] ?? 0;
}

/** With a buffer of its own, which the garbage collector does not move. */
function wordsOf(first: number): Int32Array {
  return new Int32Array(new ArrayBuffer(8)).fill(first, 0, 1);
}

async function ioctl(fd: number, request: number, value: Int32Array): Promise<boolean> {
  return (await pooledCall('int ioctl(int, unsigned long, void *)', fd, request, value)) === 0;
}
