/** Opens what lets ordinary paths follow their stores. */
import { catchUp } from '../../services/catch-up.ts';
import type { PeerId } from '../../base/ids.ts';
import type { ChangeDraft } from '../../cluster/state/records/changes.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { reachesMajority } from '../../coordination/quorum.ts';
import { COPY_CALLS } from '../../guests/copy-calls.ts';
import { listLostRecords } from '../../guests/lost-records.ts';
import { CheckRounds } from '../../read/engine/checks/check-rounds.ts';
import { Differences } from '../../read/engine/checks/differences.ts';
import { MetFiles } from '../../read/engine/checks/met-files.ts';
import { parsedLevel } from '../../read/engine/door.ts';
import type { ListRecords } from '../../read/engine/listing/page-records.ts';
import { browseStore } from '../../stores/browse.ts';
import type { RepairParts } from './caches/repair-parts.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { ChangeParts } from './write/change-parts.ts';

interface Context {
  readonly wiring: Wiring;
  readonly order: ChangeParts;
  readonly rules: RulesInForce;
  readonly repair: Pick<RepairParts, 'ranges'>;
}

export interface CheckParts {
  readonly differences: Differences;
  readonly rounds: CheckRounds;
  readonly met: MetFiles;
}

/** For changes that a reader finds. `order` is false if this peer has not applied them in the end. */
export function logForReaders({
  wiring: { local, cluster },
  order,
}: Pick<Context, 'wiring' | 'order'>): {
  readonly hasQuorum: () => boolean;
  readonly order: (drafts: readonly ChangeDraft[]) => Promise<boolean>;
} {
  const { changes, calls, leader, consensus } = cluster;
  return {
    hasQuorum: () => (cluster.guests.follower ? leader() !== undefined : reachesMajority(cluster)),
    order: async (drafts) => {
      const { last } = changes.log;
      const isApplied = (): boolean => drafts.every(({ path }) => changes.numberOf(path) > last);
      await order.writes.order(drafts);
      if (!isApplied()) await catchUp({ calls, leader, consensus, clock: local.clock });
      return isApplied();
    },
  };
}

/** @param list the records of the whole cluster */
export function openCheckParts(context: Context, list: ListRecords): CheckParts {
  const { local, cluster, settings, metrics, logger } = context.wiring;
  const { stores, clock } = local;
  const { calls, ring } = cluster;
  const { ufs } = settings.config;
  const state = () => cluster.state.current;
  const { hasQuorum, order } = logForReaders(context);
  const met = new MetFiles({ call: calls.checksMet, leader: cluster.leader });
  const differences = new Differences({
    state,
    rules: context.rules,
    stores,
    list,
    hasQuorum,
    order,
    timeoutMs: ufs.listTimeoutMs,
    clock,
    onMet: (path) => met.tell(path),
    onEntered: (changes) => {
      for (const { kind } of changes) metrics.count('store_changes_total', { kind });
    },
  });
  const isHeard = (member: PeerId): boolean => {
    const { self, members, isReachable } = ring.readPlacement();
    return member === self || (members.includes(member) && isReachable(member));
  };
  const guests = {
    self: cluster.self,
    calls: cluster.bindCalls(COPY_CALLS),
    state: cluster.state,
    placement: () => ring.readPlacement(),
  };
  const rounds = new CheckRounds({
    ranges: context.repair.ranges,
    digests: calls.digests,
    placement: () => ring.placement(true),
    heard: () => {
      const heard = ring.readPlacement().members.filter(isHeard);
      return heard.some((member) => ring.isSlow(member)) ? undefined : heard;
    },
    state,
    stores,
    list,
    listAtGuests: (request) => listLostRecords(guests, request),
    differences,
    browse: async (mount, request) =>
      parsedLevel(
        await (local.movers.browse(mount, request) ?? browseStore(stores.storeOf(mount), request)),
      ),
    lastChange: () => state().changes.last,
    isHeard,
    requestsPerSecond: ufs.checksPerSecond,
    intervalMs: ufs.checkIntervalMs,
    onStep: (result) => metrics.count('store_checks_total', { result }),
    random: local.random(),
    clock,
    logger,
  });
  calls.checksMet.handle((files) => rounds.met(files));
  calls.checks.handle(() => rounds.report() ?? []);
  return { differences, rounds, met };
}
