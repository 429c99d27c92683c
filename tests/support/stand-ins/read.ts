/** Collaborators of reads that do nothing. A test spreads them first, and then gives those that it looks at. */
import { DEFAULT_TIMERS } from '../../../src/base/short-timers.ts';
import type { HungMembers } from '../../../src/base/calls/source-choice.ts';
import type { Clock } from '../../../src/base/clock.ts';
import { MIB } from '../../../src/base/units.ts';
import { WaitMeter } from '../../../src/base/waits/wait-meter.ts';
import { StoreStates } from '../../../src/cache/evidence/store-states.ts';
import { OpenReads } from '../../../src/cache/index/open-reads.ts';
import { SharedRecords } from '../../../src/cache/index/shared-records.ts';
import { EMPTY_STATE } from '../../../src/cluster/state/cluster-state.ts';
import type { FileReaderOptions } from '../../../src/read/engine/file-reader.ts';
import type { RangeWatch } from '../../../src/read/engine/range-reader.ts';
import type { SourceOptions } from '../../../src/read/engine/sources/segment-sources.ts';
import type { ThreadFilesOptions } from '../../../src/read/engine/thread-files.ts';
import { rangesOf } from '../../../src/transfer/pieces.ts';
import { StoreReach } from '../../../src/stores/reach.ts';
import type { UnderStores } from '../../../src/stores/under-store.ts';
import { NO_LIVE_STORES } from '../../../src/cluster/state/live-stores.ts';
import type { ShownRecordsOptions } from '../../../src/read/snapshots/shown-records.ts';

const ignore = (): undefined => undefined;

/** Every peer is waited for. */
export const NO_HUNG_MEMBERS: HungMembers = {
  isHung: () => false,
  unlessLate: (_peer, response) => response,
};

/** Nobody counts. */
export const UNWATCHED = {
  onServed: ignore,
  onRelayed: ignore,
  onUnreadable: ignore,
  onTrouble: ignore,
  onRead: ignore,
  onPassedThrough: ignore,
} satisfies Partial<SourceOptions & RangeWatch>;

/** All members respond, and the main thread asks the store. */
export const LISTER_STAND_INS = {
  guest: undefined,
  guestNames: undefined,
  inThread: ignore,
  stat: <T>(_path: string, statHere: () => T): T => statHere(),
  onUnanswered: ignore,
  onMixed: ignore,
  pages: { fetch: async () => undefined, renew: async () => undefined },
  differences: {
    follows: () => false,
    horizonAt: () => 0,
    inPage: async () => [],
    inRead: async () => false,
    inLookup: async () => undefined,
    evidence: { meaningOf: async () => 'absent' as const },
  },
} satisfies Partial<FileReaderOptions>;

/** A cluster without loads in its state, and without rules, writes and renames. */
export function readerStandIns(stores: UnderStores, clock: Clock) {
  return {
    ...UNWATCHED,
    ...LISTER_STAND_INS,
    openStoreRange: rangesOf(stores),
    evictionsAt: async () => [],
    reach: new StoreReach({ timers: DEFAULT_TIMERS, stores, clock }),
    renames: { find: (_path, work) => work(), browse: (_request, work) => work() },
    names: {
      browse: async () => undefined,
      lacks: async () => false,
      ifKnown: async () => undefined,
    },
    loaded: () => EMPTY_STATE,
    changes: {
      standingOf: () => 'holds',
      mayStore: () => true,
      isBehind: () => false,
    },
    kept: {
      records: { find: async () => undefined, scan: async () => [], tidy: async () => undefined },
      askHome: async () => undefined,
    },
    newestOf: ([first]) => first,
    freshnessOf: ignore,
    rules: { live: NO_LIVE_STORES },
    atLoadedCommit: ignore,
    partOf: ignore,
    onFound: ignore,
    onLookup: ignore,
    waits: new WaitMeter(() => clock.nowMs()),
    shared: new SharedRecords(MIB),
  } satisfies Partial<FileReaderOptions>;
}

export function threadFilesStandIns() {
  return {
    pendingRecord: ignore,
    waits: new WaitMeter(() => 0),
    reads: new OpenReads(),
    states: new StoreStates(MIB, () => 0),
  } satisfies Partial<ThreadFilesOptions>;
}

/** For `ShownRecords` at a peer whose snapshots share no records. */
export const NO_FREEZES: Pick<ShownRecordsOptions, 'snapshotRecords' | 'shelves'> = {
  snapshotRecords: { freezeOf: ignore, read: () => Promise.reject(new Error('nothing is frozen')) },
  shelves: { async *of() {} },
};
