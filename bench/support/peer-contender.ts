/**
 * One peer with default settings and an empty cache, loading all objects of an origin. SUCCEEDED
 * is durable: every segment is synced before its owner acknowledges it.
 */
import { execFile } from 'node:child_process';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { cleanEnvironment } from '../../tests/support/child.ts';
import { freePort } from '../../tests/support/free-port.ts';
import type { SubmitRequest } from '../../tests/support/peer-api.ts';
import { nodeOf, Peer } from '../../tests/support/peer-process.ts';
import { clientEnv, peerEnv } from './conditions.ts';
import type { Origin } from './origin.ts';
import type { Contender } from './pairs.ts';
import { expectCompared, restUrlOf, runJob } from './peers.ts';

const PROGRAM = join(process.cwd(), 'dist/cli/main.js');
const PROFILED_PROGRAM = join(import.meta.dirname, 'profiled-peer.js');

export interface LoadSource extends Pick<Origin, 'count' | 'sizeBytes' | 'mount' | 'path'> {
  /** The variables that the mount needs. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface PeerContenderOptions {
  /** Default `ringload`. */
  readonly name?: string;
  /** Compiled command line; default that of `dist`. */
  readonly program?: string;
  readonly origin: LoadSource;
  readonly folder: string;
  readonly segmentSizeBytes: number;
  /** Folder for a CPU profile of the peer; each run writes one. */
  readonly profileFolder?: string | undefined;
  /** Load with `ringload load`, whose start counts. Default: through the REST API. */
  readonly byCommand?: boolean;
  /** The peer does not compare the store's checksum. */
  readonly ignoresChecksum?: boolean;
  /** Loaded before the clock starts, so that the peer's code is compiled. */
  readonly warmUp?: Pick<LoadSource, 'count' | 'mount' | 'path'>;
  /** Further members of the load's request. */
  readonly request?: Partial<SubmitRequest>;
  /** Starts other work on the peer, and returns what ends it. */
  readonly beside?: (peer: Peer) => () => Promise<void>;
}

export function peerContender(options: PeerContenderOptions): Contender {
  const { origin, segmentSizeBytes, profileFolder, name = 'ringload', byCommand } = options;
  const program = profileFolder === undefined ? (options.program ?? PROGRAM) : PROFILED_PROGRAM;
  const folder = join(options.folder, 'peer');
  const { warmUp, ignoresChecksum = false } = options;
  const mount = `${origin.mount}${ignoresChecksum ? ',responseChecksums=ignore' : ''}`;
  const count = origin.count + (warmUp?.count ?? 0);
  const capacity = Math.max(2 ** 30, Math.ceil(count * origin.sizeBytes * 1.5) + 2 ** 30);
  let peer: Peer | undefined;
  let isLoaded = false;
  const cleanUp = async (): Promise<void> => {
    try {
      if (isLoaded && !ignoresChecksum)
        expectCompared(origin.path, await peer?.api.newestJobOf(origin.path));
    } finally {
      await peer?.stop();
      [peer, isLoaded] = [undefined, false];
      await rm(folder, { recursive: true, force: true });
    }
  };
  return {
    name,
    pids: () => (peer === undefined ? [] : [peer.pid]),
    cleanUp,
    prepare: async () => {
      await cleanUp();
      const dataDir = join(folder, 'data');
      await mkdir(dataDir, { recursive: true });
      peer = new Peer({
        index: 0,
        program,
        dataDir,
        restPort: await freePort(),
        dataPort: await freePort(),
        join: [],
        mounts: [mount, ...(warmUp ? [warmUp.mount] : [])],
        args: ['--cache-dir', `${join(folder, 'cache')}=${capacity}`, '--log-level', 'warn'],
        env: {
          ...peerEnv(),
          ...origin.env,
          ...(profileFolder !== undefined && { BENCH_PROFILE_FOLDER: profileFolder }),
        },
      });
      await peer.start();
      await peer.waitReady();
      if (warmUp) await runJob(peer, { path: warmUp.path, segmentSize: segmentSizeBytes });
    },
    run: async () => {
      if (peer === undefined) throw new Error('no peer was prepared');
      if (byCommand === true) {
        const { program } = peer;
        const words = ['load', origin.path, '--quiet', '--peer', restUrlOf(peer)];
        await promisify(execFile)(nodeOf(program), [program, ...words], {
          env: cleanEnvironment(clientEnv()),
        });
        isLoaded = true;
        return { bytes: origin.count * origin.sizeBytes, objects: origin.count };
      }
      const request = { path: origin.path, segmentSize: segmentSizeBytes, ...options.request };
      const endOtherWork = options.beside?.(peer);
      const { counters, amplification } = await runJob(peer, request).finally(endOtherWork);
      if (amplification !== 1) throw new Error(`the amplification is ${amplification}, not 1`);
      isLoaded = true;
      return { bytes: counters.loadedBytes, objects: counters.loadedFiles };
    },
  };
}
