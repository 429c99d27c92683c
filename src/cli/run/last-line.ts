/** The last line of `run`: whether the command has used the cache on this host, whether it has waited, and why. */
import { setTimeout as delay } from 'node:timers/promises';
import { since } from '../../base/waits/activity.ts';
import { byUrgency, isWaiting } from '../../base/waits/reader-rows.ts';
import type { RingloadClient } from '../../client/client.ts';
import type { FuseReport } from '../../contract/requests.ts';
import type { Folder, Plan } from './plan.ts';
import { NO_SURROUNDINGS, rowOf } from '../../findings/reader-row.ts';

/** A serving thread reports so soon after its last client has left. */
const REPORT_MS = 300;

export async function reportsOf(folders: readonly Folder[]): Promise<FuseReport[]> {
  const { mountpointOf, statusOfFuseMounts, waitsOf } = await import('../../fuse/control.ts');
  const reports = folders.map(async ({ mountpoint }) => {
    const [status] = await statusOfFuseMounts(mountpointOf(mountpoint));
    return (status && (await waitsOf(status))?.report) ?? [];
  });
  return (await Promise.all(reports)).flat();
}

/**
 * Of the FUSE mount that has waited longest. If the command has used none, of the clients of the job's own peer.
 * A standing cluster does not tell the job's requests from those of others.
 * @param before from the start of the command: `run` itself has looked into the mounts
 */
export async function lastLineOf(
  client: RingloadClient,
  { folders, cluster }: Plan,
  before: readonly FuseReport[],
  runMs: number,
): Promise<string | undefined> {
  const judged = (await reportsOf(folders)).map(async (report) => {
    const { name } = report;
    const total = since(before.find((it) => it.name === name)?.total, report.total);
    const station = { kind: 'fuse', name, activity: { ...total, spanMs: runMs } } as const;
    const own = await rowOf(station, { ...NO_SURROUNDINGS, isPast: true });
    if (!isWaiting(own)) return own;
    return client.readers.explain({ fuse: { ...report, total }, runMs }).catch(() => own);
  });
  const [mount] = (await Promise.all(judged)).sort(byUrgency);
  if (mount && mount.cause !== 'idle') return mount.sentence;
  const directory = folders.find(({ isWritten }) => !isWritten)?.mountpoint;
  if (cluster) return directory && `the command read no file from ${directory}`;
  await delay(REPORT_MS);
  const peer = await client.readers.explain({ runMs });
  if (peer.cause !== 'idle') return peer.sentence;
  const how = directory ? `Let it read from ${directory}` : 'Add --mount DIR and let it read there';
  return `the command did not use the cache on this host: it read no file from it. ${how}, or through the Python package; an S3 client goes straight to the store.`;
}
