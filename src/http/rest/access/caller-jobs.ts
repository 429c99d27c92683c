/**
 * Load jobs as one caller may use them. A caller with paths of its own sees only jobs that load nothing
 * but these; any other job does not exist for it. A load by index file belongs to the path of that file.
 * It changes only jobs on whose paths it has the role `load`. An alias names the newest job that the caller sees, so nobody can take over the alias of another.
 */
import {
  isAnyone,
  asLoader,
  requireLoad,
  roleAt,
  mayUse,
  messageFor,
  textFor,
  requireUse,
} from '../../../read/rights/principal.ts';
import { RingloadError } from '../../../base/errors.ts';
import { refText, type JobRef } from '../../../cluster/state/records/job-record.ts';
import {
  isActive,
  type FailedFile,
  type JobStatus,
  type TaskIncident,
} from '../../../load/job/report/job-status.ts';
import type { JobSpec } from '../../../load/job/spec/spec.ts';
import type { VerifyEvent } from '../../../repair/verify/verify-report.ts';
import { requireMayEnd } from './makers.ts';
import { requireAdmin, type Use } from './use.ts';
import type { HttpServices } from '../services.ts';
import type { RequestLimits } from '../request-limits.ts';
import { sentLockOf } from '../../../load/job/snapshots/lock-file.ts';

const TASK_PATH = /UfsPath=(.*?), ShardingKey=/s;

type Jobs = HttpServices['jobs'];

export class CallerJobs {
  readonly #jobs: Jobs;
  readonly #usage: HttpServices['usage'];
  readonly #snapshots: HttpServices['snapshots'];
  readonly #use: Use;
  readonly #limits: RequestLimits;

  constructor(
    { jobs, usage, snapshots }: Pick<HttpServices, 'jobs' | 'usage' | 'snapshots'>,
    use: Use,
    limits: RequestLimits,
  ) {
    this.#jobs = jobs;
    this.#usage = usage;
    this.#snapshots = snapshots;
    this.#use = use;
    this.#limits = limits;
  }

  async submit(asked: JobSpec): ReturnType<Jobs['submit']> {
    // The role read gets an import that the cluster has.
    const onlyFinds =
      asked.from && !asked.from.mayPublish && roleAt(this.#use.caller, asked.path) === 'read';
    const spec: JobSpec = onlyFinds ? { ...asked, ifMissing: true } : asked;
    const roots = rootsOf(spec);
    const own = { ...(await specFor(this.#use, spec)), ...indexLimitOf(this.#use, spec) };
    const { attempt } = this.#use;
    const may = spec.ifMissing ? mayLoadMissing(this.#use, spec) : mayLoad(this.#use);
    const response = await this.#jobs.submit(own, may, attempt);
    const { outcome, followUpJobId } = response;
    if (outcome === 'created' || outcome === 'resumed' || followUpJobId) {
      const more = roots.length > 1 ? ` and ${String(roots.length - 1)} more` : '';
      this.#use.note({
        action: 'submit',
        subject: `${spec.path}${more}`,
        details: followUpJobId ?? response.jobId,
      });
    }
    return response;
  }

  async status(ref: JobRef): Promise<JobStatus | undefined> {
    const status = await this.#find(ref);
    return status && this.#withRoomRemedy(await this.#shown(status));
  }

  async list(filter: Parameters<Jobs['list']>[0]): Promise<readonly JobStatus[]> {
    const all = await this.#inTurn(() => this.#jobs.list(filter));
    return Promise.all(all.filter((job) => this.#sees(job)).map((job) => this.#shown(job)));
  }

  async stop(ref: JobRef): Promise<boolean> {
    const own = await this.#own(ref, ({ state, spec }) => {
      if (isActive(state)) requireMayEnd(this.#use, this.#snapshots, spec, 'stop the load');
    });
    const stopped =
      own !== undefined && (await this.#jobs.stop(own, this.#use.attempt, this.#use.caller.name));
    if (stopped) this.#use.note({ action: 'stop', subject: refText(ref) });
    return stopped;
  }

  async retry(ref: JobRef): ReturnType<Jobs['retry']> {
    const own = await this.#own(ref);
    if (!own) throw missing(ref);
    await this.#requireMaker(own);
    const { caller, attempt } = this.#use;
    const response = await this.#jobs.retry(
      own,
      mayLoad(this.#use),
      attempt,
      caller.role !== 'admin',
    );
    this.#use.note({ action: 'retry', subject: refText(ref), details: response.jobId });
    return response;
  }

  async verify(...[ref, ...rest]: Parameters<Jobs['verify']>): ReturnType<Jobs['verify']> {
    const own = await this.#own(ref);
    if (!own) throw missing(ref);
    const events = await this.#jobs.verify(own, ...rest);
    return this.#isLimited ? this.#shownEvents(events) : events;
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.#limits.inTurn('jobs', this.#use.caller.name, work);
  }

  async #find(ref: JobRef): Promise<JobStatus | undefined> {
    this.#requireRef(ref);
    const newest = await this.#inTurn(() => this.#jobs.status(ref));
    if (!newest || this.#sees(newest)) return newest;
    if (!('alias' in ref)) return undefined;
    const named = (await this.#inTurn(() => this.#jobs.list({}))).filter(
      ({ spec }) => spec.alias === ref.alias,
    );
    const candidates = [...named.filter(({ state }) => isActive(state)), ...named];
    // A list has only the first paths of each job.
    for (const { id } of candidates.filter((job) => this.#sees(job))) {
      const status = await this.#find({ id });
      if (status) return status;
    }
    return undefined;
  }

  /**
   * The job to change, by its id, so that the check and the request are about the same job.
   * @param check of a caller that is no admin
   * @throws forbidden if the caller may only read its paths
   */
  async #own(ref: JobRef, check?: (status: JobStatus) => void): Promise<JobRef | undefined> {
    const { caller } = this.#use;
    if (!asLoader(caller).paths && (!check || caller.role === 'admin')) return ref;
    const status = await this.#find(ref);
    if (!status) return undefined;
    for (const path of rootsOf(status.spec)) requireLoad(caller, path);
    check?.(status);
    return { id: status.id };
  }

  /** A retry publishes in the name of who has submitted the job, and so pushes out snapshots of that one. */
  async #requireMaker(ref: JobRef): Promise<void> {
    const { name, role } = this.#use.caller;
    const job = role === 'admin' ? undefined : await this.#inTurn(() => this.#jobs.status(ref));
    const maker = (job?.spec.snapshot && job.spec.owner) ?? name;
    if (maker !== name) requireAdmin(this.#use, `retry a load that makes a snapshot for ${maker}`);
  }

  /** The stored failure names no snapshots: they change, and each caller may see others. */
  async #withRoomRemedy(status: JobStatus): Promise<JobStatus> {
    const { state, failure, failedFiles } = status;
    const [first, ...others] = failedFiles;
    if (state !== 'FAILED' || !failure || ![failure.code, first?.code].includes('cache_full'))
      return status;
    const { listedBytes, loadedBytes, skippedBytes } = status.counters;
    const bytes = Math.max(0, listedBytes - loadedBytes - skippedBytes);
    const neededBytes = Math.max(0, listedBytes - skippedBytes) * status.spec.replicaCount;
    const lacking = { path: status.spec.path, bytes, neededBytes };
    const remedy = await this.#usage.roomRemedy(this.#use.caller, lacking, failure);
    if (remedy === undefined) return status;
    const withRemedy = <Failure extends { readonly message: string }>(it: Failure): Failure => ({
      ...it,
      message: `${it.message}; ${remedy}`,
    });
    // Clients show the first file in place of a failure that only counts the files.
    return first && failure.code === 'partially_failed'
      ? { ...status, remedy, failedFiles: [withRemedy(first), ...others] }
      : { ...status, remedy, failure: withRemedy(failure) };
  }

  async #shown(job: JobStatus): Promise<JobStatus> {
    const status = { ...job, spec: shownSpec(job.spec) };
    if (!this.#isLimited) return status;
    const { caller } = this.#use;
    const { failure, warning } = status;
    const { from } = status.spec;
    const isConfined = job.spec.linksWithin?.every((path) => mayUse(caller, path));
    return {
      ...status,
      ...(from &&
        !mayUse(caller, from.file) && {
          spec: { ...status.spec, from: { ...from, file: '', version: '' } },
        }),
      ...(failure && { failure: messageFor(caller, failure) }),
      ...(warning !== undefined && { warning: textFor(caller, warning) }),
      failedFiles: await failuresFor(this.#use, status.failedFiles, isConfined),
      recentFailedTasks: await this.#shownIncidents(status.recentFailedTasks),
      recentRetryingTasks: await this.#shownIncidents(status.recentRetryingTasks),
    };
  }

  async #shownIncidents(incidents: readonly TaskIncident[]): Promise<readonly TaskIncident[]> {
    const withPaths = incidents.map((each) => ({
      ...each,
      path: TASK_PATH.exec(each.task)?.[1] ?? '',
    }));
    return (await failuresFor(this.#use, withPaths)).map(({ path: _, ...incident }) => incident);
  }

  async *#shownEvents(events: AsyncIterable<VerifyEvent>): AsyncGenerator<VerifyEvent> {
    for await (const event of events) {
      if (!('report' in event)) {
        yield event;
        continue;
      }
      const { report } = event;
      const notes = report.notes.map((note) => textFor(this.#use.caller, note));
      yield {
        report: { ...report, notes, differences: await failuresFor(this.#use, report.differences) },
      };
    }
  }

  get #isLimited(): boolean {
    return this.#use.caller.paths !== undefined;
  }

  #sees({ spec }: JobStatus): boolean {
    return sees(this.#use, spec);
  }

  /** @throws forbidden for a job that is named by a path of others */
  #requireRef(ref: JobRef): void {
    if ('path' in ref) requireUse(this.#use.caller, ref.path);
    else if ('index' in ref) requireUse(this.#use.caller, ref.index);
    else if ('paths' in ref) for (const path of ref.paths) requireUse(this.#use.caller, path);
  }
}

export function indexLimitOf({ caller }: Use, { index }: JobSpec): Pick<JobSpec, 'indexWithin'> {
  const { paths } = asLoader(caller);
  return index && paths ? { indexWithin: paths } : {};
}

/** Checks the lines of an index file, which only the service reads. */
export function mayLoad({ caller }: Use): ((path: string) => void) | undefined {
  if (!asLoader(caller).paths) return undefined;
  return (path) => {
    requireLoad(caller, path);
  };
}

/** The role read may ask with `ifMissing`, and is refused only if that would start a load. */
function mayLoadMissing({ caller }: Use, { snapshot }: JobSpec): (path: string) => void {
  return (path) => {
    if (roleAt(caller, path) !== 'read') return;
    const lacked = snapshot ? `a snapshot of ${path}` : path;
    const message = `${caller.name} has the role read: the cluster lacks ${lacked}, and its load needs the role load`;
    throw new RingloadError('forbidden', message);
  };
}

/** The load as the caller may have it done. @throws forbidden for a path that it may not load */
export async function specFor(use: Use, spec: JobSpec): Promise<JobSpec> {
  const roots = rootsOf(spec);
  for (const path of roots) (spec.ifMissing ? requireUse : requireLoad)(use.caller, path);
  for (const path of roots) await use.links.require({ path });
  // An index file may list any path of the caller.
  const limit = await use.links.limit(spec.index ? undefined : roots);
  const isOwned = !isAnyone(use.caller) || spec.snapshot;
  return {
    ...spec,
    ...limit,
    ...(await importOf(use, spec)),
    ...(isOwned && { owner: use.caller.name }),
    ...(spec.snapshot && use.caller.role !== 'admin' && { asOwner: true }),
    ...(spec.moveTag && use.caller.role === 'admin' && { movesAnyTag: true }),
  };
}

/** @throws forbidden for a lock file that the caller may not read */
async function importOf({ caller, links }: Use, { from }: JobSpec): Promise<Pick<JobSpec, 'from'>> {
  if (!from) return {};
  if (!sentLockOf(from.file)) {
    requireUse(caller, from.file);
    await links.require({ path: from.file });
  }
  return { from: { ...from, role: caller.role === 'admin' ? 'admin' : 'load' } };
}

/** Others may see the job, and must not learn the paths of who submitted it. */
export function shownSpec({
  linksWithin: _links,
  indexWithin: _index,
  hasOneCopy: _one,
  sparesCached: _spares,
  evenPinned: _evenPinned,
  movesAnyTag: _movesAny,
  ...spec
}: JobSpec): JobSpec {
  return spec;
}

/**
 * The job of another principal may have followed links or the lines of an index file to any file.
 * @param isConfined the job has followed no link out of the caller's paths
 */
export async function failuresFor<
  Failure extends Pick<FailedFile, 'path'> & { readonly message?: string },
>(
  { caller, links }: Use,
  failures: readonly Failure[],
  isConfined = false,
): Promise<readonly Failure[]> {
  const named = failures.filter(({ path }) => mayUse(caller, path));
  const own = isConfined ? named : await links.among(named);
  return own.map((each) =>
    each.message === undefined ? each : { ...each, message: textFor(caller, each.message) },
  );
}

export function sees({ caller }: Use, spec: JobSpec): boolean {
  return rootsOf(spec).every((path) => mayUse(caller, path));
}

function rootsOf({ path, paths }: JobSpec): readonly string[] {
  return paths ?? [path];
}

function missing(ref: JobRef): RingloadError {
  return new RingloadError('not_found', `no job found for ${refText(ref)}`);
}
