/** A thread that serves clients: the engine, its doors, and the server. */
import { setTimeout as delay } from 'node:timers/promises';
import { meteredFiles } from '../parts/metered-sources.ts';
import { HeaderMap } from '../../base/http/header-map.ts';
import { WaitMeter } from '../../base/waits/wait-meter.ts';
import { workerData } from 'node:worker_threads';
import type { Principal } from '../../read/rights/principal.ts';
import { sidecarBeside } from '../../cache/regions/layout.ts';
import { plannedHead, type FileRequest, type FileResponse } from '../../read/engine/door.ts';
import { FilePlaces, type RangesRequest } from '../../read/engine/file-places.ts';
import { PermittedNames, type ListingRequest } from '../../read/engine/permitted-files.ts';
import { memoryLimit } from '../../base/limits/process-limits.ts';
import { AHEAD_MAX_BYTES, pacedMaxBytes } from '../../read/engine/sources/ahead-room.ts';
import { keyOf } from '../../read/engine/sources/segment-slice.ts';
import { RESULTS } from '../../read/engine/sources/source-ways.ts';
import { StorePorts } from '../../transfer/io/store-thread/store-ports.ts';
import { SourceChoice } from '../../base/calls/source-choice.ts';
import { ThreadFiles } from '../../read/engine/thread-files.ts';
import { orderedBody, type BodyOrder } from '../../http/rest/doors/ordered-body.ts';
import {
  ThreadDoors,
  type DoorSettings,
  type NamedByRoute,
  type RepositoryAdvice,
} from '../../http/rest/doors/thread-doors.ts';
import { checkFilePath } from '../../load/job/spec/canonical-path.ts';
import type { RingNews } from '../../cluster/membership/ring-view.ts';
import { ThreadRing } from '../../cluster/membership/thread-ring.ts';
import { Authenticator, type S3Clients } from '../../http/s3/authenticator.ts';
import { bucketsOf } from '../../contract/buckets.ts';
import { ObjectDoor } from '../../http/s3/object-door.ts';
import {
  mainThreadCalls,
  reportFailpoints,
  type ClientThreadOptions,
} from '../../read/server/io/threads/thread-messages.ts';
import { ThreadLoads } from '../../read/server/thread-loads.ts';
import { type LocalSocket, mayGetDescriptors } from '../../read/server/io/place-offer.ts';
import { PlaceSocket } from '../../read/server/io/threads/clients/place-socket.ts';
import { Dispatcher } from '../../read/server/io/threads/clients/dispatcher.ts';
import type {
  MainPortClient,
  Planned,
  ReadPlan,
  RequestHead,
  ThreadEngine,
} from '../../read/read-plan.ts';
import { isAtOrBelow } from '../../stores/path.ts';
import { loggerOver } from '../host/store-calls.ts';
import { systemClock, systemRandom } from '../system.ts';
import { calledFiles } from './file-calls.ts';
import { DEFAULT_TIMERS } from '../../base/short-timers.ts';
import { liveCalls } from './live-calls.ts';
import { LiveFiles } from './live-files.ts';
import { openSharedCache, type SharedCache } from './shared-cache.ts';
import { threadRanges } from './source-calls.ts';
import { type PeerId, isGuestId } from '../../base/ids.ts';
import { RingloadError } from '../../base/errors.ts';
import type { UnderStores } from '../../stores/under-store.ts';
import { livePathOf } from '../../base/model/snapshots/snapshot-path.ts';
import {
  UsagePaths,
  type UsagePathChange,
  type UsagePathList,
} from '../../base/model/reports/read-tally.ts';
import { CachedRanges } from '../../read/server/io/threads/clients/cached-ranges.ts';

type Mounts = Pick<UnderStores, 'mounts' | 'named'>;

export interface EngineThreadData extends SharedCache, Mounts {
  /** Passed to {@link ObjectDoor}. */
  readonly domain?: string;
  readonly who: S3Clients;
  readonly doors: DoorSettings;
  /** The first thread listens there. */
  readonly localSocket?: LocalSocket | undefined;
  /** Passed to {@link SourceChoice} as its pause. */
  readonly silentMs?: number;
}

/** What the main thread tells about mounts, other peers and clients. */
export interface OthersNews extends Mounts {
  readonly ring: RingNews;
  /** Presented to their data endpoints. */
  readonly token: string | undefined;
  /** In which the owners are right, see `SharedRecords`. */
  readonly view: string;
  /** Who may ask; `number` counts the changes of the principals. */
  readonly clients?: Clients;
  /** Only in the first news that a thread gets. */
  readonly usagePaths?: UsagePathList;
  readonly usageChange?: UsagePathChange;
  /** Small files with which the thread is to warm up. None: it is to stop. */
  readonly warmUpPaths?: readonly string[] | undefined;
}

interface Clients extends S3Clients {
  readonly number: number;
  /** As {@link ThreadDoors.principals}. */
  readonly principals: ReadonlyMap<string, Principal> | undefined;
}

/** Requests to live stores that the thread has under way. The main thread sends further ones. */
const LOOKUP_MAX_COUNT = 128;
const WARM_UP_ATTEMPT_COUNT = 5;
const WARM_UP_RETRY_MS = 1000;

/** As the main thread has last told them. */
let warmUpPaths: readonly string[] | undefined;

const data = workerData as ClientThreadOptions & EngineThreadData;
reportFailpoints(data);
const { files: sourceFiles, records, segments } = openSharedCache(data, data.openFileMaxCount);
const nowMs = (): number => systemClock.nowMs();
let others: OthersNews | undefined;
let ring: ThreadRing | undefined;
let { mounts } = data;
let buckets = bucketsOf(data);
const authenticator = new Authenticator({ ...data.who, wallMs: () => systemClock.wallMs() });
const waits = new WaitMeter(nowMs);
const called = calledFiles(mainThreadCalls);
const live = new LiveFiles({
  records,
  main: { ...called, ...liveCalls(mainThreadCalls) },
  mounts: () => mounts,
  connectionMaxCount: Math.min(LOOKUP_MAX_COUNT, Math.ceil(data.peers.socketMaxCount / 4)),
  waits,
  timers: data.peers.timers ?? DEFAULT_TIMERS,
  clock: systemClock,
});
const main = meteredFiles({ ...called, find: live.find }, waits);
const logger = loggerOver(mainThreadCalls);
const objects = new ObjectDoor({
  buckets: () => buckets,
  authenticator,
  domain: data.domain,
  waits,
  logger,
});
const doors = new ThreadDoors(data.doors, {
  nowMs,
  logger,
  versionOf: (path) => records.find(path)?.version,
});
const choosing = {
  clock: systemClock,
  random: systemRandom(),
  isFar: (peer: string) => ring?.far.has(peer) === true,
  pauseMs: data.silentMs,
  timers: data.peers.timers,
};
const choice = new SourceChoice<PeerId>(choosing);
const loads = new ThreadLoads(data.place.loads);
const stores = new StorePorts(mainThreadCalls, systemClock);
const ranges = threadRanges(mainThreadCalls, {
  stores,
  onRead: (reader, path, from, bytes) => files.tally.count(reader, path, RESULTS[from], bytes),
  openSegment: (key) => segments.open(key),
  placement: () => {
    if (ring) return ring.placement;
    throw new RingloadError('overloaded', 'this peer is starting');
  },
  choice,
  logger,
  clock: systemClock,
  waits,
  ahead: loads.roomOf(data.place.number, 'ahead', AHEAD_MAX_BYTES),
  paced: { budget: loads.roomOf(data.place.number, 'paced', pacedMaxBytes(memoryLimit())), nowMs },
  server: () => dispatcher,
  lacks: (key) => segments.lacks(key),
  endpointOf: (peer) => ring?.endpoints.get(peer),
  token: () => others?.token,
});
const files: ThreadFiles = new ThreadFiles({
  findRecord: (path) => records.findWhole(path),
  openSegment: (key, hash) => segments.open(key, hash),
  pendingRecord: (key) => segments.pendingRecord(key),
  reads: records.reads,
  states: records.states,
  main,
  ranges,
  waits,
  ownersOf: (segment, count) => {
    const { path } = segment;
    if (!ring || others?.view !== records.view) return undefined;
    if (!mounts.some((mount) => isAtOrBelow(mount, path))) return undefined;
    // A guest keeps what it reads, so it passes no bytes on from other peers at its first try.
    if (isGuestId(ring.placement.self)) return undefined;
    const { token, view } = others;
    return {
      endpoints: ring.otherOwnersOf({ ...segment, path: livePathOf(path) }, count),
      token,
      view,
      zoneCount: ring.zoneCount,
    };
  },
  choice: new SourceChoice(choosing),
  nowMs,
});
const places = new FilePlaces({
  principalOf: (token) => {
    // The local socket serves only the peer's own user and root.
    const principal = doors.principalOf(
      HeaderMap.ofFlat(token === undefined ? [] : ['authorization', `Bearer ${token}`]),
      true,
    );
    const { localSocket } = data;
    return principal && localSocket && mayGetDescriptors(localSocket, principal)
      ? principal
      : undefined;
  },
  isFilePath,
  findRecord: (path) => records.findWhole(path),
  findSoon: (path, version) => {
    const record = live.recordOf(path);
    return record?.version === version ? Promise.resolve(record) : main.findSoon(path, version);
  },
  segments,
  files,
  waits,
});

function match(
  head: RequestHead,
  client: MainPortClient | undefined,
): FileRequest | ListingRequest | RangesRequest | FileResponse | undefined {
  if (head.method !== 'GET' && head.method !== 'HEAD') return undefined;
  if (!client) return objects.match(head);
  try {
    return (
      doors.matchRanges(head, client) ??
      doors.match(head, client) ??
      doors.matchListing(head, client)
    );
  } catch {
    // The route refuses the request and sends the error.
    return undefined;
  }
}

function listingPlan({ principal, list, onDone }: ListingRequest): Planned {
  const permitted = new PermittedNames(main, principal, main.resolveLinks);
  return { list: () => list(permitted).then(plannedHead), onDone: () => onDone?.() };
}

const engine: ThreadEngine = {
  plan: (head, client) => {
    const request = match(head, client);
    if (!request) return undefined;
    if ('path' in request) return files.read(request);
    if ('wanted' in request) return places.planRanges(request, bodies);
    if ('list' in request) return listingPlan(request);
    return { plan: plannedHead(request), replan: () => undefined };
  },
  read: (named, head, client) => files.read(doors.take(named as NamedByRoute, head, client)),
  posted: (head, client) => {
    try {
      return doors.matchBatch(head, client);
    } catch {
      return undefined;
    }
  },
  produce: (order, request, recycle) =>
    orderedBody(order as BodyOrder, { readOf: (item) => files.read(item), request, recycle }),
  cutOffPhase: () => records.cutOffPhase,
  onNews: (news) => {
    const { clients } = news as OthersNews;
    if (clients && clients.number !== others?.clients?.number) {
      authenticator.replace(clients);
      doors.principals = clients.principals;
      if (placeSocket) placeSocket.revoke();
    }
    others = news as OthersNews;
    ({ mounts } = others);
    stores.renew();
    live.renew();
    for (const peer of others.ring.endpoints.keys()) {
      if (ring?.endpoints.has(peer) === false) choice.noteAlive(peer);
    }
    ring = new ThreadRing(others.ring);
    if (others.usagePaths) files.tally.paths = waits.paths = new UsagePaths(others.usagePaths);
    if (others.usageChange) files.tally.paths.change(others.usageChange);
    buckets = bucketsOf(others);
    if (others.warmUpPaths) void warmUp(others.warmUpPaths);
  },
  onAdvice: (advice) => {
    doors.advise(advice as RepositoryAdvice);
  },
  takeReport: () => {
    const report = { ...files.takeReads(), requests: doors.takeCounted(), waits: waits.take() };
    const count = report.tallied.length + report.requests.length + report.waits.length;
    const lookups = live.takeLookups();
    return count + lookups.length === 0 ? undefined : { ...report, lookups };
  },
};
const dispatcher: Dispatcher = new Dispatcher(data, { engine, files: sourceFiles, logger });
const bodies = new CachedRanges(dispatcher.senders);
dispatcher.listen();
const placeSocket =
  data.localSocket &&
  data.place.number === 0 &&
  new PlaceSocket({
    local: data.localSocket,
    files: sourceFiles,
    logger,
    logOf: sidecarBeside,
    onRequest: () => dispatcher.noteClient(),
    places,
  });

function isFilePath(path: string): boolean {
  try {
    checkFilePath(path);
    return true;
  } catch {
    return false;
  }
}

/** Through a door of its own, which only the thread itself reaches. No other peer is asked. */
async function warmUp(paths: readonly string[]): Promise<void> {
  const anyone = new Authenticator({
    accessKeys: new Map(),
    unsigned: { others: 'read' },
    wallMs: nowMs,
  });
  const door = new ObjectDoor({ buckets: () => buckets, authenticator: anyone, logger });
  const planOf = (head: RequestHead): ReadPlan | undefined => {
    const request = door.match(head);
    const plan =
      request && 'path' in request
        ? files.plan(Object.assign(request, { isTrial: true }))
        : undefined;
    return plan && !('peer' in plan) && plan.body?.first ? plan : undefined;
  };
  warmUpPaths = paths;
  dispatcher.stopWarmUp();
  if (paths.length === 0) return;
  // After a start the index may be read still, and a change of the ring takes the records away.
  for (let attempt = 0; attempt < WARM_UP_ATTEMPT_COUNT; attempt++) {
    await delay(attempt * WARM_UP_RETRY_MS, undefined, { ref: false });
    if (paths !== warmUpPaths) return;
    if (await dispatcher.warmUp(paths.filter(isOneSegmentHere).flatMap(targetsOf), planOf)) return;
  }
}

function isOneSegmentHere(path: string): boolean {
  const record = records.findWhole(path)?.record;
  if (!record || record.sizeBytes > record.segmentSizeBytes) return false;
  const segment = segments.open(keyOf({ record, index: 0 }));
  segment?.close();
  return segment !== undefined;
}

/** Where the S3 port serves the file: at one target, or at none. */
function targetsOf(path: string): string[] {
  return [...buckets.values()].flatMap(({ name, mounts }) => {
    const base = mounts[0]?.base ?? '';
    return path.startsWith(base) ? [`/${name}/${encodeURIComponent(path.slice(base.length))}`] : [];
  });
}
