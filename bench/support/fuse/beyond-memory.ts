/** An epoch in a control group whose memory, with its page cache, is a fifth of the data's size. */
import { MemoryGroup } from '../../../tests/extended/support/memory-group.ts';
import { waitFor } from '../../../tests/support/wait-for.ts';
import { type DataSet, read, type Reading } from './data-set.ts';
import type { Mount, System } from './mounts.ts';

/**
 * The group has the readers and the mount, which stand for a training host. A cluster loses an owner after a third
 * of the files. @throws if a byte differs
 */
export async function readBeyondMemory(
  set: DataSet,
  { killOwner }: System,
  mount: Mount,
): Promise<Reading> {
  const dataBytes = set.count * set.sizeBytes;
  await using group = await MemoryGroup.create(Math.floor(dataBytes / 5));
  for (const pid of mount.pids) await group.add(pid);
  const isDue = async (): Promise<boolean> =>
    ((await mount.status?.())?.counters.readBytes ?? 0) > dataBytes / 3;
  const waiting = { what: 'a third of the epoch', intervalMs: 250, deadlineMs: 600_000 };
  try {
    const [reading, restart] = await Promise.all([
      read(set, 'epoch', mount.path, group.prefix),
      killOwner && waitFor(isDue, waiting).then(killOwner),
    ]);
    if ((await group.killedCount()) > 0) throw new Error('a process was killed for want of memory');
    await restart?.();
    return reading;
  } finally {
    await group.release();
  }
}
