/** Opens what knows whether readers wait: the book of this peer, its samples, and the service. */
import { NodeReaderService, READER_CALLS } from '../../../admin/services/reader-service.ts';
import { repeat, sleep } from '../../../base/clock.ts';
import { diskQueues } from '../../../base/io/disk-queues.ts';
import { busiestThreadMeter } from '../../../base/io/thread-use.ts';
import type { PathState } from '../../../base/waits/cause.ts';
import { STEP_MS, WaitBook } from '../../../base/waits/wait-book.ts';
import type { WaitMeter } from '../../../base/waits/wait-meter.ts';
import {
  activeJobsAround,
  isTouchedByLoad,
  mayHaveLost,
  provedLoadOf,
  touches,
} from '../../../cluster/state/records/loaded-paths.ts';
import { snapshotSetAt } from '../../../cluster/state/records/snapshot-record.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';

/** Serving threads report once a second. */
const LAG_MS = 1250;
const SAMPLE_MS = 100;

export function openWaitBook({ local, closer }: Wiring): WaitBook {
  const { clock } = local;
  const nowMs = (): number => clock.nowMs();
  const book = new WaitBook({ nowMs, lagMs: LAG_MS, cpuMs: busiestThreadMeter() });
  let busyAtMs = -Infinity;
  let isSampling = false;
  let isClosed = false;
  // An idle peer takes one sample in each step.
  const sampleWhileBusy = async (): Promise<void> => {
    isSampling = true;
    for (let sinceMs = nowMs(); ;) {
      if (sample(local, book.meter, sinceMs)) busyAtMs = nowMs();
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
function sample({ loader }: Wiring['local'], meter: WaitMeter, sinceMs: number): boolean {
  const copies = loader.awaitedCopies();
  const disks = diskQueues().filter(
    (disk) => disk.isReading || (copies.length > 0 && !disk.isIdle),
  );
  for (const { path, endpoint } of copies) meter.begin('peer', path, endpoint, sinceMs).end();
  for (const { memory } of disks) meter.begin('disk', '', memory.name, sinceMs).end();
  return copies.length + disks.length > 0;
}

export function openReaders(
  { local, cluster, metrics }: Wiring,
  book: WaitBook,
  rules: RulesInForce,
): NodeReaderService {
  const { state, guests, announcement } = cluster;
  const stateOf = (path: string): PathState => {
    const { current } = state;
    if (rules.freshnessOf(path) === 'skip') return 'skipped';
    if (activeJobsAround(current, path).length > 0) return 'loading';
    if (snapshotSetAt(current, path)) return 'loaded';
    const load = provedLoadOf(current, path);
    if (load) return mayHaveLost(load, current) ? 'member-gone' : 'loaded';
    const hasSnapshots = touches([...current.snapshots.keys()], path);
    return hasSnapshots || isTouchedByLoad(current, path) ? 'partly' : 'not-loaded';
  };
  const service = new NodeReaderService({
    self: { ...announcement, id: cluster.self, kind: guests.follower ? 'guest' : 'member' },
    calls: cluster.bindCalls(READER_CALLS),
    book,
    members: () =>
      [...state.current.members.values()].filter((it) => !['down', 'left'].includes(it.state)),
    guests: () => guests.host?.list() ?? [],
    silentGuests: (sinceMs) => guests.host?.silentSince(sinceMs) ?? [],
    stateOf,
    troubles: () => ({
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
