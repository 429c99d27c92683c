/** Collaborators of loads that do nothing. A test spreads them first, and then gives those that it looks at. */
import type { PeerId } from '../../../src/base/ids.ts';
import { SnapshotRecords } from '../../../src/cache/snapshots/snapshot-records.ts';
import { LASTING_SNAPSHOTS } from './cache.ts';
import { EMPTY_STATE } from '../../../src/cluster/state/cluster-state.ts';
import { Bandwidth } from '../../../src/transfer/limits/bandwidth.ts';
import { DemandCount } from '../../../src/transfer/limits/demand-count.ts';
import type { SegmentLoaderOptions } from '../../../src/transfer/segment-loader.ts';
import { ListedSplits } from '../../../src/load/job/listing/listed-splits.ts';
import { RangeMemory } from '../../../src/versions/ranges/range-memory.ts';
import type { CoordinatorOptions } from '../../../src/load/job/leader/coordinator.ts';
import type { Caches } from '../../../src/load/job/leader/deleted-files.ts';
import type { DriverOptions } from '../../../src/load/job/leader/effects/effect-context.ts';
import type { PreflightOptions } from '../../../src/load/job/listing/job-preflight.ts';
import type { ExecutorOptions } from '../../../src/load/job/owner/executor.ts';
import { Rooms, type RoomsOptions } from '../../../src/load/job/room/rooms.ts';
import { ManualClock } from '../memory/manual-clock.ts';
import { MemoryFileCatalog } from '../memory/memory-file-catalog.ts';
import { NO_LIVE_STORES } from '../../../src/cluster/state/live-stores.ts';

const ignore = (): undefined => undefined;
const nothing = async (): Promise<undefined> => undefined;
const unexpected = (): Promise<never> => Promise.reject(new Error('this test has no such part'));

/** No limit, and nobody who counts. */
export function loaderStandIns() {
  return {
    bandwidth: new Bandwidth(new ManualClock(), undefined),
    observe: ignore,
    twins: () => [],
    demands: new DemandCount(),
  } satisfies Partial<SegmentLoaderOptions>;
}

/** An owner that is alone with its catalogue, and whose limits do not grow. */
export function executorStandIns() {
  const demand = {
    requestCount: 0,
    requestRate: 0,
    byteRate: 0,
    isLate: false,
    bottleneck: undefined,
  };
  return {
    hashThreadCount: 1,
    snapshotRecords: new SnapshotRecords(new MemoryFileCatalog(), {
      ...LASTING_SNAPSHOTS,
      clock: new ManualClock(),
    }),
    surplus: { endCount: 0, hasLost: () => false, makeRoom: ignore, rivalsOf: ignore },
    address: () => '',
    hasLetGo: () => true,
    isStopping: () => false,
    countBeyondRing: unexpected,
    control: { demand: () => demand },
    bandwidth: { holds: () => false, settingOf: () => '' },
    demands: { value: 0 },
    recordAt: nothing,
    mayTrustCaches: () => false,
    deadVersions: { reported: nothing, loading: nothing, makeRoom: async () => false },
    onRefused: ignore,
    scan: nothing,
    whenFreed: ignore,
    onThin: ignore,
    copiesOfChanged: ignore,
    onNarrowed: nothing,
    onNew: nothing,
    versionAtStore: nothing,
    attributesAt: nothing,
    attributesAtStore: nothing,
    checkCached: () => undefined,
    checkRewritten: nothing,
  } satisfies Partial<ExecutorOptions>;
}

/** Former loads have left nothing. */
export const EMPTY_CACHES: Caches = {
  files: () => ({ next: async () => ({ done: true, value: undefined }) }),
  remove: nothing,
  retire: nothing,
  update: unexpected,
  dropOutdated: async () => [],
  unreachable: () => [],
};

/** No peer tells its room, so only the sum of all caches limits a load. */
export const SILENT_ROOMS = new Rooms({
  calls: Object.fromEntries(
    ['roomLimit', 'roomParts', 'roomExtra', 'roomTrim'].map((name) => [
      name,
      {
        handle: ignore,
        ask: unexpected,
        askAll: async (peers: PeerId[]) => ({ responses: new Map(), failed: peers }),
      },
    ]),
  ),
  state: () => EMPTY_STATE,
} as unknown as RoomsOptions);

const noImport = (): never => {
  throw new Error('the test has no import');
};
export const NO_LOCK_FILES = {
  entries: noImport,
  pin: noImport,
  digest: noImport,
  receive: noImport,
};

/** A cluster without guests, principals and snapshots. */
export const COORDINATOR_STAND_INS = {
  checkedOf: () => undefined,
  sharesOf: () => Promise.resolve([]),
  compare: undefined,
  ranges: new RangeMemory(),
  splits: new ListedSplits(),
  keeper: { ofLoad: () => () => undefined },
  lockFiles: NO_LOCK_FILES,
  caches: EMPTY_CACHES,
  rooms: SILENT_ROOMS,
  isCached: async () => false,
  isPublished: async () => false,
  lastChange: () => 0,
  guests: ignore,
  limitsOf: ignore,
  onDisplaced: ignore,
} satisfies Partial<CoordinatorOptions>;

export const DRIVER_STAND_INS = {
  ...COORDINATOR_STAND_INS,
  takeNumber: ignore,
  markMissed: nothing,
  claim: ignore,
  whyWithheld: ignore,
  onGiveUp: ignore,
} satisfies Partial<DriverOptions>;

/** No rule skips a path, and nothing is cached. */
export const PREFLIGHT_STAND_INS = {
  state: () => EMPTY_STATE,
  limits: { throttlePatienceMs: Infinity },
  isSkipped: () => false,
  rules: { live: NO_LIVE_STORES, explicitFreshnessOf: () => undefined },
  isCached: async () => false,
  untilFounded: async () => undefined,
} satisfies Partial<PreflightOptions>;
