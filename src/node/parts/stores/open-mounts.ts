/**
 * Opens the stores of the mounts that this peer had when it ended, and those of its configuration. The
 * store threads get the same mounts, and report to the same metrics, health and back-off.
 */
import { fromWireError } from '../../../base/errors.ts';
import { areFailpointsArmed, failpoint } from '../../../base/failpoint.ts';
import { memoryLimit, usableCpuCount } from '../../../base/limits/process-limits.ts';
import type { Bandwidth } from '../../../load/fill/limits/bandwidth.ts';
import type { DemandCount } from '../../../load/fill/limits/demand-count.ts';
import { StoreThreads } from '../../../load/fill/io/store-thread/store-threads.ts';
import { handleAdmissions } from '../../../load/fill/io/store-thread/thread-ranges.ts';
import type { DescriptorShares } from '../../ports/descriptor-shares.ts';
import * as calls from './store-calls.ts';
import { rememberedMounts } from '../../../admin/mounts/io/cluster-mounts.ts';
import { LiveMounts, refusingStore } from '../../../admin/mounts/live-mounts.ts';
import type { MountHealth } from '../../../admin/mounts/mount-health.ts';
import type { Closer } from '../../closer.ts';
import type { NodeOptions } from '../../node-options.ts';
import { systemClock, systemRandom } from '../../system.ts';
import type { UnderStoreDependencies } from '../../../stores/dependencies.ts';
import { openUnderStore, logNetwork } from '../../../stores/kit/open-stores.ts';
import { meterStore } from '../../../admin/mounts/metered-stores.ts';
import { kindOf } from '../../../stores/table.ts';
import { storeQueueOf } from '../../../base/io/disk-queues.ts';
import { ownEndpointError } from '../../../admin/mounts/own-endpoint.ts';

/** A thread has an event loop, some region files and some idle connections. */
const DESCRIPTORS_PER_THREAD = 32;
const THREAD_FILE_COUNT = 4;
/** A thread takes about a fifth of it. */
const MEMORY_BYTES_PER_THREAD = 512 * 1024 * 1024;
/** The calls to a `file://` store are few, so a large host makes them larger. */
const [READ_MAX_MIB, CORES_PER_READ_MIB] = [4, 8];

interface MountParts extends Required<
  Pick<UnderStoreDependencies, 'hosts' | 'isCached' | 'unmountedAt' | 'loaded'>
> {
  /** Called when the store of a mount asks the store thread to slow down. */
  readonly onThrottled: (mount: string) => void;
  readonly descriptors: DescriptorShares;
  readonly bandwidth: Bandwidth;
  readonly demands: DemandCount;
  readonly peers: Omit<calls.StoreThreadData['peers'], 'socketMaxCount'>;
}

/** @throws config_invalid */
export async function openMounts(
  { loaded, logger, env, metrics }: NodeOptions,
  closer: Closer,
  health: MountHealth,
  options: MountParts,
): Promise<{ readonly mounted: LiveMounts; readonly storeThreads: StoreThreads }> {
  const { ufs, peer, lanes } = loaded.config;
  const { descriptors } = options;
  const socketMaxCount = Math.ceil(descriptors.underStore / 2);
  const ofCluster = () => mounted.inForce.filter(({ source }) => source === 'cluster');
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js';
  const coreCount = usableCpuCount();
  const affordable = Math.min(
    descriptors.underStore / DESCRIPTORS_PER_THREAD,
    memoryLimit() / MEMORY_BYTES_PER_THREAD,
  );
  // The main thread has little to do while files are hashed, so no core is left for it.
  const maxCount = Math.max(1, Math.min(coreCount, Math.floor(affordable)));
  const thread = new StoreThreads({
    program: new URL(`./store-worker.${extension}`, import.meta.url),
    maxCount,
    workerData: (number): calls.StoreThreadData => ({
      isFurther: number > 0,
      lentMaxCount: Math.min(READ_MAX_MIB, Math.ceil(coreCount / CORES_PER_READ_MIB)),
      ufs,
      mounts: ofCluster(),
      socketMaxCount,
      peers: { ...options.peers, socketMaxCount: Math.ceil(descriptors.readers / 4 / maxCount) },
      directIo: lanes.directIo,
      segmentSizeBytes: loaded.config.load.segmentSizeBytes,
      openFileMaxCount: Math.max(
        THREAD_FILE_COUNT,
        Math.ceil(descriptors.regionFiles / 8 / maxCount),
      ),
      bandwidth: options.bandwidth.memory,
      limitsUfs: options.bandwidth.limitsUfs,
      demands: options.demands.memory,
      hasFailpoints: areFailpointsArmed(),
    }),
    logger,
  });
  thread.handle(calls.ENV, (mount) => env([mount]));
  thread.handle(calls.QUEUE, (mount) => storeQueueOf(mount).memory);
  thread.handle(calls.IS_CACHED, options.isCached);
  thread.handle(calls.UNMOUNTED_AT, options.unmountedAt);
  handleAdmissions(thread, options.bandwidth);
  thread.on(calls.PAST_CACHES, (bytes) => {
    metrics.count('ufs_bytes_total', {}, bytes);
  });
  thread.on(calls.SETBACK, ({ mount, error }) => {
    health.noteSetback(mount, error);
    if (error.code === 'ufs_throttled' || error.code === 'overloaded') options.onThrottled(mount);
  });
  thread.on(calls.FAILPOINT, failpoint);
  calls.handleMemories(thread, maxCount > 1);
  calls.handleLogs(thread, logger);
  thread.on(calls.REQUEST, (request) => {
    metrics.ufsRequest(request);
  });
  thread.on(calls.HEALTH, ({ mount, error }) => {
    health.note(mount, error && fromWireError(error));
  });
  let isNetworkLogged = false;
  const mounted: LiveMounts = new LiveMounts({
    ufs,
    socketMaxCount,
    env: env([]),
    open: async (mount) => {
      const note = health.restart(mount.path);
      const dependencies: UnderStoreDependencies = {
        clock: systemClock,
        hosts: options.hosts,
        isCached: options.isCached,
        unmountedAt: options.unmountedAt,
        loaded: options.loaded,
        random: systemRandom(),
        logger,
        env: env([mount]),
        onSetback: (error) => health.noteSetback(mount.path, error),
        onMainThread: (name, work) => {
          thread.handle(calls.storeCall(mount.path, name), (input, { signal }) =>
            work(input as never, signal),
          );
          return work;
        },
      };
      if (!isNetworkLogged && !kindOf(mount.path)?.isDirectory) {
        isNetworkLogged = true;
        logNetwork(dependencies);
      }
      const loop = ownEndpointError(loaded, mount, dependencies.env);
      if (loop) logger.error('a store cannot be used', { reason: loop.message });
      if (loop) note(loop);
      const store = loop ? refusingStore(() => loop) : await openUnderStore(mount, dependencies);
      return meterStore(store, { metrics, clock: systemClock, note });
    },
    clock: systemClock,
    logger,
  });
  closer.add('under stores', () => mounted.close());
  closer.add('store thread', () => thread.close());
  mounted.onChange(() => {
    thread.notify(calls.MOUNTS, ofCluster());
  });
  await mounted.use(await rememberedMounts(peer.dataDir, logger));
  health.watch(mounted);
  closer.own('watch of under stores', health);
  return { mounted, storeThreads: thread };
}
