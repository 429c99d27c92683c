/** One peer of a {@link PlanCluster}: a real cache, loader and executor over a disk in memory. */
import { RingloadError } from '../../../../../src/base/errors.ts';
import type { PeerId } from '../../../../../src/base/ids.ts';
import { silentLogger } from '../../../../../src/base/logger.ts';
import type { FileSegmentCache } from '../../../../../src/cache/io/file-segment-cache.ts';
import { openFileSegmentCache } from '../../../../../src/cache/io/open-file-segment-cache.ts';
import type { Disk } from '../../../../../src/cache/io/regions/disk.ts';
import {
  planeOf,
  type StreamFiller,
  type FillCommand,
  type FillResult,
} from '../../../../../src/transfer/data-plane.ts';
import { Checksummer } from '../../../../../src/cache/io/checksums/checksummer.ts';
import { sumOf } from '../../../../../src/base/io/running-sum.ts';
import { SegmentLoader } from '../../../../../src/transfer/segment-loader.ts';
import { Executor, type ExecutorOptions } from '../../../../../src/load/job/owner/executor.ts';
import { PlannedTasks } from '../../../../../src/load/job/owner/planned-tasks.ts';
import { CrashDisk } from '../../../cache/support/crash-disk.ts';
import { newMutes } from '../../../transfer/support.ts';
import type { ManualClock } from '../../../../support/memory/manual-clock.ts';
import { MemoryFileCatalog } from '../../../../support/memory/memory-file-catalog.ts';
import type { MemoryUnderStore } from '../../../../support/memory/memory-under-store.ts';
import { loaderStandIns, executorStandIns } from '../../../../support/stand-ins/load.ts';
import { NO_SCAN, NO_USERS } from '../../../../support/stand-ins/cache.ts';

export const REGION_BYTES = 64 * 1024;

export interface PlanPeerOptions extends Pick<ExecutorOptions, 'leader' | 'runOf' | 'currentTerm'> {
  readonly id: PeerId;
  readonly regionCount: number;
  readonly clock: ManualClock;
  readonly under: MemoryUnderStore;
  /** The cache of the peer with that endpoint. */
  readonly storeAt: (endpoint: string) => FileSegmentCache;
}

export interface PlanPeer {
  readonly id: PeerId;
  readonly cache: FileSegmentCache;
  readonly catalog: MemoryFileCatalog;
  readonly executor: Executor;
  readonly tasks: PlannedTasks;
}

export function endpointOf(id: PeerId): string {
  return `http://${id}`;
}

export async function openPlanPeer(options: PlanPeerOptions): Promise<PlanPeer> {
  const { id, regionCount, clock } = options;
  const cache = await openFileSegmentCache({
    scan: NO_SCAN,
    users: NO_USERS,
    directories: [{ path: '/cache', capacityBytes: regionCount * REGION_BYTES }],
    regionSizeBytes: REGION_BYTES,
    clock,
    logger: silentLogger,
    disk: withoutSyncs(new CrashDisk()),
    placeWaitMs: 500,
  });
  const catalog = new MemoryFileCatalog();
  const loader = new SegmentLoader({
    ...loaderStandIns(),
    cache,
    plane: planeOf(fillerOf(cache, options)),
    hungPeers: newMutes(clock),
    logger: silentLogger,
  });
  const executor = new Executor({
    ...executorStandIns(),
    hashSegment: () => Promise.reject(new Error('no object here has a hash')),
    ...options,
    cache,
    catalog,
    loader,
    logger: silentLogger,
    limits: {
      windowTasks: 64,
      windowBytes: 4 * REGION_BYTES,
      parallelTasks: 8,
      parallelBytes: REGION_BYTES,
      resultDelayMs: 5,
      resultBatchMaxCount: 64,
    },
    generation: 1,
    endpointOf,
    sumOf,
  });
  const tasks = new PlannedTasks({
    cache,
    catalog,
    clock,
    placement: () => ({ ownersOf: () => [] }),
    isPinned: () => false,
    hasSnapshots: () => false,
  });
  return { id, cache, catalog, executor, tasks };
}

/** Power is never cut here, so nothing has to be durable. */
function withoutSyncs(disk: CrashDisk): Disk {
  return {
    prepareDirectory: () => disk.prepareDirectory(),
    list: (path) => disk.list(path),
    remove: (path) => disk.remove(path),
    preallocate: (path, lengthBytes) => disk.preallocate(path, lengthBytes),
    freeBytes: () => disk.freeBytes(),
    syncDirectory: () => Promise.resolve(),
    open: async (path, options) =>
      Object.assign(await disk.open(path, options), { datasync: () => Promise.resolve() }),
  };
}

function fillerOf(
  cache: FileSegmentCache,
  { under, storeAt }: Pick<PlanPeerOptions, 'under' | 'storeAt'>,
): StreamFiller {
  async function* open({ source }: FillCommand, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    if (source.kind === 'ufs') {
      yield* under.readRange(source.range, signal);
      return;
    }
    const reader = await storeAt(source.endpoint).open(source.key);
    if (!reader) throw new RingloadError('not_found', 'the peer does not hold the segment');
    try {
      yield* reader.read(0, source.lengthBytes);
    } finally {
      reader.close();
    }
  }
  const fill = async (command: FillCommand, signal: AbortSignal): Promise<FillResult> => {
    const { extent } = command;
    const sums = new Checksummer(extent.lengthBytes);
    let receivedBytes = 0;
    for await (const chunk of open(command, signal)) {
      sums.update(chunk);
      await cache.write(extent, receivedBytes, chunk);
      receivedBytes += chunk.length;
    }
    return { ...sums.result(), lengthBytes: extent.lengthBytes, receivedBytes };
  };
  return { fill, close: () => Promise.resolve() };
}
