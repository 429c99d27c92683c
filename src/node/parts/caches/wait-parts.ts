/** Opens what knows whether readers wait: the book of this peer, its samples, and the service. */
import { ReaderService, READER_CALLS } from '../../../admin/services/reader-service.ts';
import { repeat, sleep } from '../../../base/clock.ts';
import { STEP_MS, WaitBook } from '../../../base/waits/wait-book.ts';
import type { WaitMeter } from '../../../base/waits/wait-meter.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import { pathCauses } from '../../../admin/services/path-causes.ts';
import type { PlanService } from '../../../admin/services/plan-service.ts';

/** Serving threads report once a second. */
const LAG_MS = 1250;
const SAMPLE_MS = 100;
/** Covers the recent figures, with their lag. */
const SETBACK_MS = { recent: 8000, total: Infinity };

export function openWaitBook(wiring: Wiring): WaitBook {
  const { platform, local, closer } = wiring;
  const { clock } = local;
  const nowMs = (): number => clock.nowMs();
  const book = new WaitBook({ nowMs, lagMs: LAG_MS, cpuMs: platform.machine.busiestThreadMeter() });
  let busyAtMs = -Infinity;
  let isSampling = false;
  let isClosed = false;
  // An idle peer takes one sample in each step.
  const sampleWhileBusy = async (): Promise<void> => {
    isSampling = true;
    for (let sinceMs = nowMs(); ;) {
      if (sample(wiring, book.meter, sinceMs)) busyAtMs = nowMs();
      sinceMs = nowMs();
      if (isClosed || sinceMs - busyAtMs > 2 * STEP_MS) break;
      await sleep(clock, SAMPLE_MS);
    }
    isSampling = false;
  };
  const timer = repeat(clock, STEP_MS, () => {
    book.step();
    if (!isSampling) void sampleWhileBusy();
  });
  closer.add('waits of readers', () => {
    isClosed = true;
    timer.cancel();
  });
  return book;
}

/**
 * Notes what no serving thread sees: the disks, and the peers from which this cache copies for a reader.
 * @returns whether any of them is busy
 */
function sample(
  { platform, local: { loader } }: Wiring,
  meter: WaitMeter,
  sinceMs: number,
): boolean {
  const copies = loader.awaitedCopies();
  const disks = platform.disks
    .queues()
    .filter((disk) => disk.isReading || (copies.length > 0 && !disk.isIdle));
  for (const { path, endpoint } of copies) meter.begin('peer', path, endpoint, sinceMs).end();
  for (const { memory } of disks) meter.begin('disk', '', memory.name, sinceMs).end();
  return copies.length + disks.length > 0;
}

export function openReaders(
  { local, cluster, metrics, loaded }: Wiring,
  book: WaitBook,
  rules: RulesInForce,
  plans: PlanService,
): ReaderService {
  const { state, guests, announcement } = cluster;
  const { ufs, load } = loaded.config;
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
    limit: setting && [`ufs.${setting}`, ufs[setting]],
    troubles: (span) => ({
      setbacks: local.stores.mounts.flatMap((store) => {
        const text = local.health.setbackOf(store, SETBACK_MS[span]);
        return text ? [[store, text] as const] : [];
      }),
      failingStores: local.health
        .states()
        .flatMap(({ path, isReachable }) => (isReachable ? [] : path)),
      leftOutBytes: guests.follower?.usage().leftOutBytes ?? 0,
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
