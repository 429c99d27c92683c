/** A store thread: it opens the mounts once more and handles calls. See `store-threads.ts`. */
import { parentPort, threadId, workerData, type MessagePort } from 'node:worker_threads';
import { withTimeout } from '../../base/clock.ts';
import { toWireError } from '../../base/errors.ts';
import { setFailpointHook, type Step } from '../../base/failpoint.ts';
import { silentLogger } from '../../base/logger.ts';
import { BandwidthBuckets, type BucketShare } from '../../transfer/limits/bandwidth-buckets.ts';
import type { BandwidthPass } from '../../transfer/limits/bandwidth.ts';
import { DemandCount } from '../../transfer/limits/demand-count.ts';
import { TargetFiles } from '../../transfer/io/lanes/target-files.ts';
import { PageBuffers } from '../../transfer/io/lanes/page-buffers.ts';
import { handleScans, RegionReads } from '../../transfer/io/store-thread/region-reads.ts';
import { acceptPorts } from '../../transfer/io/store-thread/store-ports.ts';
import { CLOSE } from '../../transfer/io/store-thread/store-threads.ts';
import { PortCalls } from '../../transfer/io/store-thread/thread-calls.ts';
import { handleFills } from '../../transfer/io/store-thread/thread-fills.ts';
import { handleHashes } from '../../transfer/io/store-thread/thread-hashes.ts';
import { admitOnMainThread, handleRanges } from '../../transfer/io/store-thread/thread-ranges.ts';
import { lowerPriority, NICENESS } from '../../transfer/io/thread-priority.ts';
import { limitStores } from '../../transfer/limits/limited-stores.ts';
import { newRunningSum } from '../../write/objects/io/running-sums.ts';
import { keeperOver } from '../../write/objects/io/thread-keeper.ts';
import {
  VERSION_OF_COPY,
  PATH_OF_COPY,
  withSnapshotReads,
} from '../../write/objects/io/thread-snapshots.ts';
import { handleWrites } from '../../write/objects/io/thread-writes.ts';
import { ObjectWrites } from '../../write/objects/object-writes.ts';
import { handleByteWork } from '../../write/renames/io/thread-work.ts';
import { unframeChunks } from '../../http/s3/writes/request-body.ts';
import { openUnderStore } from '../../stores/kit/open-stores.ts';
import { browseStore } from '../../stores/browse.ts';
import type { MountConfig } from '../../stores/mounts.ts';
import type { UnderStore, UnderStores } from '../../stores/under-store.ts';
import { LiveMounts } from '../../admin/mounts/live-mounts.ts';
import { systemClock as clock, systemRandom } from '../system.ts';
import { meterStore } from '../../admin/mounts/metered-stores.ts';
import * as calls from './store-calls.ts';
import { kindOf } from '../../stores/table.ts';

const data = workerData as calls.StoreThreadData;
const main = new PortCalls(parentPort as MessagePort);
const buckets = new BandwidthBuckets(data.bandwidth);
const demands = new DemandCount(data.demands);
// The main thread logs the mounts that cannot be opened.
const mounted = new LiveMounts({ ...data, env: {}, open, clock, logger: silentLogger });
const admit = admitOnMainThread(main, admissionOf);
const limited = limitStores(mounted, { limitsUfs: data.limitsUfs, admit });
const withSnapshots = withSnapshotReads(main, limited, data.peers);
const readersWait = (): boolean => demands.value > 0;
const buffers = new PageBuffers();
const regions = new RegionReads(buffers, readersWait);
const files = new TargetFiles(data.directIo, data.openFileMaxCount);
let { mounts } = data;
let opened: Promise<void> | undefined;

mounted.useTimed(data.timed);
lowerPriority(NICENESS.readers);
if (data.hasFailpoints) {
  setFailpointHook((name): undefined => {
    main.notify(calls.FAILPOINT, name as Step);
  });
}
main.on(calls.MOUNTS, (changed) => {
  ({ mounts } = changed);
  mounted.useTimed(changed.timed);
  // Stores that are open follow at once, so that the requests of a removed mount end.
  if (opened) opened = mounted.use(mounts);
});
main.on(CLOSE, () => void mounted.close());
handleFills(main, {
  stores: () => whenOpen(mounted),
  peers: data.peers,
  files,
  buffers,
  lentMaxCount: data.lentMaxCount,
  aheadFiles: new TargetFiles(data.directIo, data.openFileMaxCount, readersWait),
  admissionOf,
});
handleHashes(main, data.peers, regions, buffers);
handleScans(main, regions, files);
main.handle(calls.OPEN, async () => {
  await whenOpen(mounted);
});
main.handle(calls.BROWSE, async ({ mount, request }) =>
  JSON.stringify(await browseStore((await whenOpen(mounted)).storeOf(mount), request)),
);
main.handle(calls.STAT, async ({ path, timeoutMs }) => {
  const stores = await whenOpen(mounted);
  return withTimeout(clock, timeoutMs, (signal) => stores.storeOf(path).stat(path, signal)).catch(
    (thrown: unknown) => ({ error: toWireError(thrown) }),
  );
});
acceptPorts(main);
handleRanges(
  main,
  () => whenOpen(limited),
  (bytes) => {
    main.notify(calls.PAST_CACHES, bytes, true);
  },
);
handleByteWork(main, () => whenOpen(limited), clock);
handleWrites(main, async (notices) => {
  const stores = await whenOpen(withSnapshots);
  const keeper = keeperOver(main, data.segmentSizeBytes);
  const tools = { newSum: newRunningSum, unframe: unframeChunks };
  const snapshotPathOfCopy = (path: string) => main.call(PATH_OF_COPY, path).result;
  const versionOfCopy = (path: string) => main.call(VERSION_OF_COPY, path).result;
  return new ObjectWrites({
    stores,
    snapshotPathOfCopy,
    versionOfCopy,
    notices,
    keeper,
    clock,
    ...tools,
  });
});

async function whenOpen(stores: UnderStores): Promise<UnderStores> {
  await (opened ??= mounted.use(mounts));
  return stores;
}

async function open(mount: MountConfig): Promise<UnderStore> {
  const { event: memory } = await main.open(calls.MEMORY, { mount, threadId });
  const store = await openUnderStore(mount, {
    thread: { ...memory, isFurther: data.isFurther },
    clock,
    random: systemRandom(),
    logger: calls.loggerOver(main),
    env: await main.call(calls.ENV, mount).result,
    queue: kindOf(mount.path)?.isDirectory
      ? await main.call(calls.QUEUE, mount.path).result
      : undefined,
    isCached: (path) => main.call(calls.IS_CACHED, path).result,
    unmountedAt: (directory) => main.call(calls.UNMOUNTED_AT, directory).result,
    onSetback: (error) =>
      main.notify(calls.SETBACK, { mount: mount.path, error: toWireError(error) }),
    onMainThread: (name) => (input, signal) =>
      main.call(calls.storeCall<unknown, never>(mount.path, name), input, { signal }).result,
  });
  return meterStore(store, {
    clock,
    metrics: {
      ufsRequest: (request) => {
        main.notify(calls.REQUEST, request, true);
      },
    },
    note: (error) => {
      main.notify(calls.HEALTH, { mount: mount.path, error: error && toWireError(error) }, true);
    },
  });
}

/** The main thread has admitted the bytes, and ends the admission. */
function admissionOf(share: BucketShare): BandwidthPass {
  return {
    buckets: share,
    pass: (bytes, signal, urgency) => buckets.pass(share, bytes, clock, { signal, urgency }),
    done: () => undefined,
  };
}
