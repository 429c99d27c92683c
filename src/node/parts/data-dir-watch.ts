/** Probes the disk of the data directory, and reports its health. */
import { resolve } from 'node:path';
import type { Ailment } from '../../base/ailments.ts';
import { repeat } from '../../base/clock.ts';
import { MIB } from '../../base/units.ts';
import { PROBE_INTERVAL_MS } from '../../cache/io/disk-watch.ts';
import { faultOf, isOfDisk } from '../../cache/io/regions/disk-health.ts';
import { cacheIoError, nodeDisk, probeDisk } from '../../cache/io/regions/disk.ts';
import { tellOfHungLog } from '../../cluster/membership/hung-logs.ts';
import type { Wiring } from './cluster/cluster-parts.ts';

/** The Raft log needs some room for its next files; a peer whose data directory is full ends. */
const FREE_MIN_BYTES = 64 * MIB;

export function watchDataDir({ loaded, local, cluster, closer }: Wiring): void {
  const path = resolve(loaded.config.peer.dataDir);
  const timer = repeat(local.clock, PROBE_INTERVAL_MS, async () => {
    const ailment = await ailmentOf(path);
    local.ailments.report('data directory', ailment ? [ailment] : []);
    if (ailment?.kind === 'disk_hangs' && !cluster.guests.follower) tellOfHungLog(cluster);
  });
  closer.add('watch of the data directory', () => timer.cancel());
}

async function ailmentOf(subject: string): Promise<Ailment | undefined> {
  try {
    if ((await nodeDisk.freeBytes(subject)) < FREE_MIN_BYTES) {
      const remedy = 'free space on that disk, or change peer.dataDir';
      return { kind: 'disk_full', subject, text: `the disk of ${subject} is almost full`, remedy };
    }
    await probeDisk(nodeDisk, subject);
    return undefined;
  } catch (thrown) {
    const error = cacheIoError('probe', thrown);
    if (!isOfDisk(error)) return undefined;
    const hangs = faultOf(error) === 'hangs';
    return {
      kind: hangs ? 'disk_hangs' : 'disk_failed',
      subject,
      text: `the data directory ${subject} ${hangs ? 'hangs' : 'has failed'}: ${error.message}`,
      remedy: 'see the log of the kernel, and repair the disk',
    };
  }
}
