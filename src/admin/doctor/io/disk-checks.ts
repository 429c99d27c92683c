/** Checks the directories of this peer: room, file system, speed. */
import { resolve } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { diskSpace } from '../../../base/io/disk-space.ts';
import { isOutOfUse, type Ailment } from '../../../base/ailments.ts';
import { formatSize, MIB } from '../../../base/units.ts';
import type { CacheUsage } from '../../../cache/segment-cache.ts';
import { errorText } from '../../../base/errors.ts';
import type { CheckResult } from '../../../contract/values.ts';
import { note, ok, timed, wrong } from '../../../findings/check.ts';
import { byDevice, measureDisk, type DiskSpeed } from './disk-speed.ts';
import { diskQueueOf } from '../../../base/io/disk-queues.ts';

export interface DiskOptions {
  /** No speed is measured. */
  readonly isLight?: boolean;
  readonly dataDir: string;
  readonly usage: () => Pick<CacheUsage, 'directories'>;
  readonly ailments: readonly Ailment[];
  readonly clock: Clock;
}

const DISK = 'disk';
const SLOW_BYTES_PER_SECOND = 50 * MIB;
/** Every commit of the cluster waits for a sync of a majority. */
const SLOW_SYNC_MS = 50;
/** Written and read at most. A slow disk gets less. */
const PROBE = { fileBytes: 16 * MIB, maxBytes: 16 * MIB, maxMs: 700 };
/** With less room nothing is written to measure. */
const SPARE_BYTES = 8 * PROBE.fileBytes;

/** By the number that the system has for each. */
const FILE_SYSTEMS: Readonly<Record<number, string>> = {
  0xef53: 'ext4',
  0x58465342: 'xfs',
  0x9123683e: 'btrfs',
  0x2fc12fc1: 'zfs',
  0x01021994: 'tmpfs',
  0x794c7630: 'overlay',
  0x6969: 'nfs',
  0xfe534d42: 'smb',
  0xff534d42: 'smb',
  0x65735546: 'fuse',
  0x00c36400: 'ceph',
  0x0bd00bd0: 'lustre',
};
const UNFIT: Readonly<Record<string, string>> = {
  tmpfs: 'is memory, and empty after a restart of the machine',
  overlay: 'belongs to the image of a container, and is lost with it',
  nfs: 'is reached over the network',
  smb: 'is reached over the network',
  ceph: 'is reached over the network',
  lustre: 'is reached over the network',
};

export function checkDisks(options: DiskOptions): Promise<readonly CheckResult[]> {
  const { dataDir, usage, ailments } = options;
  const paths = new Set([dataDir, ...usage().directories.map(({ path }) => path)]);
  return checkDevices(
    [...paths].filter((path) => !isOutOfUse(ailments, resolve(path))),
    options,
  );
}

/** Disks are measured side by side, each once. */
async function checkDevices(
  paths: readonly string[],
  options: DiskOptions,
): Promise<readonly CheckResult[]> {
  const failed: CheckResult[] = [];
  const devices = await byDevice(paths, (path, thrown) =>
    failed.push(wrong(DISK, `${path}: ${errorText(thrown)}`, 'see the log of the peer')),
  );
  const checked = devices.map((together) => checkDevice(together, options));
  return [...failed, ...(await Promise.all(checked)).flat()];
}

async function checkDevice(
  paths: readonly string[],
  { dataDir, clock, usage, isLight }: DiskOptions,
): Promise<readonly CheckResult[]> {
  const [path = ''] = paths;
  const names = paths.join(', ');
  const { type, freeBytes } = await diskQueueOf(resolve(path)).run('read', () => diskSpace(path));
  const system = FILE_SYSTEMS[type >>> 0] ?? 'another file system';
  const reason = UNFIT[system];
  const results =
    reason === undefined
      ? []
      : [note(DISK, `${names}: ${system} ${reason}`, 'use a local disk or a volume')];
  const facts = `${names}: ${system}, ${formatSize(freeBytes)} free`;
  if (isLight === true || freeBytes < SPARE_BYTES) return [...results, ok(DISK, facts)];
  const speed = await measureDisk(path, { clock, ...PROBE });
  const hasCache = usage().directories.some((directory) => paths.includes(directory.path));
  return [
    ...results,
    ...slowness(names, speed, { hasLog: paths.includes(dataDir), hasCache }).map(timed),
    ok(DISK, `${facts}, ${speedText(speed)}`),
  ];
}

function slowness(
  names: string,
  speed: DiskSpeed,
  { hasLog, hasCache }: { readonly hasLog: boolean; readonly hasCache: boolean },
): CheckResult[] {
  const { writeBytesPerSecond, syncMs } = speed;
  const results: CheckResult[] = [];
  if (hasCache && writeBytesPerSecond < SLOW_BYTES_PER_SECOND) {
    const text = `${names}: the disk writes only ${formatSize(writeBytesPerSecond)}/s`;
    results.push(note(DISK, text, 'use a faster disk for cache.directories'));
  }
  if (hasLog && syncMs > SLOW_SYNC_MS) {
    const text = `${names}: a sync takes ${syncMs.toFixed()} ms, and every change of the cluster waits for it`;
    results.push(note(DISK, text, 'put peer.dataDir on a disk of its own, best an SSD'));
  }
  return results;
}

function speedText({
  writeBytesPerSecond,
  readBytesPerSecond,
  isDirect,
  syncMs,
}: DiskSpeed): string {
  const read = isDirect ? `reads ${formatSize(readBytesPerSecond)}/s, direct I/O` : 'no direct I/O';
  return `writes ${formatSize(writeBytesPerSecond)}/s, ${read}, sync ${syncMs.toFixed(1)} ms`;
}
