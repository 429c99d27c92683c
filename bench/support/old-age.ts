/** Makes a cluster as old as its state can get, by real loads and writes in a bucket of other teams. */
import { EPOCH_MS, type VirtualObject } from '../../src/cli/sample/object-set.ts';
import { startSampleStore } from '../../src/cli/sample/sample-store.ts';
import { RECENT_MAX_COUNT } from '../../src/cluster/state/apply/apply-change.ts';
import { LOADED_MAX_COUNT } from '../../src/cluster/state/apply/apply-loaded.ts';
import { isActive, type JobStatus } from '../../src/load/job/report/job-status.ts';
import type { PeerApi } from '../../tests/support/peer-api.ts';

export const OTHERS = 's3://others';

const SNAPSHOT_COUNT = 1000;
const WRITTEN_DIRECTORY_COUNT = 1100;
const AT_ONCE = { loads: 16, deletes: 64 };
/** Below this directory the store has no files. */
const DELETED = 'deleted';

/** Every other directory has one file, `0`. */
export async function startOthers(): Promise<AsyncDisposable & { readonly mount: string }> {
  const objectOf = (key: string): VirtualObject | undefined =>
    key.endsWith('/0') && !key.startsWith(DELETED)
      ? { key, sizeBytes: 1024, version: 1, mtimeMs: EPOCH_MS }
      : undefined;
  let listed = '';
  const store = await startSampleStore({
    bucket: 'others',
    intercept(request, proceed) {
      if (request.method === 'DELETE') return { status: 204, headers: {}, body: [] };
      listed = `${request.query.get('prefix')?.replace(/\/$/, '')}/0`;
      return proceed();
    },
    objects: {
      find: objectOf,
      following: (after) => (listed > after ? [objectOf(listed) ?? []].flat() : []),
    },
  });
  return {
    mount: `${OTHERS},endpoint=${store.endpoint},region=us-east-1,credentials=anonymous,writes=through`,
    [Symbol.asyncDispose]: () => store[Symbol.asyncDispose](),
  };
}

/** Fills the lists of jobs, requests and loaded paths, and adds the snapshot directories. */
export async function fillLists(api: PeerApi): Promise<void> {
  await loadOthers(api, 'plain', LOADED_MAX_COUNT, {});
  await loadOthers(api, 'published', SNAPSHOT_COUNT, { snapshot: true });
}

/** Pushes all earlier changes out of the log, and leaves it full. */
export async function fillLog(api: PeerApi): Promise<void> {
  await deleteOthers(api, RECENT_MAX_COUNT + 1000);
}

export async function loadOthers(
  api: PeerApi,
  name: string,
  count: number,
  options: object,
): Promise<void> {
  await fewAtOnce(count, AT_ONCE.loads, async (at) => {
    const { jobId } = await api.submit({
      path: `${OTHERS}/${name}/${at}`,
      replicas: 2,
      ...options,
    });
    let job: JobStatus;
    do job = await api.json('GET', `/v1/jobs/${jobId}?wait=2s`);
    while (isActive(job.state));
    if (job.state !== 'SUCCEEDED') throw new Error(JSON.stringify(job));
  });
}

export async function deleteOthers(api: PeerApi, count: number): Promise<void> {
  await fewAtOnce(count, AT_ONCE.deletes, async (at) => {
    const path = `${OTHERS}/${DELETED}/${at % WRITTEN_DIRECTORY_COUNT}/${at}`;
    await ask(`${api.url}/v1/writes?path=${path}`, { method: 'DELETE' });
  });
}

/** @returns the body @throws unless the status is the expected one */
export async function ask(url: string, init?: RequestInit, status = 200): Promise<string> {
  const response = await fetch(url, init);
  const text = await response.text();
  if (response.status !== status) throw new Error(`${url}: ${response.status} ${text.slice(-500)}`);
  return text;
}

export async function fewAtOnce(
  count: number,
  width: number,
  work: (at: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: width }, worker));
}
