/** Three peers with every door open, an access file, and the two stores behind the doors. */
import { createCipheriv, createHash } from 'node:crypto';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { SegmentPlacement, SnapshotStatus } from '../../../src/contract/values.ts';
import { dataToken } from '../../../src/transfer/io/data-endpoint.ts';
import type { FaultyOrigin } from '../../support/faulty-origin.ts';
import { freePort } from '../../support/free-port.ts';
import type { Peer } from '../../support/peer-process.ts';
import { tempFolder } from '../../support/temp-folder.ts';
import { LARGE_BYTES, TestHub } from '../../support/test-hub.ts';
import { type Client, type Door, principalOf, SEGMENT_BYTES, type WantedFile } from './doors.ts';
import { waitUntilInOrder } from './members.ts';
import { Stage } from './stage.ts';

const SECRET = 'the-secret-of-all-doors';

export interface StoredFile extends WantedFile {
  /** What the store has now. */
  readonly bytes: () => Buffer;
  /** The store gets another version of the same size. */
  readonly change: () => void;
  /** The same, just before the store serves the n-th request for bytes of the file from now on. */
  readonly changeAtRequest: (nth: number) => void;
}

export interface Store {
  /** A new directory with files of these sizes, named by their positions. */
  add(name: string, sizes: readonly number[]): { path: string; files: StoredFile[] };
  /** Requests for bytes of the file so far. */
  fetchCount(file: WantedFile): number;
  setAway(isAway: boolean): void;
}

function s3Store(origin: FaultyOrigin): Store {
  const root = 's3://origin/';
  return {
    add: (name, sizes) => ({
      path: root + name,
      files: sizes.map((sizeBytes, at) => {
        const key = `${name}/${at}`;
        const change = (): void => void origin.objects.put(key, sizeBytes);
        change();
        return {
          ...{ path: root + key, sizeBytes, change },
          bytes: () => origin.expectedBytes(key),
          changeAtRequest: (nth) => {
            origin.script({ operation: 'get', key, nth, action: { kind: 'change' } });
          },
        };
      }),
    }),
    fetchCount: ({ path }) => origin.countOf('get', path.slice(root.length)),
    setAway: (isAway) => {
      if (isAway) origin.script({ action: { kind: 'status', status: 500 } });
      else origin.script();
    },
  };
}

function hubStore(hub: TestHub): Store {
  const fetchCount = ({ path, sizeBytes }: WantedFile): number => {
    const requests = sizeBytes < LARGE_BYTES ? hub.requests : hub.fileStoreRequests;
    const target = new RegExp(path.replace(/^hf:\/(.+)\/(\d+)$/, '$1/resolve/[^/]+/$2$'));
    return requests.filter(({ method, url }) => method === 'GET' && target.test(url)).length;
  };
  return {
    add: (name, sizes) => {
      const contents: Record<string, Buffer> = {};
      const commit = (): void => void hub.commit(`org/${name}`, contents);
      const files = sizes.map((sizeBytes, at): StoredFile => {
        const path = `hf://org/${name}/${at}`;
        let version = 0;
        const draw = (): void => {
          contents[at] = noise(`${path} ${version++}`, sizeBytes);
        };
        const change = (): void => {
          draw();
          commit();
        };
        draw();
        return {
          ...{ path, sizeBytes, change },
          bytes: () => contents[at] as Buffer,
          changeAtRequest: (nth) => {
            const due = fetchCount({ path, sizeBytes }) + nth;
            hub.onRequest = () => {
              if (fetchCount({ path, sizeBytes }) < due) return;
              hub.onRequest = undefined;
              change();
            };
          },
        };
      });
      commit();
      return { path: `hf://org/${name}`, files };
    },
    fetchCount,
    setAway: (isAway) => {
      hub.failure = isAway ? 500 : undefined;
    },
  };
}

function noise(seed: string, sizeBytes: number): Buffer {
  const key = createHash('sha256').update(seed).digest();
  return createCipheriv('aes-256-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(sizeBytes));
}

export type DoorStage = Awaited<ReturnType<typeof openDoorStage>>;

/** Beside what the doors need. */
interface More {
  readonly principals?: readonly object[];
  /** Of the peers, by index. */
  readonly zones?: readonly string[];
  readonly mounts?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export async function openDoorStage(more: More = {}) {
  const folder = await tempFolder('doors');
  const accessFile = join(folder.path, 'access.yaml');
  const principals = [
    principalOf('admin', 'admin'),
    principalOf('reader', 'read', ['s3://origin', 'hf://org']),
    principalOf('outsider', 'read', ['s3://origin/elsewhere']),
  ];
  /** As editors save: the new file takes the place of the old one. */
  const admit = async (further: readonly object[]): Promise<void> => {
    await writeFile(`${accessFile}.new`, JSON.stringify([...principals, ...further]), {
      mode: 0o600,
    });
    await rename(`${accessFile}.new`, accessFile);
  };
  await admit(more.principals ?? []);
  const hub = await TestHub.start();
  // The last one is for a guest.
  const workerPorts = [await freePort(), await freePort(), await freePort(), await freePort()];
  const stage = await Stage.open({
    token: 'admin',
    mountsAt: () => [
      `hf://org,endpoint=${hub.url},credentials=anonymous,bucket=models`,
      ...(more.mounts ?? []),
    ],
    env: {
      RINGLOAD_LIVENESS_DOWN_AFTER_MS: 600_000,
      RINGLOAD_ACCESS_FILE: accessFile,
      RINGLOAD_CLUSTER_SECRET: SECRET,
      RINGLOAD_LOAD_SEGMENT_SIZE_BYTES: SEGMENT_BYTES,
      RINGLOAD_LOAD_CONCURRENCY: 4,
      RINGLOAD_UFS_RETRY_MAX_COUNT: 0,
      RINGLOAD_LOAD_THROTTLE_PATIENCE_MS: 600_000,
      RINGLOAD_WORKER_ENABLED: true,
      RINGLOAD_WORKER_PAGE_SIZE_BYTES: 4 * SEGMENT_BYTES,
      ...more.env,
    },
    envOf: (index) => ({
      RINGLOAD_WORKER_PORT: String(workerPorts[index]),
      ...(more.zones && { RINGLOAD_PEER_ZONE: more.zones[index] ?? '' }),
    }),
  });
  await stage.restore();
  await waitUntilInOrder(stage);
  const { cluster } = stage;
  const first = cluster.peers[0] as Peer;
  const token = dataToken(SECRET, (await first.api.cluster()).clusterId);
  const ids = await Promise.all(cluster.peers.map(async ({ api }) => (await api.self()).id));
  const stores: Record<Door['store'], Store> = { s3: s3Store(stage.origin), hub: hubStore(hub) };
  return {
    stage,
    admit,
    cluster,
    hub,
    stores,
    /** Other principals than `reader` do not know the secret of the cluster. */
    clientAt: (peer: Peer, principal = 'reader'): Client => ({
      ...{ peer, principal },
      workerUrl: `http://${peer.host}:${workerPorts[peer.index]}`,
      dataToken: principal === 'reader' ? token : principal,
    }),
    load: async (path: string, replicas: number): Promise<void> => {
      await cluster.waitForState(await cluster.submit({ path, replicas }), 'SUCCEEDED');
    },
    /** Makes a snapshot of a path. @returns its own path */
    snapshot: async (path: string): Promise<string> => {
      await cluster.waitForState(await cluster.submit({ path, snapshot: true }), 'SUCCEEDED');
      const target = `/v1/snapshots?path=${encodeURIComponent(path)}`;
      const { snapshots } = await first.api.json<{ snapshots: SnapshotStatus[] }>('GET', target);
      return snapshots.find(({ current }) => current)?.path ?? '';
    },
    /** The owners of each segment of a file, the first one first. */
    ownersOf: async ({ path }: WantedFile): Promise<Peer[][]> => {
      const peersOf = ({ owners }: SegmentPlacement): Peer[] =>
        owners.map((id) => cluster.peers[ids.indexOf(id)] as Peer);
      return (await first.api.placement(path)).segments.map(peersOf);
    },
    close: async (): Promise<void> => {
      await stage[Symbol.asyncDispose]();
      await hub[Symbol.asyncDispose]();
      await folder[Symbol.asyncDispose]();
    },
  };
}
