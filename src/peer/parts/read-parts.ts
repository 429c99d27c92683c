/** Opens what reads files on this peer: sources, hot copies, records for serving threads. */
import { ownersOfCopies } from '../../base/model/copies.ts';
import { openWaitBook } from './caches/wait-parts.ts';
import type { WaitBook } from '../../base/waits/wait-book.ts';
import { withTimeout } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { KnownNames } from '../../read/engine/listing/known-names.ts';
import { DATA_SETS_FORMAT } from '../../cluster/state/cluster-format.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { HotCopies } from '../../read/engine/sources/hot-copies.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import { fillOf, type SegmentSlice } from '../../read/engine/sources/segment-slice.ts';
import { ownCacheOf } from '../../read/engine/sources/own-cache.ts';
import { SegmentSources } from '../../read/engine/sources/segment-sources.ts';
import { ServedRecords } from '../../read/engine/records/served-records.ts';
import { SourceChoice } from '../../base/calls/source-choice.ts';
import { usualLinesOf } from '../../http/s3/objects.ts';
import { RESULTS } from '../../read/engine/sources/source-ways.ts';
import type { MainSources } from '../ports/source-calls.ts';
import type { ReadWatch } from '../ports/watch-calls.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import { type SnapshotParts, SnapshotReader } from '../../read/snapshots/snapshot-reader.ts';
import type { ReadBook } from '../../retention/usage/read-book.ts';
import { openReadThroughVersions } from './read-through-parts.ts';
import { openReadBook } from './caches/usage-parts.ts';
import { type GuestParts, openGuestParts } from './guest-parts.ts';
import type { RepairParts } from './caches/repair-parts.ts';
import { newestRecord } from '../../versions/record-order.ts';
import { openLostParts } from './lost-parts.ts';
import { ShownRecords } from '../../read/snapshots/shown-records.ts';
import { shown } from '../../cache/snapshots/sharing-catalog.ts';
import { drainAwareCatalog } from '../../read/engine/records/draining.ts';
import { ServedCurrency } from '../../read/engine/records/served-currency.ts';
import { RenameGate } from '../../write/renames/rename-gate.ts';
import type { Translations } from '../earlier-releases.ts';
import { openNames, openSnapshotParts } from './caches/name-parts.ts';
import { atLoadedCommit } from '../../versions/loads/loaded-commit.ts';
import { partOfChanged } from '../../versions/loads/loaded-part.ts';
import { type CheckParts, openCheckParts } from './check-parts.ts';

/** Time to copy one segment. It is long because readers have priority. */
const HOT_COPY_TIMEOUT_MS = 60_000;

interface Context {
  readonly wiring: Wiring;
  readonly readLink: ReadLink;
  readonly order: ChangeParts;
  readonly repair: RepairParts;
  readonly rules: RulesInForce;
  readonly compat: Translations | undefined;
}

export interface ReadParts {
  readonly files: SnapshotReader;
  readonly names: KnownNames;
  readonly checks: CheckParts;
  readonly snapshotNames: SnapshotParts['names'];
  /** Holds back what would show half a rename. */
  readonly gate: RenameGate;
  readonly sources: MainSources;
  readonly served: ServedRecords;
  readonly readBook: ReadBook;
  readonly waitBook: WaitBook;
  /** Undefined on a member. */
  readonly guest: GuestParts | undefined;
  /** Serving threads have read these segments, by the number of their entries in the index. */
  readonly noteReads: (entries: Uint32Array, bytes: number) => void;
}

function openHotCopies(
  { local, cluster, settings, closer, logger }: Wiring,
  choice: SourceChoice,
): HotCopies {
  const { ring, endpointOf, self } = cluster;
  const ownersOf = ({ record, index }: SegmentSlice): readonly PeerId[] => {
    const { path, segmented } = record;
    return ownersOfCopies(ring.readPlacement(), { path, index, segmented }, record);
  };
  const hot = new HotCopies({
    cache: local.cache,
    copy: async (slice) => {
      const request = {
        ...fillOf(slice),
        peerEndpoints: choice.order(ownersOf(slice)).flatMap((peer) => endpointOf(peer) ?? []),
        allowUfs: false,
      };
      const load = (signal: AbortSignal) => local.loader.load(request, signal);
      await withTimeout(local.clock, HOT_COPY_TIMEOUT_MS, load);
    },
    isOwner: (slice) => ownersOf(slice).includes(self),
    // A guest keeps all that it reads.
    budgetBytes: cluster.guests.follower ? 0 : settings.config.cache.hotCopiesBytes,
    clock: local.clock,
    logger,
  });
  closer.add('hot copies', () => hot.close());
  return hot;
}

/** Counts the reads of all threads. */
function watchReads(
  {
    wiring: {
      local: { cache },
      cluster: { ring },
      metrics,
    },
    readLink,
  }: Context,
  hot: HotCopies,
): ReadWatch {
  return {
    onServed: (from, bytes, slice, count) => {
      if (from !== 'ufs' && !slice.record.ifMissing) hot.served(from, slice, bytes);
      const result = RESULTS[from];
      metrics.count('cache_requests_total', { result }, count);
      metrics.count('read_bytes_total', { result }, bytes);
    },
    onRelayed: (peer, bytes) => {
      if (ring.isFar(peer)) metrics.count('cross_zone_bytes_total', { kind: 'read' }, bytes);
    },
    onUnreadable: () => metrics.count('cache_requests_total', { result: 'error' }),
    onTrouble: (kind) => metrics.count('read_troubles_total', { kind }),
    onOpened: (entry) => cache.readers.noteReads([entry]),
    onMissed: (count, bytes) => {
      if (count > 0) metrics.count('cache_requests_total', { result: 'miss' }, count);
      metrics.count('read_bytes_total', { result: 'miss' }, bytes);
    },
    onPassedThrough: (bytes) => metrics.count('read_bytes_total', { result: 'miss' }, bytes),
    onAsking: (peer) => readLink.onAsking(peer),
    onResponse: (endpoint) => readLink.onResponse(endpoint),
  };
}

export function openReadParts(context: Context): ReadParts {
  const { readLink, rules, order } = context;
  const { local, cluster, settings, metrics, closer, logger } = context.wiring;
  const { cache, loader, stores, shared, clock } = local;
  const { openStoreRange, browse, stat } = local.movers;
  const { ring, state, changes } = cluster;
  const { lease, catalog } = order;
  const names = openNames(context, () => files);
  const snapshots = openSnapshotParts(context);
  const gate = new RenameGate(() => state.current.renames, cluster.calls, clock);
  const placement = () => ring.readPlacement();
  const choice = new SourceChoice({
    clock: local.clock,
    random: local.random(),
    timers: local.timers,
    isFar: (peer) => ring.isFar(peer),
  });
  cluster.network.onLinkChange(({ peerId, reachable, wasExpected }) => {
    if (reachable && wasExpected !== true) choice.noteAlive(peerId);
  });
  const hot = openHotCopies(context.wiring, choice);
  const waitBook = openWaitBook(context.wiring);
  const readBook = openReadBook(context.wiring, rules, waitBook.meter);
  const watch = watchReads(context, hot);
  const guest = openGuestParts(context, {
    rules,
    files: () => files,
    sources: () => sources,
    waits: waitBook.meter,
    inOrder: (peers) => choice.order(peers),
  });
  if (guest) void cache.readRest().then(guest.start);
  const sources: SegmentSources = new SegmentSources({
    onServed: watch.onServed,
    onRelayed: watch.onRelayed,
    onUnreadable: watch.onUnreadable,
    onTrouble: watch.onTrouble,
    cache: { ...ownCacheOf(cache, loader), copy: guest?.copy },
    network: readLink,
    openStoreRange,
    choice,
    placement,
    clock: local.clock,
    logger,
  });
  const { load, ufs } = settings.config;
  const kept = openReadThroughVersions(context.wiring, rules, () => files);
  const { lost } = openLostParts(context);
  const checks = openCheckParts(context, (asked, leftOut) => files.listRecords(asked, leftOut));
  const files: SnapshotReader = new SnapshotReader(
    {
      guest: guest?.records,
      guestNames: order.guestNames,
      names,
      loaded: () => cluster.state.current,
      reach: local.reach,
      renames: gate,
      inThread: browse,
      stat,
      evictionsAt: cluster.calls.evictions.ask,
      onFound: (found, learned) => {
        served.found(found, learned);
      },
      openStoreRange,
      onRead: (reader, path, from, bytes) => readBook.count(reader, path, RESULTS[from], bytes),
      onPassedThrough: watch.onPassedThrough,
      catalog: drainAwareCatalog({
        catalog: local.catalog,
        drainingPeers: () => ring.drainingPeers(),
        recordAt: (peer, path) => readLink.recordAt(peer, path),
      }),
      stores,
      sources,
      changes,
      newestOf: (records) => newestRecord(records, cluster.jobOrder),
      network: readLink,
      placement,
      segmentSizeBytes: load.segmentSizeBytes,
      statTimeoutMs: ufs.listTimeoutMs,
      freshnessOf: (path) => rules.explicitFreshnessOf(path),
      rules,
      metadataMaxAgeMs: ufs.metadataMaxAgeMs,
      kept,
      lost,
      differences: checks.differences,
      pages: checks.pages,
      partOf: (path) => partOfChanged(state.current, path, changes.numberOf(path)),
      atLoadedCommit: (path) => atLoadedCommit(state.current, path, changes.numberOf(path)),
      onUnanswered: () => metrics.count('unsure_responses_total', {}),
      onMixed: () => metrics.count('mixed_listings_total', {}),
      waits: waitBook.meter,
      onLookup: (path) => readBook.countLookup(path),
      shared: local.shared,
      clock: local.clock,
    },
    snapshots,
  );
  const served: ServedRecords = new ServedRecords({
    shared,
    catalog: local.catalog,
    clock,
    changes,
    isServed: (record) => files.isServed(record),
    snapshots: new ShownRecords({
      state: snapshots.state,
      rules,
      catalog: local.catalog,
      snapshotRecords: local.snapshotRecords,
      shelves: context.repair.sums.snapshots,
      writes: snapshots.writes,
    }),
    hasAttributes: (path) => stores.storeOf(path).hasAttributes === true,
    mayLackAttributes: () => state.current.format >= DATA_SETS_FORMAT,
    linesOf: usualLinesOf,
  });
  local.storedCatalog.onStored((records) => {
    // Readers tend to follow a load.
    lease.want();
    shared.roots.reopen(records);
    served.stored(shown(records).map((record) => catalog.judged(record)));
  });
  local.snapshotRecords.onGrown(served);
  changes.keepCurrent(files);
  const currency = new ServedCurrency({
    self: cluster.self,
    shared,
    served,
    state,
    changes,
    mounted: local.mounted,
    pages: checks.pages,
    lease,
    currency: order.currency,
    steps: order.steps,
    onFreshness: (root) => void kept.records.tidy(root),
    clock,
  });
  closer.own('lease of the serving threads', currency);
  closer.add('served records', () => served.close());
  const noteReads = (entries: Uint32Array, bytes: number): void => {
    if (entries.length === 0) return;
    cache.readers.noteReads(entries);
    metrics.count('cache_requests_total', { result: 'hit' }, entries.length);
    metrics.count('read_bytes_total', { result: 'hit' }, bytes);
    let read: ReadonlySet<number> | undefined;
    hot.servedHere((key) => (read ??= new Set(entries)).has(cache.entryOf(key)));
  };
  const forThreads = { cache, loader, network: readLink, files, watch, copy: guest?.copy };
  return {
    files,
    names,
    checks,
    snapshotNames: snapshots.names,
    gate,
    sources: forThreads,
    served,
    noteReads,
    readBook,
    waitBook,
    guest,
  };
}
