/** The reading side of a simulated peer, and its part in rules and frees, wired as production does. */
import { silentLogger } from '../../../src/base/logger.ts';
import { compileFilters } from '../../../src/load/job/spec/file-filter.ts';
import type { ClusterParts } from '../../../src/peers/cluster-parts.ts';
import { drainAwareCatalog } from '../../../src/node/parts/read-parts.ts';
import { openKeptVersions } from '../../../src/node/parts/read-through-parts.ts';
import type { Closer } from '../../../src/node/closer.ts';
import { PathReadiness } from '../../../src/read/readiness/path-readiness.ts';
import { RetentionKeeper } from '../../../src/retention/retention-keeper.ts';
import type { LocalParts } from '../../../src/node/parts/local-parts.ts';
import type { ReadLink } from '../../../src/read/engine/sources/read-link.ts';
import type { RepairParts } from '../../../src/node/parts/caches/repair-parts.ts';
import { RulesInForce } from '../../../src/cluster/state/rule-book.ts';
import type { FileReader } from '../../../src/read/engine/file-reader.ts';
import { ownCacheOf } from '../../../src/read/engine/sources/own-cache.ts';
import { SegmentSources } from '../../../src/read/engine/sources/segment-sources.ts';
import { SourceChoice } from '../../../src/base/calls/source-choice.ts';
import { CacheService } from '../../../src/admin/services/cache-service.ts';
import { SnapshotReader, type SnapshotParts } from '../../../src/read/snapshots/snapshot-reader.ts';
import type { SimChanges } from './sim-changes.ts';
import { type SimConfig, REGION_BYTES } from './sim-config.ts';
import { openGuestParts } from '../../../src/node/parts/guest-parts.ts';
import { openLostParts } from '../../../src/node/parts/lost-parts.ts';
import { openNames } from '../../../src/node/parts/caches/name-parts.ts';
import { newestRecord } from '../../../src/versions/record-order.ts';

export interface ReadingParts {
  readonly local: LocalParts;
  readonly cluster: ClusterParts;
  readonly readLink: ReadLink;
  readonly repair: RepairParts;
  readonly order: SimChanges;
  readonly snapshots: SnapshotParts;
  readonly config: SimConfig['config'];
  readonly closer: Closer;
}

export interface Reading {
  readonly reader: FileReader;
  readonly rules: RulesInForce;
  readonly cache: CacheService;
  readonly readiness: PathReadiness;
}

export function openReading(parts: ReadingParts): Reading {
  const { local, cluster, readLink, repair, config, closer } = parts;
  const { state, ring, self } = cluster;
  const { cache: segmentCache, clock } = local;
  const rules = new RulesInForce(
    () => state.current,
    () => config.ufs.mounts,
  );
  const keeper = new RetentionKeeper({
    ...{ cache: segmentCache, state, clock, logger: silentLogger },
    book: () => rules.book,
    share: () => (cluster.guests.follower ? 1 : (ring.ring().shares().get(self) ?? 0)),
    ignoresPins: cluster.guests.follower !== undefined,
  });
  closer.add('retention', () => keeper.close());
  const { reader, guest, names } = openReader(parts, rules);
  const readiness = new PathReadiness({
    ...local,
    files: reader,
    state: () => state.current,
    changes: cluster.changes,
    laterWrites: parts.snapshots.writes,
    currency: parts.order.currency,
    missedWrites: parts.order.missedWrites,
    compileFilters,
    ownCopy: parts.order.ownCopy,
    names,
    guest,
  });
  const cache = new CacheService({
    ...{ ...local, ...cluster, readLink, jobOrder: repair.jobOrder, logger: silentLogger, rules },
    files: reader,
    generation: local.identity.generation,
    segmentSizeBytes: config.load.segmentSizeBytes,
  });
  closer.add('frees', () => cache.close());
  return { reader, rules, cache, readiness };
}

function openReader(
  { local, cluster, readLink: network, order, repair, snapshots, config, closer }: ReadingParts,
  rules: RulesInForce,
) {
  const { ring } = cluster;
  const { cache, loader, stores, openStoreRange, clock } = local;
  const placement = () => ring.readPlacement();
  const choice = new SourceChoice({ clock, random: local.random() });
  cluster.network.onLinkChange(({ peerId, connected }) => {
    if (connected) choice.noteAlive(peerId);
  });
  const guest = openGuestParts(
    {
      local,
      cluster,
      order,
      readLink: network,
      regionSizeBytes: REGION_BYTES,
      usesTls: false,
      closer,
      logger: silentLogger,
    },
    {
      rules,
      files: () => reader,
      sources: () => sources,
      waits: { fetching: (_segment, work) => work },
      inOrder: (peers) => choice.order(peers),
    },
  );
  const sources: SegmentSources = new SegmentSources({
    ...{ openStoreRange, network, placement, choice, clock },
    cache: { ...ownCacheOf(cache, loader), copy: guest?.copy },
    logger: silentLogger,
  });
  const lost = openLostParts({ local, cluster, readLink: network, order, logger: silentLogger });
  const names = openNames({
    local,
    cluster,
    order,
    files: () => reader,
    compat: undefined,
    metrics: { count: () => undefined },
  });
  const reader: FileReader = new SnapshotReader(
    {
      catalog: drainAwareCatalog({
        catalog: local.catalog,
        drainingPeers: () => ring.drainingPeers(),
        recordAt: (peer, path) => network.recordAt(peer, path),
      }),
      stores,
      reach: local.reach,
      names,
      loaded: () => cluster.state.current,
      newestOf: (records) => newestRecord(records, repair.jobOrder),
      sources,
      ...guest?.reads,
      ...{ network, placement, clock },
      segmentSizeBytes: config.load.segmentSizeBytes,
      statTimeoutMs: config.ufs.listTimeoutMs,
      freshnessOf: (path) => rules.explicitFreshnessOf(path),
      ...lost,
      kept: openKeptVersions({ local, cluster, closer, logger: silentLogger }, rules, () => reader),
      changes: cluster.changes,
      missedWrites: order.missedWrites,
    },
    snapshots,
  );
  cluster.changes.keepCurrent(reader);
  guest?.start();
  return { reader, names, guest: guest?.readiness };
}
