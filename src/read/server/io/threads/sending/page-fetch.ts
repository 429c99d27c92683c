/**
 * Reads ranges of cache files into the page cache, without a copy, within the window of their disk.
 *
 * The kernel's own read-ahead gives large pages, which cost a quarter of the CPU time of those that
 * `posix_fadvise` gives. But it has little in flight. So a disk that answers slowly again and again is asked
 * for whole parts at once, for a while.
 */
import { openSync } from 'node:fs';
import { devNull } from 'node:os';
import type { IoQueue } from '../../../../../base/io/io-queue.ts';
import type { Descriptor } from '../../../../../transfer/io/open-files.ts';
import type { Kernel } from '../../kernel.ts';

/** The smallest window of a disk has room for two. */
const PART_BYTES = 2 * 1024 * 1024;
const SLOW_MS = 40;
/** After so many slow parts in a row, so many are requested whole. */
const [SLOW_MIN_COUNT, WHOLE_COUNT] = [4, 256];

const disks = new WeakMap<IoQueue, { slowCount: number; wholeCount: number }>();
/** A descriptor that takes any bytes. */
let nowhere: number | undefined;

/** Resolves when all parts were read or have failed. */
export async function fetchPages(
  calls: Kernel,
  { number, queue }: Descriptor,
  { position, length, isCopy }: { position: number; length: number; isCopy: boolean },
  nowMs = () => performance.now(),
): Promise<void> {
  const disk = disks.getOrInsertComputed(queue, () => ({ slowCount: 0, wholeCount: 0 }));
  const parts = Array.from({ length: Math.ceil(length / PART_BYTES) }, (_, index) => {
    const from = position + index * PART_BYTES;
    const bytes = Math.min(PART_BYTES, position + length - from);
    const read = async (): Promise<void> => {
      const beganMs = nowMs();
      if (disk.wholeCount-- > 0) await calls.readAhead(number, from, bytes);
      await calls.sendfileLater((nowhere ??= openSync(devNull, 'w')), number, from, bytes);
      disk.slowCount = nowMs() - beganMs > SLOW_MS ? disk.slowCount + 1 : 0;
      if (disk.slowCount >= SLOW_MIN_COUNT) disk.wholeCount = WHOLE_COUNT;
    };
    return queue.ahead.run(
      bytes,
      () => queue.run('read', read),
      () => isCopy,
    );
  });
  await Promise.allSettled(parts);
}
