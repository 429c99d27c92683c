/**
 * Measures a disk with a file that has no name, so a peer that is killed leaves nothing behind.
 *
 * It begins with one call of 1 MiB. Calls get more and larger only while they end quickly, so a slow disk
 * never has so much to do that it seems to hang. The kernel moves the bytes, in the disk's queue.
 */
import { randomFillSync, randomUUID } from 'node:crypto';
import { constants } from 'node:fs';
import { open, rm, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { diskQueueOf } from '../../../base/io/disk-queues.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import { LARGE_BUFFER_BYTES, PageBuffers } from '../../../transfer/io/lanes/page-buffers.ts';
import { isRefusal } from '../../../transfer/io/lanes/target-files.ts';

export interface DiskProbe {
  readonly clock: Clock;
  /** The largest size of the file, at least 4 MiB. */
  readonly fileBytes: number;
  /** The limits of writing, and again of reading. */
  readonly maxBytes: number;
  readonly maxMs: number;
  readonly signal?: StopSignal;
}

export interface DiskSpeed {
  readonly writeBytesPerSecond: number;
  readonly readBytesPerSecond: number;
  /** False: the reads came from the page cache. */
  readonly isDirect: boolean;
  /** Duration of a write of 4 KiB that is synced: the median of some. */
  readonly syncMs: number;
}

const SYNC = { count: 5, bytes: 4096, maxMs: 700 };
const CALLS = { maxCount: 8, bufferMaxCount: 4, quickMs: 25 };

/** The directories, in groups that share a disk. @param onFailed takes a directory that is left out */
export async function byDevice(
  paths: readonly string[],
  onFailed: (path: string, thrown: unknown) => void,
): Promise<string[][]> {
  const devices = new Map<number, string[]>();
  for (const path of paths) {
    try {
      const { dev } = await diskQueueOf(resolve(path)).run('read', () => stat(path));
      devices.set(dev, [...(devices.get(dev) ?? []), path]);
    } catch (thrown) {
      onFailed(path, thrown);
    }
  }
  return [...devices.values()];
}

/** @throws Node's errors */
export async function measureDisk(directory: string, probe: DiskProbe): Promise<DiskSpeed> {
  const { clock } = probe;
  const queue = diskQueueOf(resolve(directory));
  const { file, isDirect } = await queue.run('write', () => openNameless(directory), {
    discard: (late) => late.file.close(),
  });
  // Some disks compress.
  const memory = new PageBuffers();
  const noise = randomFillSync(memory.take(LARGE_BUFFER_BYTES));
  const take = (): Buffer => memory.take(LARGE_BUFFER_BYTES).fill(noise);
  const sync = () => queue.run('sync', () => file.datasync());
  try {
    // Writes that make a file longer wait for each other.
    await queue.run('write', () => file.truncate(probe.fileBytes));
    const durations: number[] = [];
    for (const endMs = clock.nowMs() + SYNC.maxMs; durations.length < SYNC.count;) {
      const beganMs = clock.nowMs();
      await queue.run('write', () => file.write(noise, 0, SYNC.bytes, 0));
      await sync();
      durations.push(clock.nowMs() - beganMs);
      if (clock.nowMs() > endMs) break;
    }
    const startedMs = clock.nowMs();
    const written = await transfer(probe, take, async (buffers, at) => {
      await queue.run('write', () => file.writev(buffers, at));
      if (!isDirect) await sync();
    });
    await sync();
    const writtenMs = clock.nowMs();
    const read = await transfer(
      { ...probe, fileBytes: written.endBytes },
      () => written.buffers.pop() ?? take(),
      (buffers, at) => queue.run('read', () => file.readv(buffers, at)),
    );
    return {
      writeBytesPerSecond: (1000 * written.bytes) / Math.max(1, writtenMs - startedMs),
      readBytesPerSecond: (1000 * read.bytes) / Math.max(1, clock.nowMs() - writtenMs),
      isDirect,
      syncMs: durations.sort((a, b) => a - b)[Math.floor(durations.length / 2)] ?? 0,
    };
  } finally {
    await queue.run('close', () => file.close());
  }
}

async function openNameless(directory: string) {
  const path = join(directory, `.doctor-probe-${randomUUID()}`);
  const flags = constants.O_RDWR | constants.O_CREAT;
  try {
    return {
      file: await open(path, flags | constants.O_DIRECT, 0o600),
      isDirect: 'O_DIRECT' in constants,
    };
  } catch (thrown) {
    if (!isRefusal(thrown)) throw thrown;
    return { file: await open(path, flags, 0o600), isDirect: false };
  } finally {
    await rm(path, { force: true });
  }
}

/** Goes through the file again and again, until the bytes are moved or the time is over. */
async function transfer(
  { clock, fileBytes, maxBytes, maxMs, signal }: DiskProbe,
  take: () => Buffer,
  move: (buffers: Buffer[], at: number) => Promise<unknown>,
): Promise<{ bytes: number; endBytes: number; buffers: Buffer[] }> {
  const endMs = clock.nowMs() + maxMs;
  const moved = { bytes: 0, endBytes: 0, buffers: [] as Buffer[] };
  const callers: Promise<unknown>[] = [];
  const failures: unknown[] = [];
  let position = 0;
  const call = async (): Promise<void> => {
    const buffers = [take()];
    do {
      if (position + LARGE_BUFFER_BYTES > fileBytes) position = 0;
      const [at, beganMs] = [position, clock.nowMs()];
      const used = buffers.slice(0, Math.floor((fileBytes - at) / LARGE_BUFFER_BYTES));
      position += used.length * LARGE_BUFFER_BYTES;
      moved.bytes += position - at;
      moved.endBytes = Math.max(moved.endBytes, position);
      await move(used, at);
      if (clock.nowMs() - beganMs > CALLS.quickMs || !goesOn()) continue;
      if (callers.length < CALLS.maxCount) addCaller();
      else if (buffers.length < CALLS.bufferMaxCount) buffers.push(take());
    } while (goesOn());
    moved.buffers.push(...buffers);
  };
  const goesOn = (): boolean =>
    moved.bytes < maxBytes && clock.nowMs() < endMs && !signal?.aborted && failures.length === 0;
  const addCaller = (): number =>
    callers.push(call().catch((thrown: unknown) => failures.push(thrown)));
  addCaller();
  for (const caller of callers) await caller;
  if (failures.length > 0) throw failures[0];
  return moved;
}
