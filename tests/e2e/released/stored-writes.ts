/**
 * The writes in the data of `stored-peers.ts` that only their store can show: writes on top of a snapshot, and two
 * whose peers have stopped before the log had their ends. Their store is the only one that runs while the data is read.
 */
import { ObjectSet } from '../../../src/cli/sample/object-set.ts';
import { startSampleStore, type SampleStore } from '../../../src/cli/sample/sample-store.ts';
import { FaultyOrigin } from '../../support/faulty-origin.ts';
import { PeerAnswerError } from '../../support/peer-api.ts';
import type { Peer } from '../../support/peer-process.ts';

/** The size that each peer serves, or the negative status, by key. Each version of a file has another size. */
export type WriteOutcome = Readonly<Record<string, readonly number[]>>;

const ROOT = `s3://${FaultyOrigin.BUCKET}`;
export const WRITTEN = `${ROOT}/written`;
/** It is read-only in the end. */
const ONCE_LIVE = `${WRITTEN}/once`;
/** It is still live when the peers stop. */
const STILL_LIVE = `${WRITTEN}/still`;
export const WRITTEN_SNAPSHOTS = `${ONCE_LIVE}/published`;
/** The stored mounts have it. */
const PORT = 20_399;
const WRITTEN_BYTES = 300;
/** Of a version that was put into the store directly, after the loads. No reader gets it. */
const UNLOADED_BYTES = 700;

/** Sizes at the time of the loads. An empty file has no segment, so counts of segments do not depend on its fate. */
const LOADED = {
  'written/once/published/stays': 100,
  'written/once/published/replaced': 100,
  'written/once/published/deleted': 100,
  'written/once/fixed/stays': 0,
  'written/once/fixed/intended': 0,
  'written/still/fixed/unordered': 0,
};
const ON_SNAPSHOT = ['written/once/published/replaced', 'written/once/published/added'];
const DELETED = 'written/once/published/deleted';
const INTENDED = 'written/once/fixed/intended';
const UNORDERED = 'written/still/fixed/unordered';
const UNLOADED = 'written/once/published/stays';

/** What three peers answer: every write counts, and the snapshot hides the other change. */
export const EXPECTED_WRITES: WriteOutcome = Object.fromEntries(
  Object.entries({
    ...LOADED,
    ...Object.fromEntries([...ON_SNAPSHOT, INTENDED, UNORDERED].map((key) => [key, WRITTEN_BYTES])),
    [DELETED]: -404,
  }).map(([key, size]) => [key, [size, size, size]]),
);

interface Doors {
  /** Resolves when the load has succeeded. */
  readonly load: (request: { path: string; replicas: 'all'; snapshot?: true }) => Promise<void>;
  /** Without a body, it deletes the file. */
  readonly write: (peer: Peer, key: string, body?: Uint8Array) => Promise<unknown>;
}

export class StoredWrites implements AsyncDisposable {
  readonly #objects = new ObjectSet();
  readonly #intended = Promise.withResolvers<void>();
  #store: SampleStore | undefined;

  /** @param task for `read`, the store is as `write` has left it */
  static async start(task: 'write' | 'read'): Promise<StoredWrites> {
    const writes = new StoredWrites();
    const objects = writes.#objects;
    for (const [key, sizeBytes] of Object.entries(LOADED)) objects.put(key, sizeBytes);
    if (task === 'read') {
      for (const key of [...ON_SNAPSHOT, INTENDED, UNORDERED]) objects.put(key, WRITTEN_BYTES);
      objects.delete(DELETED);
      objects.put(UNLOADED, UNLOADED_BYTES);
    }
    writes.#store = await writes.#listen();
    return writes;
  }

  /** Loads the files, and writes on top of the snapshot. All members have to run. */
  async begin(peer: Peer, { load, write }: Doors): Promise<void> {
    const access = { endpoint: this.#store!.endpoint, credentials: { kind: 'anonymous' } };
    for (const path of [ONCE_LIVE, STILL_LIVE]) {
      await peer.api.json('POST', '/v1/mounts', { path, ...access, writes: 'live' });
      // No check of the store can then stand in for the stored write.
      const rule = { path: `${path}/fixed`, freshness: 'immutable' };
      await peer.api.json('POST', '/v1/cache/rules', rule);
      await load({ path: rule.path, replicas: 'all' });
    }
    await load({ path: WRITTEN_SNAPSHOTS, replicas: 'all', snapshot: true });
    for (const key of ON_SNAPSHOT) await write(peer, key, new Uint8Array(WRITTEN_BYTES));
    await write(peer, DELETED);
  }

  /** Leaves an intent of `writer` open: the store takes that write, and never answers. The caller kills the writer. */
  async leaveIntent(writer: Peer, other: Peer, { write }: Doors): Promise<void> {
    const writing = write(writer, INTENDED, new Uint8Array(WRITTEN_BYTES));
    await Promise.race([this.#intended.promise, writing]);
    await other.api.json('PATCH', '/v1/mounts?force=true', { path: ONCE_LIVE, writes: 'refused' });
  }

  /** The peer has no quorum, so only its journal has this write. */
  async writeUnordered(peer: Peer, { write }: Doors): Promise<void> {
    await write(peer, UNORDERED, new Uint8Array(WRITTEN_BYTES));
  }

  async readAt(peers: readonly Peer[]): Promise<WriteOutcome> {
    // A live store is asked at each read, whatever the peers know of its writes.
    await peers[0]!.api.json('PATCH', '/v1/mounts', { path: STILL_LIVE, writes: 'refused' });
    const outcome: Record<string, number[]> = {};
    for (const key of new Set([...Object.keys(LOADED), ...ON_SNAPSHOT]))
      outcome[key] = await Promise.all(peers.map((peer) => sizeAt(peer, key)));
    return outcome;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#store?.close();
  }

  /** The sample store takes no writes by itself. */
  #listen(): Promise<SampleStore> {
    return startSampleStore({
      ...{ bucket: FaultyOrigin.BUCKET, objects: this.#objects, port: PORT },
      intercept: (request, proceed) => {
        const { method, key } = request;
        if (method === 'DELETE') {
          this.#objects.delete(key);
          return { status: 204, headers: {}, body: [] };
        }
        if (method !== 'PUT') return proceed();
        this.#objects.put(key, WRITTEN_BYTES);
        if (key === INTENDED) {
          this.#intended.resolve();
          return new Promise(() => undefined);
        }
        const head = { ...request, method: 'HEAD', operation: 'head', headers: {} } as const;
        const etag = proceed(head).headers['etag']!;
        return { status: 200, headers: { etag, 'content-length': '0' }, body: [] };
      },
    });
  }
}

async function sizeAt({ api }: Peer, key: string): Promise<number> {
  try {
    return (await api.readFile(`${ROOT}/${key}`)).length;
  } catch (thrown) {
    if (thrown instanceof PeerAnswerError) return -thrown.status;
    throw thrown;
  }
}
