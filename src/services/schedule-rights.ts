/** A schedule runs in the name of the principal that has set it, and so with the rights which that one has now. */
import { RingloadError } from '../base/errors.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { rootsOf, type RecordedSpec } from '../cluster/state/records/job-record.ts';
import { isPrincipal } from '../cluster/state/shares.ts';
import { whyNotOwner } from '../cluster/state/snapshots/directory-owners.ts';
import type { JobSpec } from '../load/job/spec/spec.ts';
import { LinkRights, type ResolveLinks } from '../read/rights/link-rights.ts';
import { asLoader, mayUse, type Principal } from '../read/rights/principal.ts';
import type { ScheduleRequest } from '../contract/values.ts';
import { isAtOrBelow } from '../stores/path.ts';

export interface ScheduleRightsOptions {
  readonly state: () => ClusterState;
  /** Undefined: this peer knows no principals. */
  readonly principals: () => readonly Principal[] | undefined;
  readonly resolveLinks: ResolveLinks;
}

/** Undefined: the schedule may run. */
export function lostRightsOf(
  { state, principals }: ScheduleRightsOptions,
  spec: RecordedSpec,
): string | undefined {
  const [{ owner }, all] = [spec, principals()];
  if (!all || !isPrincipal(owner)) return undefined;
  const user = all.find(({ name }) => name === owner);
  if (!user) return `its user ${owner} was removed`;
  const lost = rootsOf(spec).find((path) => !mayUse(asLoader(user), path));
  if (lost !== undefined) return `its user ${owner} has lost the role load on ${lost}`;
  return user.role === 'admin' ? undefined : whyNotOwner(state(), spec);
}

/** The schedule, with links and lines of an index file only where its user may still go. @throws forbidden */
export async function withPresentRights(
  options: ScheduleRightsOptions,
  request: ScheduleRequest,
): Promise<ScheduleRequest> {
  const { spec, indexWithin } = request;
  const lost = lostRightsOf(options, spec);
  if (lost !== undefined) throw new RingloadError('forbidden', lost);
  const user = options.principals()?.find(({ name }) => name === spec.owner);
  if (!user) return request;
  const links = new LinkRights(user, options.resolveLinks);
  const allowed = await links.limit(spec.index ? undefined : rootsOf(spec));
  const linksWithin = inBoth(spec.linksWithin, allowed.linksWithin);
  const lines = spec.index && inBoth(indexWithin, asLoader(user).paths);
  const limited: JobSpec = { ...spec, ...(linksWithin && { linksWithin }) };
  return { ...request, spec: limited, ...(lines && { indexWithin: lines }) };
}

type Paths = readonly string[] | undefined;

/** Undefined stands for all paths. */
function inBoth(before: Paths, now: Paths): Paths {
  if (!before || !now) return before ?? now;
  const within = (inner: readonly string[], outer: readonly string[]): string[] =>
    inner.filter((path) => outer.some((root) => isAtOrBelow(root, path)));
  return [...new Set([...within(before, now), ...within(now, before)])];
}
