/** Which directories of this peer fail or have no room: those of the cache, and the data directory. */
import { statfs } from 'node:fs/promises';
import { MIB } from '../base/units.ts';
import type { CacheUsage } from '../cache/segment-store.ts';

/** The Raft log needs some room for its next files; a peer whose data directory is full ends. */
const DATA_DIR_MIN_BYTES = 64 * MIB;

export interface DirectoryHealth {
  readonly path: string;
  readonly isFailed: boolean;
  readonly isFull: boolean;
}

export async function directoryHealth(
  dataDir: string,
  usage: () => Pick<CacheUsage, 'directories'>,
): Promise<readonly DirectoryHealth[]> {
  const own = await dataDirHealth(dataDir);
  const ofCache = usage().directories.map(({ path, state, shortage }) => ({
    path,
    isFailed: state === 'failed',
    isFull: shortage !== undefined,
  }));
  return [own, ...ofCache.filter(({ path }) => path !== dataDir)];
}

async function dataDirHealth(path: string): Promise<DirectoryHealth> {
  try {
    const { bavail, bsize } = await statfs(path);
    return { path, isFailed: false, isFull: bavail * bsize < DATA_DIR_MIN_BYTES };
  } catch {
    return { path, isFailed: true, isFull: false };
  }
}

/** A phrase for people; undefined if the directory is in order. */
export function directoryTrouble({ path, isFailed, isFull }: DirectoryHealth): string | undefined {
  if (isFailed) return `the directory ${path} has failed`;
  return isFull ? `the disk of ${path} is almost full` : undefined;
}
