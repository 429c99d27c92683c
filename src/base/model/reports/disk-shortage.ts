/** A cache directory whose disk has too little room for its configured size, in numbers and words. */
import type { WireError } from '../../errors.ts';
import { formatSize } from '../../units.ts';

export interface DiskShortage {
  readonly freeBytes: number;
  /** Bytes that have to be free for the configured size. */
  readonly neededBytes: number;
}

/** A lower-case phrase that names the directory, the cause and both numbers. */
export function shortageText(path: string, { freeBytes, neededBytes }: DiskShortage): string {
  const free = formatSize(freeBytes);
  return freeBytes < neededBytes
    ? `the disk of ${path} is too full: ${free} free, ${formatSize(neededBytes)} needed for the configured size of the cache`
    : `the disk of ${path} takes no more data although it has ${free} free: check its inodes and quotas`;
}

/** Whether a cache has refused a segment because its disk has too little room, or does not work. */
export function isDiskFull({ code, details }: WireError): boolean {
  return code === 'cache_full' && details?.['neededBytes'] !== undefined;
}
