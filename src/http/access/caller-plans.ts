/**
 * Plans as one caller may make them: of loads that it may submit. What would be evicted of other paths
 * is told without their names.
 */
import { mayUse } from '../../access/principal.ts';
import { textFor } from '../../access/shown-text.ts';
import type { LoadPlan, PlannedEviction } from '../../job/report/load-plan.ts';
import type { PlanService } from '../services.ts';
import { failuresFor, shownSpec, specFor } from './caller-jobs.ts';
import { requirePath, type Use } from './use.ts';

export function plansFor(plans: PlanService, use: Use): PlanService {
  const { caller } = use;
  if (caller.paths === undefined) return plans;
  const mayLoad = (path: string): void => {
    requirePath(use, path);
  };
  return {
    plan: async (spec, withinMs, signal) => {
      const plan = await plans.plan(await specFor(use, spec), withinMs, signal, mayLoad);
      return {
        ...plan,
        spec: shownSpec(plan.spec),
        warnings: plan.warnings.map((warning) => textFor(caller, warning)),
        failedFiles: await failuresFor(use, plan.failedFiles, true),
        evictions: plan.evictions.map((each) => withoutNames(each, use)),
      } satisfies LoadPlan;
    },
  };
}

function withoutNames(eviction: PlannedEviction, { caller }: Use): PlannedEviction {
  const { path, rule, ...rest } = eviction;
  return {
    ...rest,
    ...(path !== undefined && mayUse(caller, path) && { path }),
    ...(rule !== undefined && mayUse(caller, rule) && { rule }),
  };
}
