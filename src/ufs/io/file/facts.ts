/** Converts file stats to a UfsObject, and file system errors to error codes of Ringload. */
import type { BigIntStats } from 'node:fs';
import { RingloadError, type ErrorCode } from '../../../base/errors.ts';
import type { UfsObject } from '../../under-store.ts';

/**
 * The version has the inode; `versions.ts` decides whether it stays there.
 * @param target the path that symbolic links lead to; the path itself if there are none
 */
export function describe(path: string, stats: BigIntStats, target: string): UfsObject {
  return {
    path,
    sizeBytes: Number(stats.size),
    version: [stats.size, stats.mtimeNs, stats.ino].map((part) => part.toString(16)).join('-'),
    mtimeMs: Number(stats.mtimeMs),
    linkTarget: target === path ? '' : target,
  };
}

const CODES: Readonly<Record<string, ErrorCode>> = {
  ENOENT: 'ufs_not_found',
  ENOTDIR: 'ufs_not_found',
  ENAMETOOLONG: 'ufs_not_found',
  EACCES: 'ufs_forbidden',
  EPERM: 'ufs_forbidden',
  EROFS: 'ufs_forbidden',
  ELOOP: 'ufs_forbidden',
};

export function classed(thrown: unknown, action: string): RingloadError {
  if (thrown instanceof RingloadError) return thrown;
  const code = (thrown as NodeJS.ErrnoException).code ?? 'unknown error';
  return new RingloadError(CODES[code] ?? 'ufs_unavailable', `cannot ${action}: ${code}`, {
    details: { errno: code },
    cause: thrown,
  });
}
