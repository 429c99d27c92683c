/**
 * A lane thread: it owns sockets, buffers and file descriptors, and executes orders. It knows
 * neither segments nor jobs. Orders and reports are sent in groups, because each message between
 * threads has a price.
 */
import { performance } from 'node:perf_hooks';
import { parentPort, workerData } from 'node:worker_threads';
import type { DirectEndpoint } from '../../../stores/range-reads.ts';
import { nameOf } from '../../../base/net/endpoint.ts';
import { ConnectionPool } from '../../../base/net/io/connection-pool.ts';
import { BandwidthBuckets } from '../../limits/bandwidth-buckets.ts';
import { SAMPLE_MS } from '../../control/request-meter.ts';
import { NICENESS, lowerPriority } from '../thread-priority.ts';
import { DemandCount } from '../../limits/demand-count.ts';
import { DemandPause } from './demand-pause.ts';
import { LANE_SCRATCH } from './exchange.ts';
import {
  LARGE_MIN_BYTES,
  type FromLanes,
  type LaneOrder,
  type LanePool,
  type LaneRequest,
  type LaneThreadOptions,
  type ThreadSample,
} from './lane-orders.ts';
import { LaneSet } from './lane-set.ts';
import { PageBuffers } from './page-buffers.ts';
import { TargetFiles } from './target-files.ts';

/**
 * Reports that nobody waits for wait for others, so that the main thread handles many at once, and they share
 * their syncs. All threads send theirs at the same multiples of this time. Few large segments end in a short
 * time, so they wait longer while further orders keep the lanes busy.
 */
const GATHER_MS = { short: 40, long: 200 };
const GATHER_MAX_COUNT = 128;
/** Object stores close idle connections after 10 to 60 s. */
const IDLE_MAX_MS = 8000;
const IDLE_CHECK_MS = 1000;

const options = workerData as LaneThreadOptions & { readonly lanePool: LanePool };
lowerPriority(NICENESS[options.lanePool]);
const sets = new Map<string, LaneSet>();
const pool = new ConnectionPool({
  ...LANE_SCRATCH,
  get maxCount() {
    return Math.ceil(options.socketMaxCount / Atomics.load(options.runningCount, 0));
  },
  idleMaxCount: Infinity,
  idleMaxMs: IDLE_MAX_MS,
  nowMs: () => performance.now(),
  onRoom: () => {
    for (const set of sets.values()) set.startWaiting();
  },
});
const pause = new DemandPause(new DemandCount(options.demands), () => performance.now());
const parts = {
  buffers: new PageBuffers(options.lanePool === 'loads' ? 'many' : 'few'),
  files: new TargetFiles(
    options.directIo,
    options.openFileMaxCount,
    options.lanePool === 'loads' ? () => pause.isOn : undefined,
  ),
  bandwidth: new BandwidthBuckets(options.bandwidth),
  pause,
  pool,
  laneMaxCount: options.laneMaxCount,
  timers: options.timers,
  nowMs: () => performance.now(),
  post,
};
let reports: FromLanes[] = [];
/** Ids of the orders whose reports may wait, and have not come yet. */
const unhurried = new Set<number>();
let sending: NodeJS.Immediate | undefined;
let gathering: NodeJS.Timeout | undefined;
let gatherMs = 0;
/** Runs while the thread has orders. */
let sampling: NodeJS.Timeout | undefined;
let utilization = performance.eventLoopUtilization();

parentPort?.on('message', (requests: readonly LaneRequest[]) => {
  const cancelled: number[] = [];
  for (const request of requests) {
    if (request.kind === 'orders') run(request.orders, request.limit);
    else if (request.kind === 'limit')
      sets.get(request.name)?.setLimit(request.limit, request.isCap);
    else if (request.kind === 'connect') connect(request.endpoint, request.count);
    else if (request.kind === 'cancel') cancelled.push(request.id);
    else if (request.kind === 'hurry') hurry(request.id);
    else for (const set of sets.values()) set.exchangeOf(request.id)?.follow(request.trail);
  }
  if (cancelled.length > 0) for (const set of sets.values()) set.cancel(cancelled);
});

setInterval(() => {
  pool.closeIdle();
  for (const [name, set] of sets) if (set.isUnused) sets.delete(name);
}, IDLE_CHECK_MS).unref();

function sample(): void {
  const nowMs = parts.nowMs();
  const endpoints = [...sets.values()].flatMap((set) => set.check(nowMs) ?? []);
  const before = utilization;
  utilization = performance.eventLoopUtilization();
  const busyShare = performance.eventLoopUtilization(utilization, before).utilization;
  if (endpoints.length === 0) {
    clearInterval(sampling);
    sampling = undefined;
  }
  parentPort?.postMessage({ busyShare, endpoints } satisfies ThreadSample);
}

function post(report: FromLanes): void {
  reports.push(report);
  sending ??= setImmediate(send);
}

function send(): void {
  clearImmediate(sending);
  clearTimeout(gathering);
  sending = gathering = undefined;
  parentPort?.postMessage(reports);
  reports = [];
}

/** A report waits only while more orders are under way than have ended: their places are not idle for long. */
function gather(report: FromLanes, set: LaneSet): void {
  const mayWait = unhurried.delete(report.id) && report.kind === 'moved' && !pause.isOn;
  if (!mayWait || reports.length + 1 >= Math.min(GATHER_MAX_COUNT, unhurried.size)) {
    post(report);
    return;
  }
  reports.push(report);
  const isLong = report.receivedBytes >= LARGE_MIN_BYTES && set.hasWaiting;
  const mostMs = isLong ? GATHER_MS.long : GATHER_MS.short;
  if (gathering && gatherMs <= mostMs) return;
  clearTimeout(gathering);
  gatherMs = mostMs;
  gathering = setTimeout(send, gatherMs - (Date.now() % gatherMs));
}

function run(orders: readonly LaneOrder[], limit: number): void {
  const endpoint = orders[0]?.request.endpoint;
  if (!endpoint) return;
  const set = setOf(endpoint, limit);
  for (const order of orders) {
    const { id, isPrefetch, reportsBegin, target } = order;
    // Other peers wait for a fill that they follow, and further copies for a request with many.
    if (isPrefetch && reportsBegin !== true && 'path' in target) unhurried.add(id);
    set.run(order, (report) => gather(report, set));
  }
}

function connect(endpoint: DirectEndpoint, count: number): void {
  pool.openIdle(nameOf(endpoint), endpoint, Math.min(count, options.laneMaxCount));
}

function hurry(id: number): void {
  unhurried.delete(id);
  if ([...sets.values()].some((set) => set.recall(id))) post({ kind: 'recalled', id });
  else for (const set of sets.values()) set.exchangeOf(id)?.hurry();
  // Its report may be among those that wait.
  if (reports.length > 0) sending ??= setImmediate(send);
}

function setOf(endpoint: DirectEndpoint, limit: number): LaneSet {
  if (!sampling) {
    // The time without orders belongs to no sample.
    for (const set of sets.values()) set.check(parts.nowMs());
    utilization = performance.eventLoopUtilization();
    sampling = setInterval(sample, SAMPLE_MS).unref();
  }
  const name = nameOf(endpoint);
  const set = sets.getOrInsertComputed(name, () => new LaneSet(name, endpoint, limit, parts));
  set.setLimit(limit);
  return set;
}
