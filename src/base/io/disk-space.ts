/** The sizes of a file system. Nothing else turns the blocks of `statfs` into bytes. */
import { statfs } from 'node:fs/promises';

interface DiskSpace {
  /** The number that Linux has for the kind of file system. */
  readonly type: number;
  /** What an ordinary user may still write. */
  readonly freeBytes: number;
  /** Used and free bytes together. 0: the file system tells no sizes. */
  readonly usableBytes: number;
}

/** Makes one call in the thread pool. @throws Node's errors */
export async function diskSpace(path: string): Promise<DiskSpace> {
  // Blocks count in `frsize`. `bsize` may be the best size of a transfer.
  const { type, blocks, bfree, bavail, frsize } = await statfs(path);
  return { type, freeBytes: bavail * frsize, usableBytes: (blocks - bfree + bavail) * frsize };
}
