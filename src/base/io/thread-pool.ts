/**
 * The size of Node's thread pool in a peer, and its shares. Node fixes the size at the pool's first use, before
 * any setting can be read. So it follows the cores and disks of the host. An idle thread costs only its stack.
 */
import { existsSync, readdirSync, stat } from 'node:fs';
import { availableParallelism } from 'node:os';
import { addressSpaceLimit, taskLimit } from '../limits/process-limits.ts';
import { MIB } from '../units.ts';
import { cFunction } from './libc.ts';

export interface HostSize {
  readonly coreCount: number;
  readonly diskCount: number;
}

/** Threads for all cache directories, and for all `file://` stores. */
interface Shares {
  readonly disks: number;
  readonly stores: number;
}

const SIZE = 'UV_THREADPOOL_SIZE';
const [NODE_DEFAULT_COUNT, NODE_MAX_COUNT] = [4, 1024];
/** In no share: for Raft's log, the catalogue, and the lookup of host names. */
const KEPT_COUNT = 8;
const POOL_MIN_COUNT = 16;
/** A stack has 8 MiB, and the stacks get a sixteenth of the address space. */
const ADDRESS_BYTES_PER_THREAD = 128 * MIB;
/** Otherwise glibc reserves an arena of 64 MiB for each thread. */
const ARENA_MAX_COUNT = 8;
const M_ARENA_MAX = -8;

/** Starts the pool with the size for a peer, unless a module that Node has preloaded has started it. */
export function startThreadPool(): void {
  const given = poolSize();
  const areThreadsCheap = addressSpaceLimit() === Infinity || limitArenas();
  process.env[SIZE] = String(areThreadsCheap ? wantedSize() : Math.max(given, POOL_MIN_COUNT));
  const before = namesIn('/proc/self/task').length;
  stat('/', () => undefined);
  if (before > 0 && namesIn('/proc/self/task').length < before + POOL_MIN_COUNT)
    process.env[SIZE] = String(given);
}

/** The variables for a peer that is started with a preloaded module. */
export function threadPoolVariables(): Record<string, string> {
  return {
    [SIZE]: String(wantedSize()),
    ...(addressSpaceLimit() < Infinity && { MALLOC_ARENA_MAX: String(ARENA_MAX_COUNT) }),
  };
}

/** A pool that is too small to be divided is shared by all, with the depths that the host would get. */
export function poolShares(size = poolSize(), host = thisHost()): Shares {
  const { disks, stores } = wantedShares(host);
  const scale = size < POOL_MIN_COUNT ? 1 : (size - KEPT_COUNT) / (disks + stores);
  return { disks: Math.floor(disks * scale), stores: Math.floor(stores * scale) };
}

/** What to do if the pool cannot give each cache directory a thread of its own. */
export function smallPoolRemedy(directoryCount: number): string | undefined {
  if (poolSize() >= POOL_MIN_COUNT && poolShares().disks >= directoryCount) return undefined;
  return `start the peer with ${SIZE}=${wantedSize() + 4 * directoryCount}`;
}

export function wantedSize(host = thisHost()): number {
  const { disks, stores } = wantedShares(host);
  // Node aborts if it cannot start a thread.
  const affordable = Math.min(addressSpaceLimit() / ADDRESS_BYTES_PER_THREAD, taskLimit() / 4);
  const count = Math.floor(Math.min(KEPT_COUNT + disks + stores, affordable));
  return Math.max(POOL_MIN_COUNT, poolSize(), count);
}

function wantedShares({ coreCount, diskCount }: HostSize): Shares {
  return {
    disks: Math.min(8 * coreCount, 32 * Math.max(2, diskCount), 512),
    stores: Math.min(Math.max(24, 4 * coreCount), 128),
  };
}

/** @returns whether they are few. The variable takes effect before any call can. */
function limitArenas(): boolean {
  const given = Number(process.env['MALLOC_ARENA_MAX']);
  if (given > 0) return given <= ARENA_MAX_COUNT;
  return cFunction('int mallopt(int, int)')?.(M_ARENA_MAX, ARENA_MAX_COUNT) === 1;
}

function poolSize(): number {
  return Math.min(Number(process.env[SIZE]) || NODE_DEFAULT_COUNT, NODE_MAX_COUNT);
}

function thisHost(): HostSize {
  const disks = namesIn('/sys/block').filter((name) => existsSync(`/sys/block/${name}/device`));
  return { coreCount: availableParallelism(), diskCount: disks.length };
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}
