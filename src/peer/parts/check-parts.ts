/** Opens what lets ordinary paths follow their stores. */
import { catchUp } from '../../services/catch-up.ts';
import type { ChangeDraft } from '../../cluster/state/records/changes.ts';
import type { RulesInForce } from '../../cluster/state/rule-book.ts';
import { reachesMajority } from '../../coordination/quorum.ts';
import { Differences } from '../../read/engine/checks/differences.ts';
import { PageKeeper } from '../../read/engine/checks/page-keeper.ts';
import { PathBounds } from '../../read/engine/checks/path-bounds.ts';
import { SharedPages } from '../../read/engine/checks/shared-pages.ts';
import { parsedLevel } from '../../read/engine/door.ts';
import type { ListRecords } from '../../read/engine/listing/page-records.ts';
import { browseStore } from '../../stores/browse.ts';
import { watchStores } from '../../stores/same-stores.ts';
import type { Wiring } from './cluster/cluster-parts.ts';
import type { ChangeParts } from './write/change-parts.ts';

interface Context {
  readonly wiring: Wiring;
  readonly order: ChangeParts;
  readonly rules: RulesInForce;
}

export interface CheckParts {
  readonly differences: Differences;
  readonly keeper: PageKeeper;
  readonly pages: SharedPages;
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
      await order.queue.add(drafts);
      if (!isApplied()) await catchUp({ calls, leader, consensus, clock: local.clock });
      return isApplied();
    },
  };
}

/** @param list the records of the whole cluster */
export function openCheckParts(context: Context, list: ListRecords): CheckParts {
  const { local, cluster, settings, metrics, closer } = context.wiring;
  const { stores, reach, clock } = local;
  const { states } = local.shared;
  const { rules } = context;
  const { ufs } = settings.config;
  const state = () => cluster.state.current;
  const { hasQuorum, order } = logForReaders(context);
  const differences = new Differences({
    state,
    rules,
    stores,
    list,
    hasQuorum,
    order,
    timeoutMs: ufs.listTimeoutMs,
    clock,
    onEntered: (changes) => {
      for (const { kind } of changes) metrics.count('store_changes_total', { kind });
    },
  });
  const intervalMs = ufs.checkIntervalMs;
  const bounds = new PathBounds({ state, rules, stores, states, intervalMs });
  const keeper = new PageKeeper({
    stores,
    browse: async (mount, request) =>
      parsedLevel(
        await (local.movers.browse(mount, request) ?? browseStore(stores.storeOf(mount), request)),
      ),
    reach,
    bounds,
    intervalMs,
    clock,
  });
  const call = cluster.calls.storePage;
  call.handle((request) => keeper.pageFor(request));
  bounds.follow();
  cluster.state.onChange(() => bounds.follow());
  const keepsStores = watchStores(stores);
  local.mounted.onChange(() => {
    if (!keepsStores()) for (const memory of [states, keeper]) memory.clear();
    bounds.follow();
  });
  closer.add('pages of the stores', () => keeper.clear());
  const patienceMs = local.timers.reportMs;
  const pages = new SharedPages({
    states,
    own: keeper,
    call,
    leader: cluster.leader,
    patienceMs,
    clock,
  });
  return { differences, keeper, pages };
}
