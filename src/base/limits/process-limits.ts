/**
 * What batch systems and containers let this process use: memory, address space and CPUs. Whatever is
 * sized by one of them asks here.
 *
 * Address space (`ulimit -v`) counts what is reserved, used or not. A thread reserves its stack, an arena
 * of `malloc` and a range for compiled code, so under that limit a process has fewer threads.
 */
import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { RingloadError } from '../errors.ts';
import { GIB, KIB, MIB } from '../units.ts';

const ADDRESS_SPACE_MIN_BYTES = { 'a peer': 6 * GIB, 'a FUSE mount': 4 * GIB };
/** Node, the libraries and the first threads of a peer reserve so much. */
const RESERVED_BYTES = 4 * GIB;
const ADDRESS_BYTES_PER_CPU = 2 * GIB;
/** V8 would reserve up to 512 MiB for each thread, whose code takes a few. */
export const THREAD_CODE_LIMIT = { codeRangeSizeMb: 64 } as const;

let addressBytes: number | undefined;

/** Infinity: there is none. */
export function addressSpaceLimit(): number {
  addressBytes ??= Number(
    /^Max address space +(\d+)/m.exec(textOf('/proc/self/limits'))?.[1] ?? Infinity,
  );
  return addressBytes;
}

/** @throws config_invalid */
export function checkAddressSpace(who: keyof typeof ADDRESS_SPACE_MIN_BYTES): void {
  const [limit, needed] = [addressSpaceLimit(), ADDRESS_SPACE_MIN_BYTES[who]];
  if (limit >= needed) return;
  throw new RingloadError(
    'config_invalid',
    `the address space is limited to ${Math.floor(limit / MIB)} MiB, but ${who} needs at least ${needed / MIB} MiB: ` +
      `raise the limit (ulimit -v ${needed / KIB}, LimitAS), or ask the batch system for more memory`,
  );
}

/** The CPUs for which this process starts threads. */
export function usableCpuCount(): number {
  const affordable = 1 + Math.floor((addressSpaceLimit() - RESERVED_BYTES) / ADDRESS_BYTES_PER_CPU);
  return Math.max(1, Math.min(availableParallelism(), cgroupCpuLimit(), affordable));
}

/** The CPU quota in whole CPUs, rounded up; Infinity if there is none. Node misses that of cgroups 1. */
export function cgroupCpuLimit(root = '/'): number {
  return cgroupLimit(root, 'cpu', (read) => {
    const [quota, period] = (
      read('max') || `${read('cfs_quota_us')} ${read('cfs_period_us')}`
    ).split(' ');
    return [Math.ceil(Number(quota) / Number(period))];
  });
}

/** The memory that a peer may fill, in bytes. */
export function memoryLimit(): number {
  return Math.min(totalmem(), cgroupMemoryLimit(), (addressSpaceLimit() - RESERVED_BYTES) / 2);
}

/**
 * The least limit of this process's cgroup and of those above it; Infinity if there is none. Slurm and
 * systemd's slices set the limit on a parent, and `process.constrainedMemory` looks at none.
 * @param root where `proc` and `sys` are
 */
export function cgroupMemoryLimit(root = '/'): number {
  const names = ['max', 'high', 'limit_in_bytes', 'soft_limit_in_bytes'];
  return cgroupLimit(root, 'memory', (read) => names.map((name) => Number(read(name))));
}

/** How many processes and threads the user or the cgroup may have. */
export function taskLimit(): number {
  const ofUser = /^Max processes +(\d+)/m.exec(textOf('/proc/self/limits'))?.[1] ?? Infinity;
  return Math.min(
    Number(ofUser),
    cgroupLimit('/', 'pids', (read) => [Number(read('max'))]),
  );
}

/** @param limitsOf those of one cgroup, of either version. Only positive numbers count. */
function cgroupLimit(
  root: string,
  controller: string,
  limitsOf: (read: (name: string) => string) => number[],
): number {
  const groups = textOf(join(root, 'proc/self/cgroup'));
  const line = new RegExp(`^\\d+:(?:[^:\\n]*,)?${controller}(?:,[^:\\n]*)?:(/.*)$`, 'm');
  const ofVersion1 = line.exec(groups)?.[1];
  const mount = join('sys/fs/cgroup', ofVersion1 === undefined ? '' : controller);
  let least = Infinity;
  // A container may see only its own cgroup, at the top.
  for (let path = ofVersion1 ?? /^0::(\/.*)$/m.exec(groups)?.[1] ?? '/'; ; path = dirname(path)) {
    const limits = limitsOf((name) => textOf(join(root, mount, path, `${controller}.${name}`)));
    least = Math.min(least, ...limits.filter((limit) => limit > 0));
    if (path === '/') return least;
  }
}

function textOf(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}
