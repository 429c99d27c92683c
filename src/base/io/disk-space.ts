/** The sizes of a file system. Nothing else turns the blocks of `statfs` into bytes. */
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { pooledCall } from './libc.ts';

/** Also the type of virtiofs. */
const FUSE = 0x65735546;

interface DiskSpace {
  /** The number that Linux has for the kind of file system. */
  readonly type: number;
  /** What an ordinary user may still write. */
  readonly freeBytes: number;
  /** Used and free bytes together. 0: the file system tells no sizes. */
  readonly usableBytes: number;
}

/** Makes one call in the thread pool at a time. @throws Node's errors */
export async function diskSpace(path: string): Promise<DiskSpace> {
  const found: StatsFs & { frsize?: number } = await statfs(path);
  const { type, blocks, bfree, bavail, bsize } = found;
  // Blocks count in `frsize`, which an older Node lacks. `bsize` may be the best size of a transfer.
  const mayDiffer = type === FUSE || bsize > 4096;
  const unit = (found.frsize ?? (mayDiffer ? await fragmentSize(path) : 0)) || bsize;
  return { type, freeBytes: bavail * unit, usableBytes: (blocks - bfree + bavail) * unit };
}

/** 0 where the system does not tell. */
async function fragmentSize(path: string): Promise<number> {
  const fields = new BigUint64Array(32);
  await pooledCall('int statvfs(const char *, void *)', path, fields);
  return Number(fields[1]);
}
