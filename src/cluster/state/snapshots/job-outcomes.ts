/**
 * What the report of a start makes of its named job. Pure.
 *
 * A job has succeeded when the newest start of each of its hosts has. A start that another one has replaced decides
 * nothing, however long it runs on. The exception is a *sibling*, which is a step of the same batch job: if it outlasts
 * the success of its host's newest start, it takes that one's place.
 */
import type { CommandOf } from '../commands.ts';
import type { NamedJob } from './named-jobs.ts';

/** Of one job: as many as it can have hosts. */
export const START_MAX_COUNT = 2000;

type Report = CommandOf<'namedJob.report'>;

export function afterReport(known: NamedJob, report: Report): NamedJob {
  const { host, start, outcome, hasRun, atMs } = report;
  const { siblings: all = [], earlier, ...rest } = known;
  const isNewest = known.starts.some((it) => it.start === start);
  const takesOver =
    outcome !== 'succeeded' &&
    all.some((it) => it.start === start) &&
    !known.starts.some((it) => it.host === host);
  const siblings = all.filter((it) => it.start !== start || (outcome === 'running' && !takesOver));
  const isTold = hasRun === true || outcome === 'succeeded';
  const seen = {
    ...rest,
    seenAtMs: atMs,
    ...(siblings.length > 0 && { siblings }),
    ...(earlier && !isTold && { earlier }),
  };
  if (!isNewest && !takesOver) return seen;
  const isRolledBack = known.state === 'rolledBack';
  const others = known.starts.filter((it) => it.start !== start);
  if (outcome === 'succeeded') {
    const succeededHosts = [...new Set([...known.succeededHosts, host])];
    const next = { ...seen, starts: others, succeededHosts };
    if (others.length > 0 || succeededHosts.length < known.hostCount) return next;
    // The later steps of a batch job must not get the rejected files.
    const state = isRolledBack && known.batch !== undefined ? known.state : 'succeeded';
    return { ...next, state };
  }
  const succeededHosts = known.succeededHosts.filter((it) => it !== host);
  const state =
    takesOver || outcome === 'running' ? (isRolledBack ? known.state : 'open') : known.state;
  return { ...seen, state, starts: [...others, { host, start }], succeededHosts };
}

/**
 * Before cluster format 13, a replaced start counts again if it shows life.
 * @returns undefined: the job has succeeded, and nothing is kept of it
 */
export function afterReportOfFormat12(
  known: NamedJob,
  { host, start, outcome, atMs }: Report,
): NamedJob | undefined {
  const own = known.starts.filter((it) => it.start === start);
  const others = known.starts.filter((it) => it.start !== start);
  const seen = { ...known, seenAtMs: atMs };
  const live = known.state === 'rolledBack' ? known.state : 'open';
  if (outcome === 'running')
    return { ...seen, state: live, starts: [...others, { host, start }].slice(-START_MAX_COUNT) };
  if (outcome === 'failed') return { ...seen, starts: [...own, ...others] };
  const succeededHosts = [...new Set([...known.succeededHosts, host])];
  const next = { ...seen, starts: others, succeededHosts };
  if (others.length > 0 || succeededHosts.length < known.hostCount) return next;
  if (known.batch === undefined) return undefined;
  return { ...next, state: live === 'open' ? 'succeeded' : live, succeededHosts: [] };
}
