/** Opens what knows who uses the caches: the book of reads, the meter of pins, and the service. */
import type { TalliedReads } from '../../../base/model/reports/read-tally.ts';
import { ReadBook } from '../../../retention/usage/read-book.ts';
import { BYTE_SOURCES } from '../../../base/waits/activity.ts';
import type { WaitMeter } from '../../../base/waits/wait-meter.ts';
import { NamedPaths, namesSamePaths } from '../../../retention/usage/named-paths.ts';
import type { Wiring } from '../cluster/cluster-parts.ts';
import type { RulesInForce } from '../../../cluster/state/rule-book.ts';
import { UsageService } from '../../../services/usage-service.ts';
import { readTotalsOf, type HistoryService } from '../../../services/history-service.ts';
import { presentIds } from '../../../cluster/state/records/member.ts';
import { USE_CALLS, UseCollector, UseReporter } from '../../../retention/usage/guest-use.ts';
import { isSpace } from '../../../base/model/snapshots/snapshot-path.ts';
import { ReadDates } from '../../../retention/usage/read-dates.ts';

export function openReadBook(
  { local, cluster: { state }, access, metrics }: Wiring,
  inForce: RulesInForce,
  waits: WaitMeter,
): ReadBook {
  const count = (reads: TalliedReads): void => {
    metrics.principalReads(reads);
    const { hit, peer: remote, miss } = reads.bytes;
    const bytes = { hit, remote, miss };
    for (const kind of BYTE_SOURCES)
      if (bytes[kind] > 0) waits.entryOf(kind, `${reads.path}/`).amount += bytes[kind];
  };
  const hasFreshness = (path: string): boolean => inForce.explicitFreshnessOf(path) !== undefined;
  const book = new ReadBook(local.clock, count, hasFreshness);
  waits.paths = book.paths;
  const named = new NamedPaths();
  const update = (): void => {
    const ofPrincipals =
      access.list?.principals.flatMap(({ paths = [], loadPaths = [] }) => [
        ...paths,
        ...loadPaths,
      ]) ?? [];
    book.changePaths({ ...named.follow(state.current, ofPrincipals), mounts: local.stores.mounts });
  };
  let seen = state.current;
  state.onChange((next) => {
    const before = seen;
    seen = next;
    if (!namesSamePaths(before, next)) update();
  });
  access.onChange(update);
  local.mounted.onChange(update);
  update();
  return book;
}

export function openGuestUse(
  { local: { cache, clock }, cluster, metrics, closer }: Wiring,
  book: ReadBook,
  history: HistoryService,
): void {
  const { follower, host } = cluster.guests;
  const parts = {
    calls: cluster.bindCalls(USE_CALLS),
    book,
    segments: cache.readers.distantReads(),
    clock,
  };
  const use = follower
    ? new UseReporter({
        calls: parts.calls,
        book,
        segments: parts.segments,
        clock,
        upstream: () => follower.host,
        totals: () => readTotalsOf(metrics),
      })
    : new UseCollector({
        calls: parts.calls,
        book,
        segments: parts.segments,
        clock,
        members: () => presentIds(cluster.state.current.members),
        guestCount: () => host?.list().length ?? 0,
        onAmounts: (amounts) => history.addOfGuest(amounts),
      });
  closer.own('reads at guests', use);
}

export function openUsage(
  { local, cluster, access, closer }: Wiring,
  reads: ReadBook,
  rules: RulesInForce,
): UsageService {
  if (!cluster.guests.follower) {
    const { named, mounts } = reads.paths.list;
    local.cache.figures.changeUsagePaths({ added: named, removed: [], mounts });
    reads.onPaths((change) => local.cache.figures.changeUsagePaths(change));
  }
  return new UsageService({
    state: cluster.state,
    calls: cluster.calls,
    reads,
    dates: closer.own('last reads', new ReadDates(reads, local.readDates, local.clock)),
    room: () => local.cache.figures.room(isSpace),
    clock: local.clock,
    cached: () => local.cache.figures.cachedBytes(isSpace),
    rules: () => rules.book,
    principals: () => access.list?.principals ?? [],
    limitsOf: cluster.proposer.limitsOf,
  });
}
