/** Submits a load for all of Alluxio's routes. */
import type { Submitted } from '../../contract/values.ts';
import type { JobSpec } from '../../load/job/spec/spec.ts';
import type { HttpContext } from '../rest/context.ts';

const HEADER_MAX_LENGTH = 2000;

/**
 * These routes know no shortfall, so that is a warning too. The warnings are also in a header, because the
 * response of the reference dialect is only `true`.
 * @returns in `told` the fields to add to a response
 */
export async function submitLoad(
  ctx: HttpContext,
  spec: JobSpec,
): Promise<Submitted & { readonly told: Pick<Submitted, 'warnings' | 'snapshot'> }> {
  const answer = await ctx.state.services.jobs.submit(spec);
  const { jobId, shortfall, snapshot } = answer;
  const found = snapshot === undefined ? {} : { snapshot };
  const warnings = [
    ...(shortfall ? [`the load has joined job ${jobId}, but ${shortfall}`] : []),
    ...(answer.warnings ?? []),
  ];
  if (warnings.length === 0) return { ...answer, told: found };
  const text = warnings.join('; ').replace(/[^ -~]/g, '?');
  ctx.set('X-Ringload-Warning', text.slice(0, HEADER_MAX_LENGTH));
  return { ...answer, told: { ...found, warnings } };
}
