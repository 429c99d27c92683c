/** The under stores of a real peer. The store threads get the same mounts, and report to the same metrics, health and back-off. */
import { join } from 'node:path';
import { fromWireError } from '../../base/errors.ts';
import { areFailpointsArmed, failpoint } from '../../base/failpoint.ts';
import { memoryLimit, usableCpuCount } from '../../base/limits/process-limits.ts';
import { StoreThreads } from '../../transfer/io/store-thread/store-threads.ts';
import { handleAdmissions } from '../../transfer/io/store-thread/thread-ranges.ts';
import * as calls from './store-calls.ts';
import type { LiveMounts, MountInForce } from '../../admin/mounts/live-mounts.ts';
import type { HostOptions } from '../node-options.ts';
import { systemClock } from '../system.ts';
import type { UnderStoreDependencies } from '../../stores/dependencies.ts';
import { openUnderStore, logNetwork } from '../../stores/kit/open-stores.ts';
import { kindOf } from '../../stores/table.ts';
import { storeQueueOf } from '../../base/io/disk-queues.ts';
import { watchHungStores } from '../../admin/mounts/io/hung-stores.ts';
import { MountPoints } from '../../admin/mounts/io/mount-points.ts';
import { invariant } from '../../base/invariant.ts';
import { openNoteFile } from '../../base/io/note-file.ts';
import type { MountConfig } from '../../stores/mounts.ts';
import type { UnderStore } from '../../stores/under-store.ts';
import type { Stores, StoreParts, StoreNeeds } from '../platform.ts';

/** A thread has an event loop, some region files and some idle connections. */
const DESCRIPTORS_PER_THREAD = 32;
const THREAD_FILE_COUNT = 4;
/** A thread takes about a fifth of it. */
const MEMORY_BYTES_PER_THREAD = 512 * 1024 * 1024;
/** The calls to a `file://` store are few, so a large host makes them larger. */
const [READ_MAX_MIB, CORES_PER_READ_MIB] = [4, 8];

export class HostStores implements Stores {
  readonly env: Stores['env'];
  readonly socketMaxCount: number;
  readonly mountPoints = new MountPoints(systemClock.wallMs(), () => this.#parts?.mountSigns());
  /** None of them runs before its first call. */
  readonly threads: StoreThreads;
  readonly #options: HostOptions;
  #parts: StoreParts | undefined;
  #isNetworkLogged = false;

  constructor(options: HostOptions) {
    this.#options = options;
    const { descriptors, env, logger } = options;
    this.env = env;
    this.socketMaxCount = Math.ceil(descriptors.underStore / 2);
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
    const affordable = Math.min(
      descriptors.underStore / DESCRIPTORS_PER_THREAD,
      memoryLimit() / MEMORY_BYTES_PER_THREAD,
    );
    this.threads = new StoreThreads({
      program: new URL(`./store-worker.${extension}`, import.meta.url),
      // The main thread has little to do while files are hashed, so no core is left for it.
      maxCount: Math.max(1, Math.min(usableCpuCount(), Math.floor(affordable))),
      workerData: (number) => this.#threadData(number),
      logger,
    });
  }

  async connect(parts: StoreParts): Promise<void> {
    this.#parts = parts;
    const { settings, closer } = this.#options;
    const { mountPoints, threads } = this;
    const { mounted, ailments } = parts;
    this.#handleCalls(parts);
    closer.own('store thread', threads);
    mounted.onChange(() => {
      threads.notify(calls.MOUNTS, { mounts: mountsOfCluster(mounted), timed: mounted.timed });
    });
    await mountPoints.rememberIn(
      await openNoteFile(join(settings.config.peer.dataDir, 'mount-points.json')),
    );
    const hungStores = watchHungStores(mounted, ailments, systemClock, () => mountPoints.look());
    closer.add('watch of hung stores', () => hungStores.cancel());
  }

  open(mount: MountConfig, needs: StoreNeeds): Promise<UnderStore> {
    const dependencies: UnderStoreDependencies = {
      ...needs,
      unmountedAt: (directory) => this.mountPoints.unmountedAt(directory),
      onMainThread: (name, work) => {
        this.threads.handle(calls.storeCall(mount.path, name), (input, { signal }) =>
          work(input as never, signal),
        );
        return work;
      },
    };
    if (!this.#isNetworkLogged && !kindOf(mount.path)?.isDirectory) {
      this.#isNetworkLogged = true;
      logNetwork(dependencies);
    }
    return openUnderStore(mount, dependencies);
  }

  #threadData(number: number): calls.StoreThreadData {
    invariant(this.#parts !== undefined, 'the stores are connected before their first use');
    const { mounted, bandwidth, demands } = this.#parts;
    const { settings, descriptors, peerLimits } = this.#options;
    const { ufs, lanes, load } = settings.config;
    const { maxCount } = this.threads;
    return {
      isFurther: number > 0,
      lentMaxCount: Math.min(READ_MAX_MIB, Math.ceil(usableCpuCount() / CORES_PER_READ_MIB)),
      ufs,
      mounts: mountsOfCluster(mounted),
      timed: mounted.timed,
      socketMaxCount: this.socketMaxCount,
      peers: { ...peerLimits, socketMaxCount: Math.ceil(descriptors.readers / 4 / maxCount) },
      directIo: lanes.directIo,
      segmentSizeBytes: load.segmentSizeBytes,
      openFileMaxCount: Math.max(
        THREAD_FILE_COUNT,
        Math.ceil(descriptors.regionFiles / 8 / maxCount),
      ),
      bandwidth: bandwidth.memory,
      limitsUfs: bandwidth.limitsUfs,
      demands: demands.memory,
      hasFailpoints: areFailpointsArmed(),
    };
  }

  #handleCalls({ health, cached, bandwidth, control }: StoreParts): void {
    const { env, metrics, logger } = this.#options;
    const { threads } = this;
    threads.handle(calls.ENV, (mount) => env([mount]));
    threads.handle(calls.QUEUE, (mount) => storeQueueOf(mount).memory);
    threads.handle(calls.IS_CACHED, (path) => cached.has(path));
    threads.handle(calls.UNMOUNTED_AT, (directory) => this.mountPoints.unmountedAt(directory));
    handleAdmissions(threads, bandwidth);
    threads.on(calls.PAST_CACHES, (bytes) => {
      metrics.count('ufs_bytes_total', {}, bytes);
    });
    threads.on(calls.SETBACK, ({ mount, error }) => {
      health.noteSetback(mount, error);
      if (error.code === 'ufs_throttled' || error.code === 'overloaded') control.refused(mount);
    });
    threads.on(calls.FAILPOINT, failpoint);
    calls.handleMemories(threads, threads.maxCount > 1);
    calls.handleLogs(threads, logger);
    threads.on(calls.REQUEST, (request) => {
      metrics.ufsRequest(request);
    });
    threads.on(calls.HEALTH, ({ mount, error }) => {
      health.note(mount, error && fromWireError(error));
    });
  }
}

function mountsOfCluster({ inForce }: LiveMounts): MountInForce[] {
  return inForce.filter(({ source }) => source === 'cluster');
}
