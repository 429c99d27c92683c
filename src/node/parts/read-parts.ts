/** Opens what reads files on this peer: sources, hot copies, records for serving threads. */
import { ownersOfCopies } from '../../base/model/copies.ts';
import { openWaitBook } from './caches/wait-parts.ts';
import type { WaitBook } from '../../base/waits/wait-book.ts';
import { repeat, withTimeout } from '../../base/clock.ts';
import type { PeerId } from '../../base/ids.ts';
import type { FileCatalog, FileRecord } from '../../cache/file-catalog.ts';
import type { KnownNames } from '../../read/engine/listing/known-names.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import type { ThreadCalls } from '../../load/fill/io/store-thread/thread-calls.ts';
import { HotCopies } from '../../read/engine/sources/hot-copies.ts';
import type { ListerParts } from '../../read/engine/listing/lister.ts';
import type { ReadLink } from '../../read/engine/sources/read-link.ts';
import { fillOf, type SegmentSlice } from '../../read/engine/sources/segment-slice.ts';
import { ownCacheOf } from '../../read/engine/sources/own-cache.ts';
import { SegmentSources } from '../../read/engine/sources/segment-sources.ts';
import { ServedRecords } from '../../read/engine/records/served-records.ts';
import { SourceChoice } from '../../base/calls/source-choice.ts';
import { ServedView } from '../../read/engine/records/served-view.ts';
import { usualLinesOf } from '../../http/s3/objects.ts';
import type { MainSources, ReadWatch } from '../ports/source-calls.ts';
import type { ChangeParts } from './write/change-parts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { RenameParts } from './write/rename-parts.ts';
import { BROWSE, OPEN } from './stores/store-calls.ts';
import { SnapshotReader, type SnapshotParts } from '../../read/snapshots/snapshot-reader.ts';
import type { ReadBook } from '../../retention/usage/read-book.ts';
import { openKeptVersions } from './read-through-parts.ts';
import { openReadBook } from './caches/usage-parts.ts';
import { openGuestParts } from './guest-parts.ts';
import { jobOrderOf } from './caches/repair-parts.ts';
import { newestRecord } from '../../versions/record-order.ts';
import { loadedVersionsOf, openLostParts } from './lost-parts.ts';
import type { GuestReadiness } from '../../read/readiness/path-readiness.ts';
import { MIXED_SOURCE } from '../../base/http/mixed-source.ts';
import { snapshotSetAt } from '../../cluster/state/records/snapshot-record.ts';

/** Time to copy one segment. It is long because readers have priority. */
const HOT_COPY_TIMEOUT_MS = 60_000;
/** Threads that read wake the main thread no more often than this to keep the lease. */
const WANT_PAUSE_MS = 1000;
const RESULTS = { local: 'hit', peer: 'peer', ufs: 'miss' } as const;

interface Context extends Wiring {
  readonly readLink: ReadLink;
  readonly names: KnownNames;
  readonly order: ChangeParts;
  readonly renames: RenameParts;
  readonly snapshots: SnapshotParts;
}

export interface ReadParts {
  readonly files: SnapshotReader;
  readonly sources: MainSources;
  readonly served: ServedRecords;
  readonly readBook: ReadBook;
  readonly waitBook: WaitBook;
  /** Undefined on a member. */
  readonly guest: GuestReadiness | undefined;
  /** Serving threads have read these segments, by the number of their entries in the index. */
  readonly noteReads: (entries: Uint32Array, bytes: number) => void;
}

function openHotCopies(
  { local, cluster, loaded, closer, logger }: Wiring,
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
    budgetBytes: cluster.guests.follower ? 0 : loaded.config.cache.hotCopiesBytes,
    clock: local.clock,
    logger,
  });
  closer.add('hot copies', () => hot.close());
  return hot;
}

/** Keeps the records of the serving threads true. */
function followChanges(
  { local: { shared, mounted }, cluster: { state, changes }, order }: Context,
  served: ServedRecords,
  onFreshness: (root: string) => void,
): void {
  const { lease, steps, takeMounts } = order;
  changes.onChange(({ marks, roots }) => {
    for (const root of [...marks.map(({ path }) => path), ...roots]) served.changedBelow(root);
  });
  const view = new ServedView({ served, enterView: (text) => shared.enterView(text), onFreshness });
  const follow = (hasGap?: boolean): void => view.follow(state.current, mounted.inForce, hasGap);
  follow();
  mounted.onChange(() => follow());
  let { snapshotSteps } = state.current;
  state.onChange((current, { isSnapshot }) => {
    follow(isSnapshot);
    // Afterwards, so that the records of a step are gone before the threads serve its root again.
    if (current.snapshotSteps !== snapshotSteps) shared.takeLease('root', steps.knownForMs);
    ({ snapshotSteps } = current);
  });
  shared.takesWrites = (path) => lease.mountOf(path) !== undefined;
  lease.onMounts = () => {
    served.changed();
  };
  mounted.onChange(takeMounts);
}

/** Tells the serving threads for how long they may serve, and keeps the lease while they do. */
function shareCurrency({ local: { shared, clock }, order, closer }: Context): void {
  const { lease, steps, currency } = order;
  const share = (): void => {
    // First, so that no thread serves as a cut-off peer without saying so.
    if (currency.isCutOff) shared.cutOffPhase = currency.phase;
    shared.takeLease('cutOff', () => currency.servesCutOffForMs);
    shared.cutOffPhase = currency.phase;
    shared.takeLease('path', () => lease.leftMs);
    shared.takeLease('root', steps.knownForMs);
  };
  share();
  lease.onChange(share);
  currency.onProgress = share;
  const wanting = repeat(clock, WANT_PAUSE_MS, () => shared.untilUsed().then(() => lease.want()));
  closer.add('lease of the serving threads', () => wanting.cancel());
}

/**
 * Lets the store thread request and parse the pages of stores, once a listing has had more than one. Until
 * it is ready the main thread does so: its start must not look like a slow store, and a peer whose clients
 * list little needs no further thread.
 */
function browseInThread(thread: ThreadCalls): NonNullable<ListerParts['inThread']> {
  let state: 'closed' | 'opening' | 'open' = 'closed';
  return (mount, request) => {
    if (state === 'open') return thread.call(BROWSE, { mount, request }).result;
    if (state === 'closed' && request.after !== undefined) {
      state = 'opening';
      thread.call(OPEN, undefined).result.then(
        () => (state = 'open'),
        () => (state = 'closed'),
      );
    }
    return undefined;
  };
}

/** Counts the reads of all threads. */
function watchReads(
  { cluster: { ring }, readLink, metrics }: Context,
  hot: HotCopies,
  readBook: ReadBook,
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
    onRead: (reader, path, from, bytes) => readBook.count(reader, path, RESULTS[from], bytes),
    onPassedThrough: (bytes) => metrics.count('read_bytes_total', { result: 'miss' }, bytes),
    onAsking: (peer) => readLink.onAsking(peer),
    onResponse: (endpoint) => readLink.onResponse(endpoint),
  };
}

export function openReadParts(context: Context, rules: RulesInForce): ReadParts {
  const { local, cluster, readLink, names, loaded, metrics, closer, logger } = context;
  const { cache, loader, stores, openStoreRange } = local;
  const { ring, changes } = cluster;
  const { missedWrites, lease, catalog } = context.order;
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
  const hot = openHotCopies(context, choice);
  const waitBook = openWaitBook(context);
  const readBook = openReadBook(context, rules, waitBook.meter);
  const watch = watchReads(context, hot, readBook);
  const { regionSizeBytes } = loaded.config.cache;
  const guest = openGuestParts(
    { ...context, regionSizeBytes, usesTls: loaded.config.tls.certFile !== '' },
    {
      rules,
      files: () => files,
      sources: () => sources,
      waits: waitBook.meter,
      inOrder: (peers) => choice.order(peers),
    },
  );
  if (guest) void cache.readRest().then(guest.start);
  const sources: SegmentSources = new SegmentSources({
    ...watch,
    cache: { ...ownCacheOf(cache, loader), copy: guest?.copy },
    network: readLink,
    openStoreRange,
    choice,
    placement,
    clock: local.clock,
    logger,
  });
  const { load, ufs } = loaded.config;
  const jobOrder = jobOrderOf(() => cluster.state.current);
  const kept = openKeptVersions(context, rules, () => files);
  const files: SnapshotReader = new SnapshotReader(
    {
      ...guest?.reads,
      names,
      loaded: () => cluster.state.current,
      reach: local.reach,
      renames: context.renames.gate,
      inThread: browseInThread(local.storeThreads),
      onFound: (found, learned) => {
        served.found(found, learned);
      },
      openStoreRange,
      ...watch,
      catalog: drainAwareCatalog({
        catalog: local.catalog,
        drainingPeers: () => ring.drainingPeers(),
        recordAt: (peer, path) => readLink.recordAt(peer, path),
      }),
      stores,
      sources,
      changes,
      newestOf: (records) => newestRecord(records, jobOrder),
      missedWrites,
      network: readLink,
      placement,
      segmentSizeBytes: load.segmentSizeBytes,
      statTimeoutMs: ufs.listTimeoutMs,
      freshnessOf: (path) => rules.explicitFreshnessOf(path),
      metadataMaxAgeMs: ufs.metadataMaxAgeMs,
      kept,
      ...openLostParts(context),
      onUnsure: () => metrics.count('unsure_responses_total', {}),
      onMixedSource: (path) => {
        metrics.count('mixed_copies_total', {});
        logger.warn(MIXED_SOURCE, { path });
      },
      onMixed: () => metrics.count('mixed_listings_total', {}),
      waits: waitBook.meter,
      onLookup: (path) => readBook.countLookup(path),
      shared: local.shared,
      clock: local.clock,
    },
    context.snapshots,
  );
  const served: ServedRecords = new ServedRecords({
    ...local,
    changes,
    isServed: (record) => files.isServed(record),
    snapshotRootOf: (path) => snapshotSetAt(cluster.state.current, path)?.root,
    hasAttributes: (path) => stores.storeOf(path).hasAttributes === true,
    linesOf: usualLinesOf,
  });
  local.stored.tell = (records) => {
    // Readers tend to follow a load.
    lease.want();
    served.stored(records.map((record) => catalog.judged(record)));
  };
  Object.assign(local.caches, loadedVersionsOf(cluster, context.snapshots, files, rules));
  changes.keepCurrent(files);
  shareCurrency(context);
  followChanges(context, served, (root) => void kept.records.tidy(root));
  closer.add('served records', () => served.close());
  const noteReads = (entries: Uint32Array, bytes: number): void => {
    if (entries.length === 0) return;
    cache.noteReads(entries);
    metrics.count('cache_requests_total', { result: 'hit' }, entries.length);
    metrics.count('read_bytes_total', { result: 'hit' }, bytes);
    let read: ReadonlySet<number> | undefined;
    hot.servedHere((key) => (read ??= new Set(entries)).has(cache.entryOf(key)));
  };
  const forThreads = { cache, loader, network: readLink, files, watch, copy: guest?.copy };
  return {
    files,
    sources: forThreads,
    served,
    noteReads,
    readBook,
    waitBook,
    guest: guest?.readiness,
  };
}

type ReadCatalog = Pick<FileCatalog, 'get' | 'scan'>;

/**
 * A catalogue for readers that also finds records on draining members. These own no keys, but still hold
 * what has not been moved.
 */
export function drainAwareCatalog(options: {
  readonly catalog: ReadCatalog;
  readonly drainingPeers: () => readonly PeerId[];
  readonly recordAt: (peer: PeerId, path: string) => Promise<FileRecord | undefined>;
}): ReadCatalog {
  const { catalog, drainingPeers, recordAt } = options;
  return {
    scan: (request) => catalog.scan(request),
    get: async (path) => {
      const here = await catalog.get(path);
      if (here) return here;
      for (const peer of drainingPeers()) {
        const record = await recordAt(peer, path).catch(() => undefined);
        if (record) return record;
      }
      return undefined;
    },
  };
}
