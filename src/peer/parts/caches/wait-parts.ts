/** Opens what knows whether readers wait: the book of this peer, its samples, and the service. */
import { ReaderService, READER_CALLS } from '../../../services/reader-service.ts';
import { WaitBook } from '../../../base/waits/wait-book.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import { BehindSnapshots } from '../../../services/snapshots/behind-snapshots.ts';
import type { SnapshotReader } from '../../../read/snapshots/snapshot-reader.ts';
import { pathCauses } from '../../../services/path-causes.ts';
import type { PlanService } from '../../../services/plan-service.ts';
import { WaitSampler } from '../../../read/engine/sources/wait-sampler.ts';

/** Serving threads report once a second. */
const LAG_MS = 1250;
/** Covers the recent figures, with their lag. */
const SETBACK_MS = { recent: 8000, total: Infinity };
/** A peer may have last asked a store long before it responds again. */
const BACK_MS = 60_000;

export function openWaitBook({ platform, local: { clock, loader }, closer }: Wiring): WaitBook {
  const cpuMs = platform.machine.busiestThreadMeter();
  const book = new WaitBook({ nowMs: () => clock.nowMs(), lagMs: LAG_MS, cpuMs });
  closer.own('waits of readers', new WaitSampler({ book, loader, disks: platform.disks, clock }));
  return book;
}

export function openReaders(
  { local, later, cluster, metrics, settings }: Wiring,
  { waitBook: book, files }: { readonly waitBook: WaitBook; readonly files: SnapshotReader },
  rules: RulesInForce,
  plans: PlanService,
): ReaderService {
  const { state, guests, announcement } = cluster;
  const { ufs, load } = settings.config;
  const [setting] = (['bandwidthBps', 'clusterBandwidthBps'] as const).filter((it) => ufs[it] > 0);
  const service = new ReaderService({
    self: { ...announcement, id: cluster.self, kind: guests.follower ? 'guest' : 'member' },
    calls: cluster.bindCalls(READER_CALLS),
    book,
    members: () =>
      [...state.current.members.values()].filter((it) => !['down', 'left'].includes(it.state)),
    guests: () => guests.host?.list() ?? [],
    silentGuests: (sinceMs) => guests.host?.silentSince(sinceMs) ?? [],
    causeOf: pathCauses({
      cluster,
      rules,
      plans,
      segmentSizeBytes: load.segmentSizeBytes,
      clock: local.clock,
    }),
    behind: new BehindSnapshots({ state, files, rules, stores: local.stores, clock: local.clock }),
    limit: setting && [`ufs.${setting}`, ufs[setting]],
    troubles: (span) => ({
      setbacks: local.stores.mounts.flatMap((store) => {
        const text = local.health.setbackOf(store, SETBACK_MS[span]);
        return text ? [[store, text] as const] : [];
      }),
      failingStores: local.health
        .states()
        .flatMap(({ path, isReachable }) => (isReachable ? [] : path)),
      backStores: local.health.backWithin(BACK_MS),
      lacked: files.lacked.ofLast(SETBACK_MS[span]),
      leftOutBytes: later.guest.usage().leftOutBytes,
    }),
    clock: local.clock,
  });
  metrics.watch({
    readers: () => [
      { labels: {}, recent: book.recent(), total: book.total() },
      ...service
        .reports()
        .map(({ principal, name: fuse, ...spans }) => ({ ...spans, labels: { principal, fuse } })),
    ],
  });
  return service;
}
