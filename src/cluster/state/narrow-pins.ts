/**
 * A pin that reads or the loads of others have grown beyond the limit of its owner is *narrowed*: it protects only
 * loaded data, and none of the jobs that other principals have begun since the owner's last load of the path.
 */
import { relatesJobs } from './cluster-format.ts';
import type { ClusterState } from './cluster-state.ts';
import { reachOf } from './records/guests.ts';
import { rootsOf, type JobRecord } from './records/job-record.ts';
import { touches, recordOf, takesAllFiles } from './records/loaded-paths.ts';
import type { PinRecord, LaterJobs } from './records/pin-record.ts';
import { pathsUpwards } from './rule-book.ts';
import { isAtOrBelow } from '../../stores/path.ts';

type Pinned = Pick<ClusterState, 'pins' | 'rules'>;

/** The data of older ones counts as the owner's. */
const JOB_MAX_COUNT = 32;
const NONE: LaterJobs = { ids: [], afterChange: Infinity };

/** Follows every command. Only pins of principals with a limit have bytes, or a claim until they are measured. */
export function withLaterJobs(before: ClusterState, state: ClusterState): ClusterState {
  const isLimited = ({ bytes, untilMs, owner }: PinRecord): boolean =>
    untilMs !== undefined && (bytes > 0 || state.claims.some((claim) => claim.owner === owner));
  if (state.jobs === before.jobs || !relatesJobs(state) || !state.pins.some(isLimited))
    return state;
  let { pins } = state;
  for (const job of state.jobs.values())
    if (!before.jobs.has(job.id))
      pins = pins.map((pin) => (isLimited(pin) ? withJob(pin, job, state) : pin));
  return pins.every((pin, at) => pin === state.pins[at]) ? state : { ...state, pins };
}

function withJob(pin: PinRecord, job: JobRecord, { changes }: ClusterState): PinRecord {
  const { others, ...rest } = pin;
  const { id, spec } = job;
  if (spec.metadataOnly || !touches(reachOf(spec), pin.path)) return pin;
  if (spec.owner !== pin.owner) {
    const { ids = [], afterChange = changes.last } = others ?? {};
    return { ...rest, others: { ids: [...ids, id].slice(-JOB_MAX_COUNT), afterChange } };
  }
  const isAll =
    !spec.from &&
    takesAllFiles(recordOf(job)) &&
    rootsOf(spec).some((root) => isAtOrBelow(root, pin.path));
  return others && isAll ? rest : pin;
}

/** The jobs whose data no pin protects at a pinned path. Undefined unless all its pins are narrowed. */
export function unprotectedAt(state: Pinned, path: string): LaterJobs | undefined {
  return commonJobsAt(state, path, ({ isNarrowed }) => isNarrowed);
}

/** The same if they were narrowed. Their data is not pinned, because it would take the owner's room. */
export function othersAt(state: Pinned, path: string): LaterJobs | undefined {
  return commonJobsAt(state, path, ({ others }) => others);
}

function commonJobsAt(
  { pins, rules }: Pinned,
  path: string,
  counts: (pin: PinRecord) => unknown,
): LaterJobs | undefined {
  if (!pins.some(counts)) return undefined;
  const all: LaterJobs[] = [];
  for (const above of pathsUpwards(path).filter((it) => rules.get(it)?.pinned)) {
    const own = pins.filter((pin) => pin.path === above && !pin.isLifted);
    if (own.length === 0 || !own.every(counts)) return undefined;
    all.push(...own.map(({ others = NONE }) => others));
  }
  const ids = all[0]?.ids.filter((id) => all.every((it) => it.ids.includes(id)));
  return ids && { ids, afterChange: Math.max(...all.map((it) => it.afterChange)) };
}
