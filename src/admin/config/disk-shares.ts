/**
 * Cache directories whose size is a percentage of their disk, and the room that the cache leaves there.
 *
 * A disk is smaller than its volume: ext4 takes 2 % for its tables and keeps 5 % for root. So the
 * percentage is of what the file system gives to an ordinary user. Whatever the percentage, room remains for
 * the index logs of the cache, and on the disk of the data directory for Raft log and catalogue.
 *
 * Percentages become bytes when the configuration is loaded, so no other part knows of them.
 */
import { stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { GIB, MIB } from '../../base/units.ts';
import { diskSpace } from '../../base/io/disk-space.ts';
import { configInvalid, type Layer, printable } from './sources/layer.ts';
import { HUNG } from '../../base/errors.ts';
import { diskQueueOf } from '../../base/io/disk-queues.ts';

const KEY = 'cache.directories';
/** Passes the schema until the size is known. */
const PLACEHOLDER_BYTES = GIB;
/** Index logs and catalogue grow with the number of files: this is enough for files of 32 KiB. */
const INDEX_SHARE = 0.01;
const CATALOGUE_SHARE = 0.01;
/** For the Raft log and its snapshots; a quarter of a smaller disk. */
const LOG_BYTES = GIB;
/** What regions leave to the data directory when other files fill a disk of 1 GiB or more. */
const KEPT_FREE_BYTES = 128 * MIB;

interface Directory {
  readonly path: string;
  readonly capacityBytes: number;
  readonly maxBytes?: number;
}

export interface Disk {
  readonly device: number;
  /** Used and available bytes together. */
  readonly usableBytes: number;
}

/** The disk that has the path, or will have it when it is created. */
export async function diskOf(path: string): Promise<Disk & { readonly freeBytes: number }> {
  const queue = diskQueueOf(resolve(path));
  for (let known = resolve(path); ; known = dirname(known)) {
    try {
      const { dev } = await queue.run('read', () => stat(known));
      const { usableBytes, freeBytes } = await queue.run('read', () => diskSpace(known));
      return { device: dev, usableBytes, freeBytes };
    } catch (cause) {
      if (known !== dirname(known) && (cause as NodeJS.ErrnoException).code !== HUNG) continue;
      throw configInvalid(
        `${KEY}: the size of the disk of ${printable(path)} is unknown: ${String(cause)}`,
        { key: KEY },
      );
    }
  }
}

/**
 * Takes the percentages out of the directories, by their positions.
 * @throws config_invalid
 */
export function takePercentages(layer: Layer): {
  readonly layer: Layer;
  readonly percentages: readonly (number | undefined)[];
} {
  const sourced = layer.get(KEY);
  if (!sourced || !Array.isArray(sourced.value)) return { layer, percentages: [] };
  const items = sourced.value as readonly ({ readonly capacityBytes?: unknown } | null)[];
  const percentages = items.map((item) => {
    const size = item?.capacityBytes;
    if (typeof size !== 'string' || !size.endsWith('%')) return undefined;
    const percentage = /^\d+(?:\.\d+)? ?%$/.test(size) ? parseFloat(size) : 0;
    if (percentage > 0 && percentage <= 100) return percentage;
    const message = `${KEY}: '${printable(size)}' has to be a percentage above 0 and up to 100 (${sourced.origin})`;
    throw configInvalid(message, { key: KEY });
  });
  const value = items.map((item, at) =>
    percentages[at] === undefined ? item : { ...item, capacityBytes: PLACEHOLDER_BYTES },
  );
  return { layer: new Map(layer).set(KEY, { ...sourced, value }), percentages };
}

/** The directories with their sizes in bytes. Those on one disk share the room that it has for the cache. */
export async function sizedDirectories(
  {
    directories,
    dataDir,
  }: { readonly directories: readonly Directory[]; readonly dataDir: string },
  percentages: readonly (number | undefined)[],
  findDisk: (path: string) => Promise<Disk> = diskOf,
): Promise<Directory[]> {
  const found = await Promise.all(
    directories.map(async (directory, at) => ({
      ...directory,
      percentage: percentages[at],
      disk: percentages.some(Boolean) ? await findDisk(directory.path) : undefined,
    })),
  );
  return Promise.all(
    found.map(async ({ percentage, disk, ...directory }) => {
      let bytes = directory.capacityBytes;
      if (percentage !== undefined && disk) {
        const together = found.filter((other) => other.disk?.device === disk.device);
        const fixedBytes = sum(
          together.map((other) => (other.percentage ? 0 : other.capacityBytes)),
        );
        const hasData = (await findDisk(dataDir)).device === disk.device;
        const roomBytes = Math.max(0, disk.usableBytes - reserveOf(disk, hasData) - fixedBytes);
        const share = percentage / sum(together.map((other) => other.percentage ?? 0));
        bytes = Math.min((disk.usableBytes * percentage) / 100, roomBytes * share);
        bytes = Math.floor(bytes / MIB) * MIB;
      }
      return { ...directory, capacityBytes: Math.min(bytes, directory.maxBytes ?? Infinity) };
    }),
  );
}

/** Bytes that the regions of a cache directory leave free, so that the peer can go on writing its log. */
export async function keptFreeBytes(path: string, dataDir: string): Promise<number> {
  const [disk, data] = await Promise.all([diskOf(path), diskOf(dataDir)]);
  return disk.device === data.device && disk.usableBytes >= GIB ? KEPT_FREE_BYTES : 0;
}

function reserveOf({ usableBytes }: Disk, hasData: boolean): number {
  const fixedBytes = Math.min(hasData ? LOG_BYTES : KEPT_FREE_BYTES, usableBytes / 4);
  return fixedBytes + usableBytes * (INDEX_SHARE + (hasData ? CATALOGUE_SHARE : 0));
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
