/**
 * Training jobs with a name. From cluster format 12 on.
 *
 * | a host starts, and its job | it gets |
 * |---|---|
 * | is unknown, was rolled back, or has succeeded outside this run of a batch job | the snapshot that it asks for |
 * | has a snapshot | that one |
 * | has lost its snapshot | an error |
 *
 * The hosts of one attempt also share a short hold (`apply-job-hold.ts`), which decides for those that are late after
 * a rollback.
 *
 * A new start replaces the earlier ones of its host. `job-outcomes.ts` says when the job has succeeded. A start on other
 * files than its name had last is told so, and so are the next ones, until a program has run on these files.
 *
 * All open jobs of a principal on one snapshot are one holder of it, so thousands of failed jobs use up no holds.
 * A record outlasts its hold and its snapshot, so that a late start is refused and gets no other data.
 */
import { isBinding } from '../../../base/model/job-names.ts';
import { shell } from '../../../base/text/shell.ts';
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import { DECISIONS_FORMAT } from '../cluster-format.ts';
import type { CommandOf } from '../commands.ts';
import { isOver, isSameJob, snapshotOfJob } from './named-jobs.ts';
import { afterReport, afterReportOfFormat12, START_MAX_COUNT } from './job-outcomes.ts';
import { isRejectedBy } from './rejected-files.ts';
import type { NamedJob, NamedJobKey } from './named-jobs.ts';
import type { HostStart, SnapshotHolder } from './snapshot-set.ts';
import { filesOf, resolveSnapshot } from './snapshot-ids.ts';
import { holdForJob, withoutJobHold, type JobHoldResult } from './apply-job-hold.ts';
import { withSet } from './apply-snapshot.ts';

/** Of one principal. Beyond that, the longest silent job without a hold is forgotten. */
export const NAMED_JOB_MAX_COUNT = 10_000;

/** Without `id`, the host has to ask again. */
export interface NamedJobStart extends JobHoldResult {
  readonly isResumed?: true;
  /** The snapshot with other files that its name had last. From format 13 on. */
  readonly earlier?: string;
  /** The snapshot that the job had until a rollback. */
  readonly rolledBack?: string;
}

type Start = CommandOf<'namedJob.start'>;

export function startNamedJob(state: ClusterState, command: Start): Applied {
  const { job: key, host, start, hostCount, batch } = command;
  const known = recordOf(state, key);
  const bound = known && isBinding(known, batch) ? known : undefined;
  const set = state.snapshots.get(key.root);
  const asked = resolveSnapshot(set, command.id)?.snapshot;
  const own = bound ? snapshotOfJob(set, bound) : asked;
  if (!own) {
    const text = bound ? lossText(bound) : `${key.root} has no snapshot ${command.id}`;
    return refuse(state, bound ? 'snapshot_lost' : 'not_found', text);
  }
  // An id and a tag are their own choice. An import gets its id from the lock file, which may have changed.
  if (command.id !== key.choice && asked && filesOf(asked) !== filesOf(own)) {
    const text = `job ${key.name} reads snapshot ${own.id} of ${key.root}, but its lock file now gives ${asked.id}; give all hosts the same lock file, or ${anewText(key)}`;
    return refuse(state, 'conflict', text);
  }
  const joined = joinAttempt(state, command, own.id);
  if (!joined.result.ok) return joined;
  const { id } = joined.result.value as JobHoldResult;
  if (id === undefined) return joined;
  // A late host of an attempt that a rollback has overtaken.
  if (known && (bound ? id !== own.id : id === known.id && id !== own.id))
    return done(joined.state, { id, isResumed: true } satisfies NamedJobStart);
  const roomy = known ? joined.state : withRoom(joined.state, key.by);
  if (!roomy) {
    const text = `${key.by} has ${String(NAMED_JOB_MAX_COUNT)} jobs that have not succeeded, which is the limit: forget some with 'ringload snapshot forget-job', or give them a shorter --resume-within`;
    return refuse(state, 'conflict', text);
  }
  const { starts = [], succeededHosts = [] } =
    bound?.state !== 'succeeded' && bound?.hostCount === hostCount ? bound : {};
  const isDecided = state.format >= DECISIONS_FORMAT;
  const one = starts.find((it) => it.start === start) ?? starts.find((it) => it.host === host);
  const replaced = starts.filter((it) => (isDecided ? it.host === host : it === one));
  const files = filesOf(resolveSnapshot(set, id)?.snapshot ?? own);
  const siblings = isDecided ? siblingsAfter(bound, command, replaced) : [];
  const earlier = isDecided ? earlierOf(state, command, files) : undefined;
  const next: NamedJob = {
    ...key,
    id,
    files,
    state: 'open',
    seenAtMs: command.atMs,
    keepMs: command.keepMs,
    hostCount,
    starts: [...starts.filter((it) => !replaced.includes(it)), { host, start }],
    ...(siblings.length > 0 && { siblings }),
    ...(earlier && { earlier }),
    succeededHosts: succeededHosts.filter((it) => it !== host),
    ...(batch !== undefined && { batch }),
    ...(command.attempt && { holder: command.attempt.holder }),
  };
  const isSwitched =
    !isDecided &&
    known?.state === 'rolledBack' &&
    known.files !== next.files &&
    (known.starts.length > 0 || known.batch === batch);
  return done(withRecord(roomy, key, next), {
    id,
    ...(bound && { isResumed: true }),
    ...(isSwitched && { rolledBack: known.id }),
    ...(earlier && { earlier: earlier.id }),
    ...(earlier?.isRolledBack && { rolledBack: earlier.id }),
  } satisfies NamedJobStart);
}

function siblingsAfter(
  bound: NamedJob | undefined,
  { batch, start }: Start,
  replaced: readonly HostStart[],
): HostStart[] {
  if (batch === undefined || bound?.batch !== batch) return [];
  const all = [...(bound.siblings ?? []), ...replaced];
  return all.filter((it) => it.start !== start).slice(-START_MAX_COUNT);
}

/** The files on which a program of this name has run last, if they are other ones. */
function earlierOf(
  state: ClusterState,
  { job: key, batch }: Start,
  files: string,
): NamedJob['earlier'] {
  // The steps of one batch job may ask for different snapshots.
  const isEnded = (it: NamedJob): boolean =>
    isSameJob(it, { ...key, choice: it.choice }) && !isBinding(it, batch);
  const known = recordOf(state, key) ?? state.namedJobs?.findLast(isEnded);
  const last = known?.earlier ?? known;
  if (!last || last.files === files) return undefined;
  const isRolledBack =
    (known?.earlier ? known.earlier.isRolledBack : known?.state === 'rolledBack') ||
    state.snapshots.get(key.root)?.rejected?.some((it) => it.files === last.files);
  return { id: last.id, files: last.files, ...(isRolledBack && { isRolledBack: true }) };
}

function joinAttempt(state: ClusterState, command: Start, id: string): Applied {
  const { job, attempt, host, start, hostCount, atMs } = command;
  if (!attempt) return done(state, { id });
  const { holder: name, leaseMs, isUnique } = attempt;
  const holder = { name, by: job.by, leaseMs, renewedAtMs: atMs };
  const hold = { kind: 'snapshot.hold', root: job.root, id, holder } as const;
  return holdForJob(state, hold, { host, start, hostCount, ...(isUnique && { isUnique }) });
}

function lossText(job: NamedJob): string {
  const cause = {
    open: 'somebody has removed it',
    rolledBack: 'it was rolled back',
    expired: 'the job was silent for longer than its --resume-within',
    succeeded: 'its hold has ended with the success of an earlier step',
  }[job.state];
  return `job ${job.name} cannot go on, because its snapshot ${job.id} of ${job.root} is gone: ${cause}; ${anewText(job)}`;
}

function anewText({ name }: NamedJobKey): string {
  return `to begin anew, put its checkpoints aside and run: ${shell`ringload snapshot forget-job ${name}`}`;
}

/** A sign of life of a start, or its end. One that reads another snapshot than its job changes nothing. */
export function reportNamedJob(state: ClusterState, report: CommandOf<'namedJob.report'>): Applied {
  const { job: key } = report;
  const known = recordOf(state, key);
  if (known?.id !== report.id) return done(state, null);
  const isDecided = state.format >= DECISIONS_FORMAT;
  const next = isDecided ? afterReport(known, report) : afterReportOfFormat12(known, report);
  const hasEnded =
    !next || (isDecided && next.starts.length < known.starts.length && next.state === 'succeeded');
  return done(withRecord(hasEnded ? withoutHostsHold(state, key) : state, key, next), null);
}

/** Ends the hold of a job that is silent since `seenAtMs`, or the record of one that has succeeded then. */
export function expireNamedJob(
  state: ClusterState,
  { job: key, seenAtMs }: CommandOf<'namedJob.expire'>,
): Applied {
  const known = recordOf(state, key);
  if (known?.seenAtMs !== seenAtMs) return done(state, null);
  if (known.state === 'succeeded') return done(withRecord(state, key, undefined), null);
  const next = known.state === 'open' ? ({ ...known, state: 'expired' } as const) : known;
  return done(withRecord(state, key, next), null);
}

export function forgetNamedJob(
  state: ClusterState,
  { jobs }: CommandOf<'namedJob.forget'>,
): Applied {
  return done(jobs.reduce(withoutJob, state), null);
}

function withoutJob(state: ClusterState, key: NamedJobKey): ClusterState {
  return withRecord(withoutHostsHold(state, key), key, undefined);
}

/** The hold that its hosts share would give the next job of that name the same snapshot. */
function withoutHostsHold(state: ClusterState, key: NamedJobKey): ClusterState {
  const name = recordOf(state, key)?.holder;
  return name === undefined ? state : withoutJobHold(state, key.root, { name, by: key.by });
}

/** Follows a rollback. A job that has named its snapshot keeps it. */
export function withRolledBackJobs(
  before: ClusterState,
  state: ClusterState,
  root: string,
): ClusterState {
  const set = before.snapshots.get(root);
  const wanted = resolveSnapshot(state.snapshots.get(root), 'current')?.snapshot;
  if (!set || !wanted || !state.namedJobs || wanted.id === set.current) return state;
  const namedJobs = state.namedJobs.map((job): NamedJob => {
    if (job.root !== root || job.choice !== 'current' || isOver(job)) return job;
    if (isRejectedBy(set, wanted, job)) return { ...job, state: 'rolledBack' };
    const isBack = job.state === 'rolledBack' && job.files === filesOf(wanted);
    return isBack && job.starts.length > 0 ? { ...job, state: 'open' } : job;
  });
  return withHolders({ ...state, namedJobs }, root);
}

function recordOf({ namedJobs }: ClusterState, key: NamedJobKey): NamedJob | undefined {
  return namedJobs?.find((it) => isSameJob(it, key));
}

/** Undefined: all jobs of the principal are open. */
function withRoom(state: ClusterState, by: string): ClusterState | undefined {
  const own = state.namedJobs?.filter((it) => it.by === by) ?? [];
  if (own.length < NAMED_JOB_MAX_COUNT) return state;
  const old = own.find((it) => it.starts.length === 0) ?? own.find((it) => it.state !== 'open');
  return old && withRecord(state, old, undefined);
}

/** The records are in the order of their last change. */
function withRecord(state: ClusterState, key: NamedJobKey, job?: NamedJob): ClusterState {
  const others = state.namedJobs?.filter((it) => !isSameJob(it, key)) ?? [];
  return withHolders({ ...state, namedJobs: job ? [...others, job] : others }, key.root);
}

function withHolders(state: ClusterState, root: string): ClusterState {
  const set = state.snapshots.get(root);
  if (!set) return state;
  const open = state.namedJobs?.filter((it) => it.root === root && it.state === 'open') ?? [];
  const byId = Map.groupBy(open, ({ id }) => id);
  const snapshots = set.snapshots.map((each) => {
    const jobs = byId.get(each.id) ?? [];
    const others = each.holders.filter(({ isOfNamedJobs }) => !isOfNamedJobs);
    if (jobs.length === 0 && others.length === each.holders.length) return each;
    const own = [...Map.groupBy(jobs, ({ by }) => by).values()].map(holderOf);
    return { ...each, holders: [...others, ...own] };
  });
  return withSet(state, { ...set, snapshots });
}

function holderOf(jobs: readonly NamedJob[]): SnapshotHolder {
  const { name, by, keepMs, seenAtMs } = jobs.at(-1) as NamedJob;
  const more = jobs.length > 1 ? ` and ${String(jobs.length - 1)} more` : '';
  return {
    name: `job ${name}${more}`,
    by,
    leaseMs: keepMs,
    renewedAtMs: seenAtMs,
    isOfNamedJobs: true,
  };
}
