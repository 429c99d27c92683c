/**
 * The ways by which a program gets a directory to read or to write. Each function leaves what it has started to
 * the stack of its caller.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Peer } from '../../../tests/support/peer-process.ts';
import { tempFolder } from '../../../tests/support/temp-folder.ts';
import { type JuicefsVolume, juicefsVolume, SYSTEMS } from '../fuse/mounts.ts';
import { mountFolder, runJob, startCluster } from '../peers.ts';
import { bytesBelow } from './files.ts';
import { BUCKET, type Store } from './store.ts';

type Stack = AsyncDisposableStack;

export interface Bed {
  readonly store: Store;
  /** The prefix of the files in the store. */
  readonly name: string;
  /** The same files in a local directory. */
  readonly directory: string;
  readonly fileCount: number;
  readonly bytes: number;
  /** For Ringload's peers and mounts. */
  readonly env: Readonly<Record<string, string>>;
}

export interface Place {
  readonly path: string;
  /** The mount's daemon and the peer, of Ringload. */
  readonly pids?: Readonly<Record<'mount' | 'peer', number>>;
  /** Of a local directory: copies it from the store before it is read, or to the store after it is written. */
  readonly copy?: () => Promise<unknown>;
}

/** Makes a new mount each time, of which the kernel has no name and no page. */
export type Opener = (stack: Stack) => Promise<Place>;

export interface Target extends Place {
  /** What the store has got, past all caches. */
  readonly stored: Opener;
}

export interface Contender {
  readonly title: string;
  /** Has to be installed. */
  readonly program?: string;
  /** The files are in its cache. */
  cached(bed: Bed, stack: Stack): Promise<Opener>;
  /** The files are only in the store, whenever it is opened. */
  empty(bed: Bed, stack: Stack): Promise<Opener>;
  target(bed: Bed, stack: Stack): Promise<Target>;
}

async function newFolder(stack: Stack): Promise<string> {
  return stack.use(await tempFolder('gpu')).path;
}

function downloaded({ store, name }: Bed): Opener {
  return async (stack) => {
    const path = await newFolder(stack);
    await store.download(name, path);
    return { path };
  };
}

const local: Contender = {
  title: 'local directory',
  cached: ({ directory }) => Promise.resolve(() => Promise.resolve({ path: directory })),
  empty: ({ store, name }) =>
    Promise.resolve(async (stack) => {
      const path = await newFolder(stack);
      return { path, copy: () => store.download(name, path) };
    }),
  async target(bed, stack) {
    const path = await newFolder(stack);
    return { path, copy: () => bed.store.upload(path, bed.name), stored: downloaded(bed) };
  },
};

/** @param localSocket `off` makes a peer on this host serve as one on another host does */
function ringload(title: string, localSocket: 'auto' | 'off'): Contender {
  const pathOf = ({ name }: Bed): string => `s3://${BUCKET}/${name}`;
  const startPeer = async (bed: Bed, stack: Stack, options = ''): Promise<Peer> => {
    const cluster = await startCluster({
      peers: 1,
      mounts: [`s3://${BUCKET},endpoint=${bed.store.endpoint}${options}`],
      env: {
        ...bed.store.env,
        ...bed.env,
        RINGLOAD_CACHE_REGION_SIZE_BYTES: '',
        RINGLOAD_CACHE_LOCAL_SOCKET: localSocket,
      },
      cacheCapacity: String(2 * bed.bytes + 2 ** 30),
    });
    return stack.use(cluster).peers[0]!;
  };
  const mount = async (bed: Bed, stack: Stack, peer: Peer, ...flags: string[]): Promise<Place> => {
    const folder = stack.use(await mountFolder(peer, pathOf(bed), flags, { env: bed.env }));
    return {
      path: folder.path,
      pids: { mount: (await folder.status()).daemonPid, peer: peer.pid },
    };
  };
  return {
    title,
    async cached(bed, stack) {
      const peer = await startPeer(bed, stack);
      await runJob(peer, { path: pathOf(bed), snapshot: true });
      return (own) => mount(bed, own, peer, '--snapshot', 'current');
    },
    empty: (bed) => Promise.resolve(async (own) => mount(bed, own, await startPeer(bed, own))),
    async target(bed, stack) {
      const peer = await startPeer(bed, stack, ',writes=live');
      return { ...(await mount(bed, stack, peer, '--write')), stored: downloaded(bed) };
    },
  };
}

/** Its read-ahead and its uploads are limited by this buffer, whose default is 300 MiB. */
const JUICEFS_FLAGS = ['--buffer-size', '1024'];
const WARM_UP_ATTEMPTS = 20;

/** Its blocks lie in the same store, beside the files. */
async function newVolume(bed: Bed, stack: Stack): Promise<JuicefsVolume> {
  const { env } = bed.store;
  const keys = { ACCESS_KEY: env['AWS_ACCESS_KEY_ID'], SECRET_KEY: env['AWS_SECRET_ACCESS_KEY'] };
  const volume = juicefsVolume(await newFolder(stack), bed.fileCount, { ...env, ...keys });
  await volume.format(['--storage', 'minio', '--bucket', `${bed.store.endpoint}/${BUCKET}`]);
  return volume;
}

async function filledVolume(bed: Bed, stack: Stack): Promise<JuicefsVolume> {
  const volume = await newVolume(bed, stack);
  await volume.run('sync', `${bed.directory}/`, `jfs://VOLUME/${bed.name}/`);
  return volume;
}

function mounted(bed: Bed, volume: JuicefsVolume, ...flags: string[]): Opener {
  return async (stack) => {
    const { path } = stack.use(await volume.mount([...JUICEFS_FLAGS, ...flags]));
    return { path: join(path, bed.name) };
  };
}

function withEmptyCache(bed: Bed, volume: JuicefsVolume): Opener {
  return async (stack) => {
    await rm(volume.cacheDir, { recursive: true, force: true });
    return mounted(bed, volume, '--read-only')(stack);
  };
}

const juicefs: Contender = {
  title: SYSTEMS.juicefs.title,
  program: SYSTEMS.juicefs.program,
  async cached(bed, stack) {
    const volume = await filledVolume(bed, stack);
    const open = mounted(bed, volume, '--read-only');
    await using first = new AsyncDisposableStack();
    const { path } = await open(first);
    // `warmup` returns before its blocks are in the cache, and may drop some that come too fast.
    for (let attempt = 0; attempt < WARM_UP_ATTEMPTS; attempt++) {
      await volume.run('warmup', path);
      if ((await bytesBelow(volume.cacheDir)) >= bed.bytes) return open;
    }
    throw new Error(`JuiceFS has not cached all of ${bed.name}`);
  },
  empty: async (bed, stack) => withEmptyCache(bed, await filledVolume(bed, stack)),
  async target(bed, stack) {
    const volume = await newVolume(bed, stack);
    const writing = stack.use(new AsyncDisposableStack());
    const { path } = await mounted(bed, volume)(writing);
    await mkdir(path);
    return {
      path,
      async stored(own) {
        await writing.disposeAsync();
        return withEmptyCache(bed, volume)(own);
      },
    };
  },
};

export const CONTENDERS = {
  local,
  ringload: ringload('Ringload, peer on this host', 'auto'),
  remote: ringload('Ringload, remote peer', 'off'),
  juicefs,
} satisfies Record<string, Contender>;
