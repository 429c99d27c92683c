/**
 * Opens the data plane, which fills the cache: lane threads, streams, and the limits that apply to
 * both.
 */
import type { Bandwidth } from '../../data/bandwidth.ts';
import type { DataPlane } from '../../data/data-plane.ts';
import type { DemandCount } from '../../data/demand-count.ts';
import { DirectChoice, probeDirectory } from '../../data/io/lanes/direct-choice.ts';
import { LaneDataPlane } from '../../data/io/lanes/lane-data-plane.ts';
import { LaneThreads } from '../../data/io/lanes/lane-threads.ts';
import type { PeerAccess } from '../../data/io/data-endpoint.ts';
import type { StoreThread } from '../../data/io/store-thread/store-thread.ts';
import { ThreadDataPlane } from '../../data/io/store-thread/thread-fills.ts';
import { StreamDataPlane } from '../../data/io/stream-data-plane.ts';
import { LimitedDataPlane } from '../../data/limited-data-plane.ts';
import type { PeerSegments } from '../../data/peer-segments.ts';
import type { SlowDown } from '../../data/slow-down.ts';
import type { FileSegmentStore } from '../../cache/io/file-segment-store.ts';
import { isOwnFile } from '../../stores/table.ts';
import type { UnderStores } from '../../ufs/under-store.ts';
import type { Closer } from '../closer.ts';
import type { DescriptorShares } from '../ports/descriptor-shares.ts';
import type { NodeOptions } from '../node-options.ts';
import { systemClock } from '../system.ts';

export interface DataPlaneParts {
  readonly store: FileSegmentStore;
  readonly stores: UnderStores;
  readonly storeThread: StoreThread;
  readonly peers: PeerAccess;
  readonly client: PeerSegments;
  readonly descriptors: DescriptorShares;
  readonly bandwidth: Bandwidth;
  readonly demands: DemandCount;
  readonly slowDown: SlowDown;
  readonly closer: Closer;
}

export interface OpenedDataPlane {
  readonly plane: DataPlane;
  /** A job was submitted: gets ready for its first fill, while the leader lists. */
  readonly expectLoad: () => void;
  /** Whether a region file is written with direct I/O. */
  readonly isDirect: (filePath: string) => boolean;
}

/** Share of the lane connections that is reserved for readers; they seldom need many at once. */
const READERS_SOCKET_SHARE = 1 / 4;

/**
 * Creates lanes with streams as their fallback, or streams alone. The same limits apply to both.
 */
export function openDataPlane(options: NodeOptions, parts: DataPlaneParts): OpenedDataPlane {
  const { store, stores, storeThread, peers, descriptors, bandwidth, slowDown, closer } = parts;
  const direct = measureDirectories(options, closer);
  const inThread = new ThreadDataPlane({ thread: storeThread, placer: store, peers, direct });
  const here = new StreamDataPlane({ stores, peers: parts.client, writer: store });
  const streams: DataPlane = {
    // The main thread makes the bytes of Ringload's own files, so they need no other thread.
    fill: (command, signal) => {
      const isOwn = command.source.kind === 'ufs' && isOwnFile(command.source.range.path);
      return (isOwn ? here : inThread).fill(command, signal);
    },
    close: () => inThread.close(),
  };
  const { loaded, logger, metrics } = options;
  const { lanes, ufs } = loaded.config;
  const isDirect = (path: string): boolean => lanes.directIo === 'auto' && direct.allows(path);
  if (lanes.threadCount === 0) {
    return {
      isDirect,
      plane: new LimitedDataPlane(streams, bandwidth, slowDown),
      expectLoad: () => {
        storeThread.prepare();
      },
    };
  }
  const { threadCount, directIo } = lanes;
  const laneMaxCount = Math.ceil(ufs.connectionMaxCount / threadCount);
  const readerSockets = Math.ceil(descriptors.lanes * READERS_SOCKET_SHARE);
  const socketMaxCount = {
    readers: Math.ceil(readerSockets / threadCount),
    loads: Math.ceil((descriptors.lanes - readerSockets) / threadCount),
  };
  const openFileMaxCount = Math.ceil(descriptors.regionFiles / (2 * threadCount));
  const threads = new LaneThreads({
    threadCount,
    directIo,
    laneMaxCount,
    socketMaxCount,
    openFileMaxCount,
    bandwidth: bandwidth.memory,
    demands: parts.demands.memory,
    logger,
  });
  const plane = new LaneDataPlane({
    threads,
    streams,
    stores,
    placer: store,
    peers,
    direct,
    onFallback: (source) => {
      metrics.count('fill_fallbacks_total', { source });
    },
  });
  return {
    isDirect,
    plane: new LimitedDataPlane(plane, bandwidth, slowDown),
    expectLoad: () => {
      threads.expectLoad();
      if (stores.mounts.some((mount) => !stores.storeOf(mount).moveRange)) storeThread.prepare();
    },
  };
}

/**
 * Measures direct I/O in each cache directory, in the background. Until the result is known, direct
 * I/O is used.
 */
function measureDirectories({ loaded, logger }: NodeOptions, closer: Closer): DirectChoice {
  const { cache, lanes } = loaded.config;
  const direct = new DirectChoice({
    logger,
    probe: (directory) => probeDirectory(directory, systemClock),
  });
  if (lanes.directIo === 'auto') {
    const measured = direct.measure(cache.directories.map(({ path }) => path));
    closer.add('probe of direct I/O', () => measured);
  }
  return direct;
}
