/** Opens the data plane, which fills the cache: lane threads and streams. */
import { MIB } from '../../base/units.ts';
import { memoryLimit, usableCpuCount } from '../../base/limits/process-limits.ts';
import { planeOf, type StreamFiller } from '../../transfer/data-plane.ts';
import { orNowhere } from '../../transfer/nowhere.ts';
import type { DirectChoice } from '../../transfer/io/lanes/direct-choice.ts';
import { LaneDataPlane } from '../../transfer/io/lanes/lane-data-plane.ts';
import { LaneThreads } from '../../transfer/io/lanes/lane-threads.ts';
import type { PeerAccess } from '../../transfer/io/data-endpoint.ts';
import type { StoreThreads } from '../../transfer/io/store-thread/store-threads.ts';
import { ThreadDataPlane } from '../../transfer/io/store-thread/thread-fills.ts';
import { StreamDataPlane } from '../../transfer/io/stream-data-plane.ts';
import type { PeerSegments } from '../../transfer/peers/peer-segments.ts';
import { StreamGate } from '../../transfer/control/stream-gate.ts';
import { mountOf } from '../../stores/path.ts';
import { isOwnFile } from '../../stores/table.ts';
import type { HostOptions } from '../node-options.ts';
import { boundsOf } from '../limits.ts';
import { systemClock } from '../system.ts';
import type { DataPlaneParts, DataMovers } from '../platform.ts';

interface PlaneParts extends DataPlaneParts {
  readonly storeThreads: StoreThreads;
  readonly peers: PeerAccess;
  readonly client: PeerSegments;
  readonly direct: DirectChoice;
}

/** Share of the lane connections that is reserved for readers; they seldom need many at once. */
const READERS_SOCKET_SHARE = 1 / 4;

/** The connections of all lane threads, unless settings say less. */
const SOCKET_MAX_COUNT = 2048;
/** What a peer needs for each lane thread of a pool. The thread's buffers take up to an eighth of that memory. */
const PER_THREAD = { memoryBytes: 512 * MIB, descriptorCount: 64 };
/** A thread writes to a few cache files of each disk. */
const OPEN_FILE_MAX_COUNT = 128;

/** Creates lanes with streams as their fallback, or streams alone. */
export function openDataPlane(
  options: HostOptions,
  parts: PlaneParts,
): Pick<DataMovers, 'plane' | 'expectLoad' | 'expectFetches'> {
  const { settings, descriptors, closer, logger, metrics } = options;
  const { cache, stores, storeThreads, peers, direct, bandwidth, control } = parts;
  const placer = orNowhere(cache.reservations);
  const inThread = new ThreadDataPlane({ thread: storeThreads, placer, peers, direct });
  const here = new StreamDataPlane({ stores, peers: parts.client, writer: cache });
  const gate = new StreamGate({
    control,
    clock: systemClock,
    mountOf: (path) => mountOf(path, stores.mounts),
    fill: (command, signal) => inThread.fill(command, signal),
  });
  closer.own('gate of streams', gate);
  const streams: StreamFiller = {
    // The main thread makes the bytes of Ringload's own files, so they need no other thread.
    fill: (command, signal) => {
      const isOwn = command.source.kind === 'ufs' && isOwnFile(command.source.range.path);
      return (isOwn ? here : gate).fill(command, signal);
    },
    close: () => inThread.close(),
  };
  const { lanes } = settings.config;
  if (lanes.threadCount === 0) {
    return {
      plane: planeOf(streams),
      expectLoad: () => {
        storeThreads.prepare();
      },
      expectFetches: () => undefined,
    };
  }
  const { directIo } = lanes;
  const bounds = boundsOf(settings);
  const affordableCount = Math.min(
    memoryLimit() / PER_THREAD.memoryBytes,
    descriptors.lanes / PER_THREAD.descriptorCount,
  );
  const countFor = (coreCount: number): number =>
    bounds.threadCount ?? Math.max(1, Math.floor(Math.min(coreCount, affordableCount)));
  // Small segments need a core for the main thread.
  const threadCount = countFor(usableCpuCount() - 1);
  const largeThreadCount = countFor(usableCpuCount());
  const laneMaxCount = bounds.connectionMaxCount ?? Infinity;
  const socketCount = Math.min(descriptors.lanes, SOCKET_MAX_COUNT);
  const readerSockets = Math.ceil(socketCount * READERS_SOCKET_SHARE);
  const socketMaxCount = { readers: readerSockets, loads: socketCount - readerSockets };
  const fileCount = descriptors.regionFiles + (descriptors.lanes - socketCount) / 2;
  const openFileMaxCount = Math.min(
    OPEN_FILE_MAX_COUNT,
    Math.ceil(fileCount / (2 * largeThreadCount)),
  );
  const threads = new LaneThreads({
    threadCount,
    largeThreadCount,
    control,
    onReplaced: (count) => {
      metrics.count('connections_replaced_total', {}, count);
    },
    directIo,
    laneMaxCount,
    socketMaxCount,
    openFileMaxCount,
    bandwidth: bandwidth.memory,
    demands: parts.demands.memory,
    timers: parts.timers,
    logger,
  });
  const plane = new LaneDataPlane({
    threads,
    streams,
    stores,
    placer,
    peers,
    direct,
    onFallback: (source) => {
      metrics.count('fill_fallbacks_total', { source });
    },
  });
  return {
    plane,
    expectLoad: () => {
      threads.expectLoad();
      cache.reservations.expectSegments();
      if (stores.mounts.some((mount) => !stores.storeOf(mount).moveRange)) storeThreads.prepare();
    },
    expectFetches: (path) => void plane.connectAhead(path),
  };
}
