/** Opens what plans of loads need: this peer's answers as an owner, and the service that asks all. */
import type { Logger } from '../../base/logger.ts';
import type { RingloadConfig } from '../../config/schema/schema.ts';
import type { Caches } from '../../job/leader/deleted-files.ts';
import { PlannedTasks } from '../../job/owner/planned-tasks.ts';
import type { ClusterParts } from '../../member/cluster-parts.ts';
import type { Closer } from '../closer.ts';
import { runLimits } from '../limits.ts';
import type { ReadLink } from '../../files/read-link.ts';
import type { RulesInForce } from '../../cluster/rules-in-force.ts';
import { NodePlanService } from '../../services/plan-service.ts';
import type { LocalParts } from './local-parts.ts';

interface Context {
  readonly local: Pick<LocalParts, 'clock' | 'random' | 'store' | 'catalog' | 'stores'>;
  readonly cluster: ClusterParts;
  readonly readLink: ReadLink;
  readonly caches: Caches | undefined;
  readonly isCached: (path: string) => Promise<boolean>;
  readonly isPlacementInOrder: () => boolean;
  readonly rules: RulesInForce;
  readonly config: Pick<RingloadConfig, 'load' | 'cache'>;
  readonly closer: Closer;
  readonly logger: Logger;
}

export function openPlans(context: Context): NodePlanService {
  const { local, cluster, rules, config, closer, logger } = context;
  const tasks = new PlannedTasks(local);
  closer.add('plans', () => tasks.close());
  cluster.calls.placementInOrder.handle(context.isPlacementInOrder);
  return new NodePlanService({
    state: () => cluster.state.current,
    ring: cluster.ring,
    calls: cluster.calls,
    self: cluster.self,
    leader: cluster.leader,
    tasks,
    readLink: context.readLink,
    limits: runLimits(config.load),
    stores: local.stores,
    caches: context.caches,
    isCached: context.isCached,
    isSkipped: (path) => rules.freshnessOf(path) === 'skip',
    segmentMaxBytes: config.cache.regionSizeBytes,
    clock: local.clock,
    random: local.random(),
    logger,
  });
}
