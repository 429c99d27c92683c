/** Files that come and go at the origin, and what the peers have of them. */
import { type Stage, SEGMENT_BYTES } from './stage.ts';
import type { JobStatus } from '../../../src/load/job/report/job-status.ts';
import { somePeer } from './commands.ts';

export const ORIGIN = 's3://origin/';

export function put(stage: Stage, ...keys: string[]): void {
  for (const key of keys) stage.origin.objects.put(key, 2 * SEGMENT_BYTES);
}

export function remove(stage: Stage, ...keys: string[]): void {
  for (const key of keys) stage.origin.objects.delete(key);
}

export async function load(stage: Stage, path: string, options = {}): Promise<JobStatus> {
  const id = await stage.cluster.submit({ path, replicas: 2, ...options });
  return stage.cluster.waitForState(id, 'SUCCEEDED');
}

/** The cached files below the root, without the root. */
export async function cached(stage: Stage, root: string): Promise<string[]> {
  const { files } = await somePeer(stage).api.json<{ files: { path: string }[] }>(
    'GET',
    `/v1/files/list?root=${encodeURIComponent(root)}&limit=1000`,
  );
  return files.map(({ path }) => path.slice(root.length + 1));
}

/** The statuses of a GET at the S3 port and at the REST port of every peer. */
export async function statusesOf(stage: Stage, key: string): Promise<number[]> {
  const urls = stage.cluster.runningPeers.flatMap(({ s3Url, restUrl }) => [
    `${s3Url}/origin/${key}`,
    `${restUrl}/v1/files/content?path=${ORIGIN}${key}`,
  ]);
  const statuses = urls.map(async (url) => {
    const response = await fetch(url);
    await response.arrayBuffer();
    return response.status;
  });
  return [...new Set(await Promise.all(statuses))];
}

/** A load that keeps deleted files needs that. */
export async function makeImmutable({ cluster }: Stage, path: string): Promise<void> {
  await cluster.peers[0]!.api.json('POST', '/v1/cache/rules', { path, freshness: 'immutable' });
}
