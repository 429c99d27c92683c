/** Measures a disk with a small file: how fast it writes and reads, and how long a sync takes. */
import { constants } from 'node:fs';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { MIB } from '../../base/units.ts';
import { LARGE_BUFFER_BYTES, PageBuffers } from '../../data/io/lanes/page-buffers.ts';

export interface DiskSpeed {
  readonly writeBytesPerSecond: number;
  /** Absent without direct I/O: the bytes would come from memory. */
  readonly readBytesPerSecond?: number;
  /** Duration of a write of 4 KiB that is synced: the median of some. */
  readonly syncMs: number;
}

const FILE_NAME = '.doctor-probe';
/** Written and read at most. A slow disk gets less. */
export const PROBE_MAX_BYTES = 16 * MIB;
const PART_MAX_MS = 700;
const SYNC_COUNT = 5;
const SYNC_BYTES = 4096;

/** Removes its file at the end. @throws Node's errors */
export async function measureDisk(directory: string, clock: Clock): Promise<DiskSpeed> {
  const path = join(directory, FILE_NAME);
  const buffer = new PageBuffers().take(LARGE_BUFFER_BYTES);
  const create = constants.O_RDWR | constants.O_CREAT | constants.O_TRUNC;
  let isDirect = true;
  let file = await open(path, create | constants.O_DIRECT, 0o600).catch(() => undefined);
  try {
    if (!file) {
      isDirect = false;
      file = await open(path, create, 0o600);
    }
    const syncMs = await syncDuration(file, buffer, clock);
    const written = await transfer(clock, PROBE_MAX_BYTES, async (at) => {
      await file?.write(buffer, 0, buffer.length, at);
      await file?.datasync();
    });
    const speed = { writeBytesPerSecond: written.bytesPerSecond, syncMs };
    if (!isDirect) return speed;
    const read = await transfer(clock, written.bytes, (at) =>
      file?.read(buffer, 0, buffer.length, at),
    );
    return { ...speed, readBytesPerSecond: read.bytesPerSecond };
  } finally {
    await file?.close();
    await rm(path, { force: true });
  }
}

async function syncDuration(file: FileHandle, buffer: Buffer, clock: Clock): Promise<number> {
  const durations: number[] = [];
  const startedMs = clock.nowMs();
  while (durations.length < SYNC_COUNT && clock.nowMs() - startedMs < PART_MAX_MS) {
    const beganMs = clock.nowMs();
    await file.write(buffer, 0, SYNC_BYTES, 0);
    await file.datasync();
    durations.push(clock.nowMs() - beganMs);
  }
  return durations.sort((a, b) => a - b)[Math.floor(durations.length / 2)] ?? 0;
}

/** Moves one buffer after the other until all bytes are moved or the time is over. */
async function transfer(
  clock: Clock,
  maxBytes: number,
  move: (at: number) => Promise<unknown> | undefined,
): Promise<{ readonly bytes: number; readonly bytesPerSecond: number }> {
  const startedMs = clock.nowMs();
  let bytes = 0;
  while (bytes < maxBytes && clock.nowMs() - startedMs < PART_MAX_MS) {
    await move(bytes);
    bytes += LARGE_BUFFER_BYTES;
  }
  const seconds = Math.max(1e-6, (clock.nowMs() - startedMs) / 1000);
  return { bytes, bytesPerSecond: bytes / seconds };
}
