/** Makes a cluster as old as its state can get, by real loads and writes in a bucket of other teams. */
import { EPOCH_MS, type VirtualObject } from '../../src/cli/sample/object-set.ts';
import { RECENT_MAX_COUNT } from '../../src/cluster/state/apply/apply-change.ts';
import { LOADED_MAX_COUNT } from '../../src/cluster/state/apply/apply-loaded.ts';
import type { Peer } from '../../tests/support/peer-process.ts';
import { ask } from './ask.ts';
import { startBucket } from './bucket.ts';
import { restUrlOf, runJob } from './peers.ts';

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
  const store = await startBucket({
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
    mount: `${store.mount},writes=live`,
    [Symbol.asyncDispose]: () => store[Symbol.asyncDispose](),
  };
}

/** Fills the lists of jobs, requests and loaded paths, and adds the snapshot directories. */
export async function fillLists(peer: Peer): Promise<void> {
  await loadOthers(peer, 'plain', LOADED_MAX_COUNT, {});
  await loadOthers(peer, 'published', SNAPSHOT_COUNT, { snapshot: true });
}

/** Pushes all earlier changes out of the log, and leaves it full. */
export async function fillLog(peer: Peer): Promise<void> {
  await deleteOthers(peer, RECENT_MAX_COUNT + 1000);
}

export async function loadOthers(
  peer: Peer,
  name: string,
  count: number,
  options: object,
): Promise<void> {
  await fewAtOnce(count, AT_ONCE.loads, (at) =>
    runJob(peer, { path: `${OTHERS}/${name}/${at}`, replicas: 2, ...options }),
  );
}

export async function deleteOthers(peer: Peer, count: number): Promise<void> {
  await fewAtOnce(count, AT_ONCE.deletes, async (at) => {
    const path = `${OTHERS}/${DELETED}/${at % WRITTEN_DIRECTORY_COUNT}/${at}`;
    await ask(`${restUrlOf(peer)}/v1/writes?path=${path}`, { method: 'DELETE' });
  });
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
