/**
 * Load jobs, offered by every peer. Changes go through Raft and questions go to the leader. Without
 * a leader, this peer responds from the replicated checkpoint and marks the response as `stale`.
 */
import { sleep } from '../base/clock.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import { failpoint, pausePoint } from '../base/failpoint.ts';
import type { JobId } from '../base/ids.ts';
import type { Call } from '../base/calls/peer-call.ts';
import { jobOf, type ClusterState } from '../cluster/state/cluster-state.ts';
import type { CommandOf, SubmitResult } from '../cluster/state/commands.ts';
import { refText, type JobRecord } from '../cluster/state/records/job-record.ts';
import type { JobRef, Submitted } from '../contract/values.ts';
import type { Coordinator } from '../load/job/leader/coordinator.ts';
import { viewJob } from '../load/job/leader/progress/job-view.ts';
import type { RunTimes } from '../load/job/leader/progress/run-times.ts';
import { JobPreflight, type PreflightOptions } from '../load/job/listing/job-preflight.ts';
import type { JobState, JobStatus } from '../load/job/report/job-status.ts';
import { answerOf } from './load-answer.ts';
import type { JobSpec } from '../load/job/spec/spec.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import { COMMIT_DEADLINE_MS } from '../cluster/membership/consensus/proposer.ts';
import type { VerifyEvent } from '../repair/verify/verify-report.ts';
import { IfMissing, type IfMissingOptions } from './if-missing.ts';
import type { VerifyService } from './verify-service.ts';
import {
  pathLoadOf,
  unfinishedLoadAt,
  type UnfinishedLoad,
  type PathLoad,
} from '../load/job/report/path-load.ts';
import { loadedPathsOf } from '../cluster/state/records/loaded-paths.ts';
import { inLiveOf, whyUnseenAt } from '../cluster/state/snapshots/published.ts';
import { withRemembered, withTimes } from '../cluster/state/snapshots/directory-filters.ts';
import { requestCommandOf } from '../load/job/spec/request-command.ts';
import { untilCaughtUp } from './catch-up.ts';
import { RootSet } from '../cluster/state/root-set.ts';
import { NO_CLIENT, type Attempt } from '../write/once/attempt.ts';
import { unproved, type LoadCondition } from '../base/model/reports/path-state.ts';
import { mainLoadsAmong } from '../cluster/state/records/main-loads.ts';
import { lackOf } from '../findings/path-cause.ts';
import { RuleBook } from '../cluster/state/rule-book.ts';
import { submitImport, type ImportsOptions } from './snapshots/imports.ts';
import type { LockFiles } from '../load/job/snapshots/lock-files.ts';

const QUESTION_DEADLINE_MS = 3000;
const RETRY_DELAY_MS = 100;

export interface JobServiceOptions
  extends
    PreflightOptions,
    Pick<IfMissingOptions, 'cache'>,
    Pick<ImportsOptions, 'risks' | 'defaultSegmentBytes'>,
    Pick<ClusterParts, 'self' | 'calls' | 'consensus' | 'proposer' | 'leader'> {
  readonly rules: IfMissingOptions['rules'];
  readonly coordinator: Coordinator;
  readonly lockFiles: Pick<LockFiles, 'pin' | 'digest' | 'receive'>;
  readonly verifier: Pick<VerifyService, 'verify'>;
  readonly state: () => ClusterState;
  readonly times: Pick<RunTimes, 'timed' | 'elapsedOf'>;
  /** Called when a load is submitted: this peer gets ready for it while the load is checked. */
  readonly expectLoad: () => void;
  /** Called when the files of a directory are about to be fetched. */
  readonly expectFetches: (path: string) => void;
  /** @throws cache_full when the load is soon found too large for the caches */
  readonly refuseOversized: (spec: JobSpec) => Promise<void>;
  readonly onJob: (spec: JobSpec) => void;
  /** Returns a new, unique id. */
  readonly newJobId: () => JobId;
  readonly activeMaxCount: number;
  /** Path of the list of a job's failed files; the list may not exist on this peer. */
  readonly failureListOf: (jobId: JobId) => string;
}

interface Start extends Pick<CommandOf<'job.submit'>, 'ifMissing'> {
  readonly mayLoad: ((path: string) => void) | undefined;
  readonly attempt: Attempt;
}

/** In a full cache, most of the older loads are short. */
const LACK_MAX_COUNT = 8;

export class JobService {
  readonly #options: JobServiceOptions;
  readonly #preflight: JobPreflight;
  readonly #ifMissing: IfMissing;

  constructor(options: JobServiceOptions) {
    this.#options = options;
    this.#preflight = new JobPreflight(options);
    this.#ifMissing = new IfMissing(options);
    options.calls.jobStatus.handle((ref) => this.#statusAsLeader(ref));
    options.calls.jobList.handle(async (filter) =>
      this.#listed(filter, !(await this.#isCurrent())),
    );
  }

  /**
   * Resolves when the job is committed. If an active job loads the same, returns that job.
   * @param mayLoad throws for a path that the caller may not load. Called for the lines of an index file, and
   * before `ifMissing` starts a load.
   * @throws invalid_argument, overloaded, path_not_mounted, no_leader, deadline_exceeded; as {@link IfMissing}
   */
  async submit(
    spec: JobSpec,
    mayLoad?: (path: string) => void,
    attempt = NO_CLIENT,
  ): Promise<Submitted> {
    if (spec.from) {
      const start = (pinned: JobSpec) => this.#start(pinned, { mayLoad: undefined, attempt });
      const { ifMissing: onlyFinds, ...asked } = { ...spec, from: spec.from };
      const submit = { isDecided: attempt.isDecided, ...(!onlyFinds && { start }) };
      return submitImport(this.#options, asked, submit);
    }
    const { state, clock } = this.#options;
    const timed = (asked: JobSpec): JobSpec => withTimes(state(), asked, clock.wallMs());
    if (!spec.ifMissing) {
      if (spec.snapshot) await untilCaughtUp(this.#options);
      return this.#start(timed(withRemembered(state(), spec, requestCommandOf)), {
        mayLoad,
        attempt,
      });
    }
    return this.#ifMissing.submit(timed(spec), attempt, (missing, ifMissing) => {
      for (const path of missing.paths ?? [missing.path]) mayLoad?.(path);
      return this.#start(missing, { mayLoad, attempt, ifMissing });
    });
  }

  /** See `LockFiles.receive`. */
  receiveLock(bytes: Uint8Array, isOfReader: boolean): Promise<string> {
    return this.#options.lockFiles.receive(bytes, isOfReader);
  }

  async #start(spec: JobSpec, start: Start): Promise<Submitted> {
    const { attempt } = start;
    const { keepMs } = spec;
    const result = await attempt.once(() => this.#submit(spec, start));
    // After the submit, so that a load that is refused pins nothing.
    if (keepMs !== undefined && spec.owner === undefined)
      await this.#keep(spec.paths ?? [spec.path], keepMs, attempt.part('keep'));
    this.#options.onJob(spec);
    // From the leader, because this peer may not know the job yet.
    return answerOf(this.#options, result, spec, async (id) => (await this.status({ id }))?.spec);
  }

  async #submit(spec: JobSpec, { mayLoad, attempt, ifMissing }: Start): Promise<SubmitResult> {
    const { proposer, calls, leader } = this.#options;
    this.#options.expectLoad();
    const jobId = this.#options.newJobId();
    // The log decides. This peer's state only tells which work ahead would be in vain.
    let outcome: SubmitResult['outcome'] | undefined;
    const checked = await this.#preflight.check(spec, {
      onListing: () => {
        const foreseen = proposer.foresee(this.#commandOf(spec, { jobId, ifMissing }));
        outcome = foreseen.ok ? (foreseen.value as SubmitResult).outcome : undefined;
        const to = leader();
        if (outcome === 'created' && to !== undefined)
          calls.jobExpected.send(to, { id: jobId, spec });
      },
      onFound: (kind) => {
        if (kind !== 'file' && outcome && !spec.metadataOnly)
          this.#options.expectFetches(spec.path);
      },
    });
    await this.#checkLines(checked, mayLoad);
    const parsed = pausePoint('job.submit.parsed');
    if (parsed) await parsed;
    const submitted = recordedOf(checked);
    if (checked.keepMs !== undefined) await this.#options.refuseOversized(submitted);
    const command = this.#commandOf(checked, { jobId, ifMissing });
    const result = (await attempt.commit(proposer, command)) as SubmitResult;
    failpoint('job.submit.committed');
    return result;
  }

  /** `apply` cannot refuse a line of an index file. @throws as `mayLoad`; conflict */
  async #checkLines(spec: JobSpec, mayLoad: Start['mayLoad']): Promise<void> {
    const { state, rules } = this.#options;
    if (!mayLoad && state().snapshots.size === 0) return;
    await this.#preflight.checkIndex(spec, (path) => {
      mayLoad?.(path);
      const unseen = rules.live.has(path) ? undefined : whyUnseenAt(state(), path);
      if (unseen) throw new RingloadError('conflict', unseen);
    });
  }

  #commandOf(
    spec: JobSpec,
    { jobId, ifMissing }: { readonly jobId: JobId; readonly ifMissing: Start['ifMissing'] },
  ): CommandOf<'job.submit'> {
    const { clock, activeMaxCount } = this.#options;
    const { keepMs, joinsOnly, omitsKeptCount, asOwner } = spec;
    const isOwned = keepMs !== undefined && spec.owner !== undefined;
    return {
      kind: 'job.submit',
      jobId,
      spec: recordedOf(spec),
      activeMaxCount,
      ...(joinsOnly && { joinsOnly }),
      ...(asOwner && { asOwner }),
      ...(ifMissing && { ifMissing }),
      ...(omitsKeptCount && { omitsKeptCount }),
      ...inLiveOf(spec, this.#options.rules.live),
      ...(isOwned && { keepUntilMs: clock.wallMs() + keepMs }),
      atMs: clock.wallMs(),
    };
  }

  async #keep(paths: readonly string[], keepMs: number, attempt: Attempt): Promise<void> {
    if (attempt.isRepeat) return;
    const { proposer, clock } = this.#options;
    const atMs = clock.wallMs();
    for (const path of paths) {
      const command = { kind: 'rule.keep', path, untilMs: atMs + keepMs, atMs } as const;
      await (path === paths.at(-1) ? attempt : attempt.withoutKey()).commit(proposer, command);
    }
  }

  /** Undefined if the job does not exist. */
  status(ref: JobRef): Promise<JobStatus | undefined> {
    return this.#askLeader(this.#options.calls.jobStatus, ref).catch(() => {
      const job = jobOf(this.#options.state(), ref);
      if (!job) throw unknownJobError();
      return this.#view(job, { stale: true, places: this.#places() });
    });
  }

  list(filter: { readonly states?: readonly JobState[] }): Promise<readonly JobStatus[]> {
    const { jobList } = this.#options.calls;
    return this.#askLeader(jobList, filter).catch(() => this.#listed(filter, true));
  }

  /** Resolves after the stop is committed. False if the job was not running. @param by the principal */
  async stop(ref: JobRef, attempt = NO_CLIENT, by?: string): Promise<boolean> {
    return (await attempt.once(() => this.#stop(ref, attempt, by))).stopped;
  }

  async #stop(ref: JobRef, attempt: Attempt, by?: string): Promise<{ stopped: boolean }> {
    const jobId = await this.#jobIdOf(ref);
    if (jobId === undefined) return { stopped: false };
    const { proposer, clock, times } = this.#options;
    const command = times.timed({ kind: 'job.stop', jobId, by, atMs: clock.wallMs() });
    const result = (await attempt.commit(proposer, command)) as { stopped: boolean };
    failpoint('job.stop.committed');
    return result;
  }

  /**
   * Loads the failed files again.
   * @param mayLoad as for {@link submit}
   * @param asOwner the caller is no admin
   * @throws not_found; conflict if the job runs or no file failed
   */
  retry(
    ref: JobRef,
    mayLoad?: (path: string) => void,
    attempt = NO_CLIENT,
    asOwner = false,
  ): Promise<{ readonly jobId: JobId }> {
    return attempt.once(() => this.#retry(ref, { mayLoad, attempt }, asOwner));
  }

  async #retry(
    ref: JobRef,
    { mayLoad, attempt }: Start,
    asOwner: boolean,
  ): Promise<{ readonly jobId: JobId }> {
    const jobId = await this.#jobIdOf(ref);
    if (jobId === undefined)
      throw new RingloadError('not_found', `no job found for ${refText(ref)}`);
    const status = mayLoad && (await this.status({ id: jobId }));
    if (status) await this.#preflight.checkIndex(status.spec, mayLoad);
    const { proposer, clock, state } = this.#options;
    const spec = state().jobs.get(jobId)?.spec;
    const command = {
      kind: 'job.retry',
      jobId,
      ...(asOwner && { asOwner }),
      ...(spec && inLiveOf(spec, this.#options.rules.live)),
      atMs: clock.wallMs(),
    } as const;
    return (await attempt.commit(proposer, command)) as { jobId: JobId };
  }

  /**
   * Recomputes the job's certificate from the disks. With `repair`, restores missing and damaged copies.
   * @throws not_found; conflict if the job has no certificate; overloaded
   */
  async verify(
    ref: JobRef,
    options: { readonly repair: boolean },
    signal: AbortSignal,
  ): Promise<AsyncIterable<VerifyEvent>> {
    // Why a stale response is enough: a certificate never changes after its commit.
    const status = await this.status(ref);
    if (!status) throw new RingloadError('not_found', `no job found for ${refText(ref)}`);
    if (status.spec.from) {
      const message = `job ${status.id} is an import, which is not compared with the store: 'ringload load --from FILE --verify' checks its copies`;
      throw new RingloadError('conflict', message);
    }
    return this.#options.verifier.verify(status, options, signal);
  }

  unfinishedAt(path: string): UnfinishedLoad | undefined {
    return unfinishedLoadAt(this.#options.state(), path);
  }

  /** The ended loads of the path and of directories above it, as this peer knows them; the newest first. */
  async loadsOf(path?: string): Promise<PathLoad[]> {
    const { state, leader, calls, clock } = this.#options;
    const all = loadedPathsOf(state()).filter(({ isScattered }) => !isScattered);
    const loads = (
      path === undefined
        ? mainLoadsAmong(all)
        : all.filter(({ paths }) => RootSet.of(paths).covers(path))
    ).reverse();
    const asked = loads.length > 0 ? [leader() ?? []].flat() : [];
    const { responses } = await calls.pathStates.askAll(
      asked,
      loads.map(({ jobId }) => jobId),
    );
    const [told] = responses.values();
    const facts = {
      state: state(),
      rules: new RuleBook(state().rules.values()),
      wallMs: clock.wallMs(),
    };
    const shown: PathLoad[] = [];
    let lackCount = 0;
    for (const [at, load] of loads.entries()) {
      const { path = load.paths[0] ?? '', ...condition }: LoadCondition =
        load.state === 'SUCCEEDED'
          ? (told?.[at] ?? unproved('no leader tells its state'))
          : unproved(`its load is ${load.state}`);
      const conditionOf = () => Promise.resolve(condition);
      const [, text, remedy] =
        (lackCount < LACK_MAX_COUNT && (await lackOf(load, path, { ...facts, conditionOf }))) || [];
      if (text) lackCount++;
      shown.push({
        ...pathLoadOf(load, condition),
        ...(text && { lack: { text, ...(remedy && { remedy }) } }),
      });
    }
    return shown;
  }

  /**
   * Finds the job on the leader, because this peer may not know a running job yet.
   * @throws no_leader, or another error when the leader cannot be asked
   */
  async #jobIdOf(ref: JobRef): Promise<JobId | undefined> {
    const { clock, state, leader, self, consensus, calls } = this.#options;
    if ('id' in ref && state().jobs.has(ref.id)) return ref.id;
    const untilMs = clock.nowMs() + COMMIT_DEADLINE_MS;
    for (;;) {
      try {
        if (leader() !== self) return (await this.#askLeader(calls.jobStatus, ref))?.id;
        await consensus.readBarrier(QUESTION_DEADLINE_MS);
        return jobOf(state(), ref)?.id;
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (!error.retryable || clock.nowMs() + RETRY_DELAY_MS >= untilMs) throw error;
      }
      await sleep(clock, RETRY_DELAY_MS);
    }
  }

  async #askLeader<Request, Response>(
    call: Call<Request, Response>,
    request: Request,
  ): Promise<Response> {
    const to = this.#options.leader();
    if (to === undefined) throw new RingloadError('no_leader', 'no leader is elected');
    return call.ask(to, request);
  }

  async #statusAsLeader(ref: JobRef): Promise<JobStatus | undefined> {
    const stale = !(await this.#isCurrent());
    const job = jobOf(this.#options.state(), ref);
    // Why an error: a peer that cannot confirm its leadership may have missed the submit.
    if (!job && stale) throw unknownJobError();
    return job && this.#view(job, { stale, places: this.#places() });
  }

  #listed(filter: { readonly states?: readonly JobState[] }, stale: boolean): JobStatus[] {
    const places = this.#places();
    const jobs = [...this.#options.state().jobs.values()].map((job) =>
      this.#view(job, { stale, places, brief: true }),
    );
    return jobs.filter(({ state }) => filter.states?.includes(state) ?? true).reverse();
  }

  async #isCurrent(): Promise<boolean> {
    try {
      await this.#options.consensus.readBarrier(QUESTION_DEADLINE_MS / 2);
      return true;
    } catch {
      return false;
    }
  }

  /** The places of waiting jobs in the queue, as this peer knows them. */
  #places(): ReadonlyMap<JobId, number> {
    const { coordinator, state } = this.#options;
    return coordinator.queueOf(state()).places;
  }

  /**
   * @param brief leaves out the lists of failures and peers, because the response for all jobs must
   *   fit into one frame.
   */
  #view(job: JobRecord, { stale, places, brief = false }: ViewOptions): JobStatus {
    const { coordinator, consensus, state, leader, times } = this.#options;
    const driver = coordinator.driverOf(job.id);
    return viewJob(job, driver?.run === job.run ? driver.view : undefined, {
      state: state(),
      live: this.#options.rules.live,
      term: consensus.status().term,
      leaderId: leader(),
      elapsedMs: times.elapsedOf(job),
      stale,
      brief,
      storeWaitMs: driver?.storeWaitMs,
      refusal: driver?.refusal,
      bottlenecks: driver?.bottlenecks,
      setback: driver?.setback,
      awaitsMarker: driver?.awaitsMarker,
      stalledMs: driver?.standstill.ms,
      guests: driver?.guests,
      queuePlace: places.get(job.id),
      failuresSavedTo: this.#options.failureListOf(job.id),
    });
  }
}

interface ViewOptions {
  readonly stale: boolean;
  readonly places: ReadonlyMap<JobId, number>;
  readonly brief?: boolean;
}

/** Without the fields that concern only the request. */
function recordedOf(spec: JobSpec): JobSpec {
  const {
    keepMs: _keep,
    joinsOnly: _joins,
    asOwner: _owner,
    omitsKeptCount: _omits,
    reset: _reset,
    ifMissing: _,
    ...rest
  } = spec;
  return rest;
}

function unknownJobError(): RingloadError {
  return new RingloadError(
    'no_leader',
    'no leader could be asked, and this peer does not know the job',
  );
}
