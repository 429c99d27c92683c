/** Schedules, offered by every peer, and their runs while this peer leads. */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { mayUse } from '../read/rights/principal.ts';
import { RingloadError } from '../base/errors.ts';
import type { ScheduleResult } from '../cluster/state/commands.ts';
import {
  needsReset,
  withDirectoryFilters,
  withRemembered,
  withTimes,
} from '../cluster/state/snapshots/directory-filters.ts';
import { isBehind, type ScheduleRecord } from '../cluster/state/records/schedule-record.ts';
import { Scheduler, type SchedulerOptions } from '../load/job/leader/schedules/scheduler.ts';
import { JobPreflight, type PreflightOptions } from '../load/job/listing/job-preflight.ts';
import { loweredCountWarnings } from '../load/job/snapshots/snapshot-warnings.ts';
import { hiddenWarnings } from '../load/job/report/warnings.ts';
import { answerOf, type Answer } from './load-answer.ts';
import { requestCommandOf } from '../load/job/spec/request-command.ts';
import type { JobSpec } from '../load/job/spec/spec.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import { inLiveOf } from '../cluster/state/snapshots/published.ts';
import { withScheduledCount } from '../cluster/state/snapshots/snapshot-settings.ts';
import { catchUp, untilCaughtUp, type CatchUpOptions } from './catch-up.ts';
import { rootsOf, type JobRecord } from '../cluster/state/records/job-record.ts';
import { foundStagedBy, snapshotSetAt } from '../cluster/state/snapshots/snapshot-record.ts';
import { lostRightsOf, withPresentRights, type ScheduleRightsOptions } from './schedule-rights.ts';
import { NO_CLIENT } from '../write/once/attempt.ts';
import type { CheckedListing } from '../load/job/leader/checked-listing.ts';
import type { ScheduleRequest, ScheduleStatus } from '../contract/values.ts';

export interface ScheduleServiceOptions
  extends
    PreflightOptions,
    CatchUpOptions,
    Omit<ScheduleRightsOptions, 'state'>,
    Omit<SchedulerOptions, 'prepare' | 'commit' | 'pack' | 'limitsOf'>,
    Pick<ClusterParts, 'proposer'> {
  readonly limits: SchedulerOptions['limits'];
  readonly rules: SchedulerOptions['rules'] & PreflightOptions['rules'];
  readonly onChange: (listener: () => void) => void;
}

export class ScheduleService {
  readonly #options: ScheduleServiceOptions;
  readonly #preflight: JobPreflight;
  readonly #scheduler: Scheduler;

  constructor(options: ScheduleServiceOptions) {
    this.#options = options;
    this.#preflight = new JobPreflight(options);
    this.#scheduler = new Scheduler({
      ...options,
      limitsOf: options.proposer.limitsOf,
      pack,
      prepare: async (schedule) =>
        this.#prepare(await withPresentRights(options, schedule), 'checkRun'),
      commit: (command) => options.proposer.commitAsLeader(command),
    });
    options.onChange(() => this.#scheduler.follow());
    this.#scheduler.follow();
  }

  /** The listing of the check that starts this job right now. */
  listingOf(job: JobRecord): CheckedListing | undefined {
    return this.#scheduler.listingOf(job);
  }

  /**
   * Adds or changes the schedule, and starts a run unless a job loads the same.
   * @throws as a submit; conflict if a member is too old
   */
  async set(
    request: ScheduleRequest,
    attempt = NO_CLIENT,
  ): Promise<Answer & { readonly schedule: ScheduleStatus }> {
    const { proposer, clock, newJobId, activeMaxCount, onJob } = this.#options;
    if (request.spec.snapshot) await untilCaughtUp(this.#options);
    const state = this.#options.state();
    // A load since the schedule's last run has the newer number.
    const asked = withScheduledCount(state, request.spec, undefined);
    const { asOwner, ...stored } = withRemembered(state, asked, (it) =>
      requestCommandOf(it, request.everyMs),
    );
    const settings = { ...request, spec: stored };
    let spec: JobSpec = stored;
    let lowered: readonly string[] = [];
    const { schedule, job } = (await attempt.once(async () => {
      spec = await this.#prepare(settings, 'check');
      lowered = loweredCountWarnings(this.#options.state(), spec);
      return attempt.commit(proposer, {
        kind: 'schedule.set',
        id: newJobId(),
        settings,
        ...(asOwner && { asOwner }),
        start: {
          spec,
          jobId: newJobId(),
          activeMaxCount,
          ...inLiveOf(spec, this.#options.rules.live),
        },
        atMs: clock.wallMs(),
      });
    })) as Required<ScheduleResult>;
    onJob(spec);
    const answer = await answerOf(this.#options, job, spec, async (id) => {
      await catchUp(this.#options);
      return this.#options.state().jobs.get(id)?.spec;
    });
    const warnings = [...(answer.warnings ?? []), ...lowered];
    const status = this.#statusOf(schedule);
    return { schedule: status, ...answer, ...(warnings.length > 0 && { warnings }) };
  }

  /** Works without a quorum, and is stale then. */
  async list(): Promise<{ schedules: readonly ScheduleStatus[]; stale: boolean }> {
    const stale = !(await catchUp(this.#options));
    return { schedules: this.known(), stale };
  }

  /** As this peer knows them. */
  known(): ScheduleStatus[] {
    return [...this.#options.state().schedules.values()].map((each) => this.#statusOf(each));
  }

  /** False if there is no such schedule. */
  async remove(id: string, attempt = NO_CLIENT): Promise<boolean> {
    const result = await attempt.commit(this.#options.proposer, { kind: 'schedule.remove', id });
    return (result as { readonly removed: boolean }).removed;
  }

  close(): void {
    this.#scheduler.close();
  }

  /** Checks a run as a submit is checked. The index file may have got other lines since the last one. */
  async #prepare(
    { spec, indexWithin }: ScheduleRequest,
    check: 'check' | 'checkRun',
  ): Promise<JobSpec> {
    const { state, clock } = this.#options;
    const checked = await this.#preflight[check](withTimes(state(), spec, clock.wallMs()));
    if (!indexWithin) return checked;
    await this.#preflight.checkIndex(checked, (line) => {
      if (mayUse({ name: '', role: 'load', paths: indexWithin }, line)) return;
      const message = `the index file lists a path that the principal who set the schedule may not use: '${line.slice(0, 200)}'`;
      throw new RingloadError('forbidden', message);
    });
    return { ...checked, indexWithin };
  }

  /** It sets the schedule again. The rollback may have undone a change of the filters, which the schedule has taken. */
  #commandOf({ spec, everyMs }: ScheduleRecord): string {
    const state = this.#options.state();
    return requestCommandOf(
      needsReset(state, spec) ? withDirectoryFilters(state, spec) : spec,
      everyMs,
    );
  }

  #statusOf(schedule: ScheduleRecord): ScheduleStatus {
    const { id, spec, everyMs, sinceMs, jobId, isRunning, lastRun, lastSuccess } = schedule;
    const { state, rules } = this.#options;
    const [warning] = spec.snapshot ? [] : hiddenWarnings(spec as JobSpec, state(), rules.live);
    const isInSnapshot = (path: string): boolean => !!snapshotSetAt(state(), path);
    const job = jobId && state().jobs.get(jobId);
    const stagedId = job && foundStagedBy(state(), job);
    const lostRights = lostRightsOf(this.#options, spec);
    return {
      id,
      spec: spec as JobSpec,
      everyMs,
      sinceMs,
      running: isRunning === true,
      behind: isBehind(schedule, this.#options.clock.wallMs()),
      ...(schedule.isPaused && { paused: true, command: this.#commandOf(schedule) }),
      ...(warning !== undefined && { warning }),
      ...(warning !== undefined && rootsOf(spec).every(isInSnapshot) && { frozen: true }),
      ...(lostRights !== undefined && { lostRights }),
      ...(jobId !== undefined && { jobId }),
      ...(stagedId !== undefined && { stagedId }),
      ...(lastRun && { lastRunAtMs: lastRun.endedAtMs }),
      ...(lastRun?.failure && { failure: lastRun.failure }),
      ...(lastSuccess && {
        lastSuccessAtMs: lastSuccess.endedAtMs,
        lastSuccessElapsedMs: lastSuccess.elapsedMs,
      }),
    };
  }
}

function pack(text: string): ReturnType<SchedulerOptions['pack']> {
  // The copy lets go of the larger buffer of zlib.
  const packed = new Uint8Array(deflateRawSync(text, { level: 1 }));
  return { bytes: packed.length, unpack: () => inflateRawSync(packed).toString() };
}
