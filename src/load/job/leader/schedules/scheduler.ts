/**
 * Starts the runs of schedules while this peer leads.
 *
 * A run is due one interval after the end of the last one, so runs cannot pile up. The leader counts
 * that time on its monotonic clock. The wall clock is read once for each run that has ended, to learn how
 * much of the interval passed under another leader or while all peers were down. So a wrong wall clock
 * can make one run early, and can delay none by more than its interval.
 *
 * A run first checks whether anything has changed since the last job (`run-check.ts`), and starts a job
 * only if so. That job gets its listing (`checked-listing.ts`).
 * Nothing of a check is in the state: a new leader begins it again.
 */
import { repeat, type Timer } from '../../../../base/clock.ts';
import { errorFields, RingloadError, toRingloadError } from '../../../../base/errors.ts';
import type { JobId } from '../../../../base/ids.ts';
import { newestJobOf } from '../../../../cluster/state/cluster-state.ts';
import type { Command, CommandOf } from '../../../../cluster/state/commands.ts';
import { isActiveState, type JobRecord } from '../../../../cluster/state/records/job-record.ts';
import { type ScheduleRecord, runIdOf } from '../../../../cluster/state/records/schedule-record.ts';
import { mountOf } from '../../../../stores/path.ts';
import type { JobSpec } from '../../spec/spec.ts';
import { TaskSignals } from '../../task-signals.ts';
import { isStillCurrent, type RunCheckOptions, type CheckedRun } from './run-check.ts';
import type { LimitsOf } from '../../../../base/model/principal-limits.ts';
import { activeJobsOf } from '../../../../cluster/state/apply/owner-limits.ts';
import type { KnowsLive } from '../../../../cluster/state/live-stores.ts';
import { inLiveOf } from '../../../../cluster/state/snapshots/published.ts';
import { CheckedListing, type Pack } from '../checked-listing.ts';

export interface SchedulerOptions extends RunCheckOptions {
  /** True once this peer leads, has applied all that was committed before, and the cluster takes loads. */
  readonly isLeading: () => boolean;
  /** Appends to the log of this peer only. */
  readonly commit: (command: Command) => Promise<void>;
  /** The spec of a job that may be submitted now. @throws what a submit would be refused with */
  readonly prepare: (schedule: Schedule) => Promise<JobSpec>;
  readonly rules: KnowsLive;
  readonly pack: Pack;
  readonly newJobId: () => JobId;
  readonly activeMaxCount: number;
  readonly limitsOf: LimitsOf;
  /** Called when the job of a run is committed. */
  readonly onJob: (spec: JobSpec) => void;
}

type Schedule = ScheduleRecord<JobSpec>;

interface Check {
  readonly revision: number;
  readonly mount: string | undefined;
  readonly signals: TaskSignals;
  readonly listing: CheckedListing;
  /** The id from which that of its job is made. */
  jobId?: JobId;
}

const TICK_MS = 250;
/**
 * Checks at a time in one mount: each has several pages of a listing in memory, and a silent store must
 * not hold up the schedules of others.
 */
const CHECK_MAX_COUNT = 4;
/** Of the packed listings of all checks. */
const LISTINGS_MAX_BYTES = 384 * 1024 * 1024;

export class Scheduler {
  readonly #options: SchedulerOptions;
  /** By schedule: when its last run ended, by the monotonic clock. */
  readonly #ends = new Map<string, { readonly revision: number; readonly atMs: number }>();
  /** By schedule: the runs that have no job yet. */
  readonly #checks = new Map<string, Check>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: SchedulerOptions) {
    this.#options = options;
  }

  /** Must be called after every change of the replicated state. Without schedules no timer runs. */
  follow(): void {
    const { state, clock } = this.#options;
    if (state().schedules.size === 0 || this.#isClosed) this.#stop();
    else this.#timer ??= repeat(clock, TICK_MS, () => this.#tick());
  }

  /** Only while its check commits the job. One that has waited for its place lists the store as it is by then. */
  listingOf({ id, scheduleId = '', afterRun = 0 }: JobRecord): CheckedListing | undefined {
    const { jobId, listing } = this.#checks.get(scheduleId) ?? {};
    return jobId && runIdOf(jobId, afterRun) === id ? listing : undefined;
  }

  close(): void {
    this.#isClosed = true;
    this.#stop();
  }

  #stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#forget(new Map());
  }

  #tick(): void {
    const { state, clock, isLeading, stores } = this.#options;
    const schedules = (isLeading() ? state().schedules : new Map()) as Map<string, Schedule>;
    this.#forget(schedules);
    const due = [...schedules.values()]
      .map((schedule) => ({ schedule, dueMs: this.#dueMs(schedule) }))
      .filter(({ schedule, dueMs }) => dueMs <= clock.nowMs() && !this.#isBusy(schedule))
      .sort((a, b) => a.dueMs - b.dueMs);
    for (const { schedule } of due) {
      const mount = mountOf(schedule.spec.path, stores.mounts);
      const running = [...this.#checks.values()].filter((check) => check.mount === mount);
      if (running.length < CHECK_MAX_COUNT) void this.#run(schedule, mount);
    }
  }

  /** Drops what is known of schedules that have changed or are gone. */
  #forget(schedules: ReadonlyMap<string, Schedule>): void {
    for (const [id, { revision }] of this.#ends) {
      if (schedules.get(id)?.revision !== revision) this.#ends.delete(id);
    }
    for (const [id, { revision, signals }] of this.#checks) {
      if (schedules.get(id)?.revision === revision || signals.isAborted) continue;
      signals.abort(new RingloadError('cancelled', 'the schedule or the leader has changed'));
    }
  }

  #dueMs({ id, revision, everyMs, lastRun }: Schedule): number {
    const { clock } = this.#options;
    let end = this.#ends.get(id);
    if (!end) {
      const passedMs = clock.wallMs() - (lastRun?.endedAtMs ?? Infinity);
      // An end in the future tells nothing, and waiting anew under each leader could last for ever.
      end = { revision, atMs: clock.nowMs() - (passedMs < 0 ? everyMs : passedMs) };
      this.#ends.set(id, end);
    }
    return end.atMs + everyMs;
  }

  /** Also while a job that a user has submitted loads the same, and while its owner may have no further job. */
  #isBusy({ id, spec, isPaused }: Schedule): boolean {
    if (isPaused) return true;
    const { state, limitsOf } = this.#options;
    const { owner } = spec;
    const maxJobs = owner === undefined ? undefined : limitsOf(owner)?.maxJobs;
    if (maxJobs !== undefined && activeJobsOf(state(), owner ?? '').length >= maxJobs) return true;
    const job = newestJobOf(state(), spec);
    return this.#checks.has(id) || (job !== undefined && isActiveState(job.state));
  }

  async #run(schedule: Schedule, mount: string | undefined): Promise<void> {
    const { commit, clock, logger, onJob, state, pack } = this.#options;
    const { id, revision, spec } = schedule;
    const signals = new TaskSignals();
    const check: Check = { revision, mount, signals, listing: new CheckedListing(state(), pack) };
    this.#checks.set(id, check);
    try {
      const outcome = await this.#check(schedule, check).catch((thrown: unknown) => {
        signals.throwIfAborted();
        const { code, message } = toRingloadError(thrown);
        logger.warn('run of a schedule failed', { path: spec.path, code, reason: message });
        return { failure: { code, message } };
      });
      signals.throwIfAborted();
      if ('start' in outcome) check.jobId = outcome.start.jobId;
      await commit({ kind: 'schedule.run', id, revision, outcome, atMs: clock.wallMs() });
      if ('start' in outcome) onJob(spec);
    } catch (thrown) {
      // The run is still due, here or under the next leader.
      logger.debug('run of a schedule not committed', { path: spec.path, ...errorFields(thrown) });
    } finally {
      this.#checks.delete(id);
    }
  }

  async #check(
    schedule: Schedule,
    { signals, listing }: Check,
  ): Promise<CommandOf<'schedule.run'>['outcome']> {
    const { prepare, state, clock, newJobId, activeMaxCount } = this.#options;
    const beganMs = clock.nowMs();
    const spec = await prepare(schedule);
    const last = schedule.jobId && state().jobs.get(schedule.jobId);
    const onPage: CheckedRun['onPage'] = (...listed) => {
      const bytes = [...this.#checks.values()].reduce((sum, it) => sum + it.listing.bytes, 0);
      listing.add(...listed, bytes < LISTINGS_MAX_BYTES);
    };
    if (last && (await isStillCurrent({ job: last, spec, onPage }, this.#options, signals))) {
      return { elapsedMs: Math.round(clock.nowMs() - beganMs) };
    }
    return {
      start: {
        spec,
        jobId: newJobId(),
        activeMaxCount,
        ...inLiveOf(spec, this.#options.rules.live),
      },
    };
  }
}
