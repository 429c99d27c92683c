/** Gets the facts of a path for which a reader waits: its state from the leader, and the plan of a load of it. */
import { within, type Clock } from '../base/clock.ts';
import { SharedResults } from '../base/collections/shared-results.ts';
import type { PathCondition } from '../base/model/reports/path-state.ts';
import type { Need, Reason } from '../base/waits/cause.ts';
import { loadedPathsOf, type PathRecord } from '../cluster/state/records/loaded-paths.ts';
import type { RulesInForce } from '../cluster/state/rule-book.ts';
import { pathCauseOf, type WantedLoad } from '../findings/path-cause.ts';
import type { LoadPlan } from '../load/job/report/load-plan.ts';
import { JOB_DEFAULTS } from '../load/job/spec/spec.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import type { PlanService } from './plan-service.ts';

export interface PathCauseOptions {
  readonly cluster: Pick<ClusterParts, 'state' | 'calls' | 'leader'>;
  readonly rules: RulesInForce;
  readonly plans: PlanService;
  readonly segmentSizeBytes: number;
  readonly clock: Clock;
}

const KEPT_COUNT = 64;
const CONDITION = { keptMs: 3000, waitMs: 700 };
/** A plan lists the store, so it is short and rare. */
const PLAN = { keptMs: 30_000, listMs: 1200, waitMs: 1500, runningMaxCount: 2 };

export function pathCauses(options: PathCauseOptions): (need: Need) => Promise<Reason> {
  const { cluster, rules, plans, segmentSizeBytes, clock } = options;
  const conditions = new SharedResults<PathCondition | undefined>(clock, KEPT_COUNT);
  const planned = new SharedResults<LoadPlan | undefined>(clock, KEPT_COUNT);
  let runningCount = 0;
  const conditionOf = ({ jobId }: PathRecord) => {
    const asked = conditions.get(jobId, CONDITION.keptMs, async () => {
      const leader = cluster.leader();
      return leader && (await cluster.calls.pathStates.ask(leader, [jobId]).catch(() => []))[0];
    });
    return within(clock, CONDITION.waitMs, asked);
  };
  const planOf = (wanted: WantedLoad) => {
    const { current } = cluster.state;
    const room = [current.epoch, current.lastFree, loadedPathsOf(current).at(-1)?.jobId];
    const limits = [rules.book.quotasOf(wanted.path), rules.book.pinnedRoots().length];
    const asked = planned.get(JSON.stringify([wanted, room, limits]), PLAN.keptMs, async () => {
      if (runningCount >= PLAN.runningMaxCount) throw new Error('other paths are being planned');
      runningCount++;
      return plans
        .plan(
          { ...JOB_DEFAULTS, segmentSizeBytes, ...wanted },
          PLAN.listMs,
          new AbortController().signal,
        )
        .catch(() => undefined)
        .finally(() => runningCount--);
    });
    return within(clock, PLAN.waitMs, asked).catch(() => undefined);
  };
  return (need) =>
    pathCauseOf(need, {
      state: cluster.state.current,
      rules: rules.book,
      wallMs: clock.wallMs(),
      conditionOf,
      ...(need.mayList && { planOf }),
    });
}
