/**
 * Runs on the leader and keeps one driver for each job that has a place to run. A driver stops when
 * the run ends, when the job gives way to another one (`job-queue.ts`), or when another peer leads.
 */
import type { Timer } from '../../../base/clock.ts';
import { toRingloadError, RingloadError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoint.ts';
import { term as asTerm, type JobId, type PeerId, type Term } from '../../../base/ids.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import {
  isActiveState,
  isSameLoad,
  type JobRecord,
} from '../../../cluster/state/records/job-record.ts';
import { copyCountOf, keepsData } from '../../../cluster/state/kept-bytes.ts';
import { advisesFit } from '../report/partial-warnings.ts';
import { whyWithheld } from '../snapshots/withheld-files.ts';
import { compileFilters } from '../spec/file-filter.ts';
import type { DriverOptions, FailureSink } from './effects/effect-context.ts';
import { JobDriver } from './job-driver.ts';
import type { RunLimits } from './run/run-contract.ts';
import type { Placement } from '../../../base/model/placement.ts';
import type { ResultFrame, RoomRivals } from '../protocol.ts';
import { queueOf, type JobQueue } from './job-queue.ts';
import type { JobSpec } from '../spec/spec.ts';
import { passNumberOf, type PassNumber } from '../../../versions/loads/pass-number.ts';
import type { LimitsOf } from '../../../base/model/principal-limits.ts';
import { commonRootOf } from '../listing/roots.ts';
import { recordsAround } from '../../../cluster/state/records/loaded-paths.ts';
import {
  currentOf,
  publishedSetOf,
  setsAround,
} from '../../../cluster/state/snapshots/snapshot-record.ts';
import { hasChangedAfter, type CheckedListing } from './checked-listing.ts';
import { EarlyPages, type ExpectedJob } from './early-pages.ts';
import { pageLimitOf } from './pass/pass-listing.ts';
import type { Command } from '../../../cluster/state/commands.ts';
import type { Claim } from './effects/effect-context.ts';
import type { Listed } from '../snapshots/settled-listing.ts';
import { nextYield } from './room-turns.ts';

export interface CoordinatorOptions extends Omit<
  DriverOptions,
  'start' | 'failures' | 'onGiveUp' | 'claim' | 'whyWithheld' | 'takeNumber' | 'markMissed'
> {
  readonly failuresOf: (jobId: JobId) => FailureSink;
  readonly limits: RunLimits;
  readonly limitsOf: LimitsOf;
  /** The listing of the check that starts this job right now. */
  readonly checkedOf: (job: JobRecord) => CheckedListing | undefined;
  /** Number of jobs that may run at once. Further jobs wait in the queue. */
  readonly runningMaxCount: number;
}

/** A job fails after so many of its drivers ended with an internal error. */
const BREAK_MAX_COUNT = 3;
const STALLED_MS = 60_000;
const RESTART_DELAY_MS = 1000;
/** Task ids reserved for one driver. The next driver of the same run starts above them. */
const TASK_IDS_PER_DRIVER = 2 ** 32;

/**
 * A checkpoint has figures of each member, and each member gets it. Above this size checkpoints become
 * rarer, so that a member gets the same bytes in a second.
 */
const CHECKPOINT_MEMBER_COUNT = 50;

export class Coordinator {
  readonly #options: CoordinatorOptions;
  readonly #drivers = new Map<JobId, JobDriver>();
  /** Jobs whose driver will be restarted, and how many of their drivers broke. */
  readonly #restarts = new Map<JobId, Timer>();
  readonly #breakCounts = new Map<JobId, number>();
  readonly #earlyPages: EarlyPages;
  #driverCount = 0;
  #isYielding = false;
  #state: ClusterState | undefined;
  #term: Term | undefined;
  #placement: Placement | undefined;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    const { stores, clock, limits } = options;
    this.#earlyPages = new EarlyPages({ stores, clock, limit: pageLimitOf(limits) });
  }

  get isLeading(): boolean {
    return this.#term !== undefined;
  }

  /** True while a job runs here or waits for the restart of its driver. */
  get isBusy(): boolean {
    return this.#drivers.size > 0 || this.#restarts.size > 0;
  }

  /** This peer leads `term`. `state` includes everything that was committed before. */
  lead(term: Term, state: ClusterState, placement: Placement): void {
    this.resign();
    this.#term = term;
    this.#placement = placement;
    this.reconcile(state);
  }

  /** Stops all drivers, because this peer does not lead any more. */
  resign(): void {
    this.#term = undefined;
    this.#state = undefined;
    for (const driver of this.#drivers.values()) driver.stop();
    this.#drivers.clear();
    for (const timer of this.#restarts.values()) timer.cancel();
    this.#restarts.clear();
    this.#breakCounts.clear();
    this.#earlyPages.dropIf(() => true);
  }

  /** A peer checks the submit of this job. If there is a place for it, its listing begins. */
  expect(job: ExpectedJob): void {
    const hasPlace = this.#drivers.size + this.#earlyPages.count < this.#options.runningMaxCount;
    if (this.#state && hasPlace) this.#earlyPages.request(job, this.#state);
  }

  /** To be called after each command that was not refused. */
  noteCommand(command: Command): void {
    if (this.#state) this.#earlyPages.follow(command, this.#state);
  }

  setPlacement(placement: Placement): void {
    this.#placement = placement;
    for (const driver of this.#drivers.values()) driver.setPlacement(placement);
  }

  losePeer(peer: PeerId): void {
    for (const driver of this.#drivers.values()) driver.losePeer(peer);
  }

  /** Starts and stops drivers so that they match the committed jobs. */
  reconcile(state: ClusterState): void {
    if (this.#term === undefined || !this.#placement) return;
    this.#state = state;
    for (const [jobId, driver] of this.#drivers) {
      const job = state.jobs.get(jobId);
      if (job && isActiveState(job.state) && job.run === driver.run) {
        driver.takeFrees(job.lastFree ?? 0, state.frees);
        continue;
      }
      driver.stop();
      this.#drivers.delete(jobId);
      if (job?.state === 'STOPPED') failpoint('job.stop.silenced');
      this.#cancelAtOwners(state, jobId, driver.run);
    }
    for (const jobId of this.#breakCounts.keys()) {
      const job = state.jobs.get(jobId);
      if (!job || !isActiveState(job.state)) this.#breakCounts.delete(jobId);
    }
    const { running, places } = this.queueOf(state);
    for (const jobId of places.keys()) if (this.#hasPlace(jobId)) this.#takePlaceFrom(jobId);
    for (const job of running) if (!this.#hasPlace(job.id)) this.#drive(job, state);
    this.#earlyPages.dropIf(({ id }) => state.jobs.has(id) && !this.#drivers.has(id));
  }

  /** A peer that does not lead tells what it would do as the leader. */
  queueOf(state: ClusterState): JobQueue {
    return queueOf(
      state,
      this.#options.runningMaxCount,
      (jobId) => this.#hasPlace(jobId),
      (job) => this.#isStalled(job),
    );
  }

  driverOf(jobId: JobId): JobDriver | undefined {
    return this.#drivers.get(jobId);
  }

  /** @throws stale_term when no driver here expects this frame. */
  takeResults(from: PeerId, frame: ResultFrame): void {
    if (this.#drivers.get(frame.jobId)?.takeResults(from, frame)) return;
    const message = `results of job ${frame.jobId}, run ${String(frame.run)}, term ${String(frame.term)} refused: no driver here expects them`;
    throw new RingloadError('stale_term', message);
  }

  /** A last comparison may take long. Each run has more time, so two slow loads cannot take turns for ever. */
  #isStalled({ id, run }: JobRecord): boolean {
    const driver = this.#drivers.get(id);
    if (!driver || (driver.view.state === 'VERIFYING' && driver.view.listingDone)) return false;
    return (driver.standstill.ms ?? 0) >= run * STALLED_MS;
  }

  /** Never rejects: the task tries again, and names its rivals again. */
  async #contend(id: JobId, rivals: RoomRivals): Promise<void> {
    const { commit, clock, logger } = this.#options;
    const [state, term] = [this.#state, this.#term];
    if (!state || term === undefined || this.#isYielding) return;
    const next = nextYield(
      state,
      id,
      rivals,
      (job) => !this.#hasPlace(job.id) || this.#isStalled(job),
    );
    if (!next) return;
    const { job, to } = next;
    this.#isYielding = true;
    logger.info('job gives its room to another one', { job: job.id, to });
    await commit({
      kind: 'job.yield',
      jobId: job.id,
      run: job.run,
      term,
      to,
      atMs: clock.wallMs(),
    }).catch(() => undefined);
    this.#isYielding = false;
  }

  #hasPlace(jobId: JobId): boolean {
    return this.#drivers.has(jobId) || this.#restarts.has(jobId);
  }

  /**
   * Nothing is cancelled at the owners, because the bytes of a running fetch would be read twice. An
   * owner drops the tasks that it has not begun when its next results are refused.
   */
  #takePlaceFrom(jobId: JobId): void {
    const driver = this.#drivers.get(jobId);
    this.#drivers.delete(jobId);
    this.#restarts.get(jobId)?.cancel();
    this.#restarts.delete(jobId);
    driver?.giveWay();
    this.#options.logger.info('job gives up its place', { job: jobId });
  }

  #drive(job: JobRecord, state: ClusterState): void {
    const term = this.#term;
    const placement = this.#placement;
    if (term === undefined || !placement) return;
    const spec = job.spec as JobSpec;
    const { limits, limitsOf } = this.#options;
    const stretch = Math.max(1, placement.memberCount / CHECKPOINT_MEMBER_COUNT);
    const logger = this.#options.logger.child({ job: job.id });
    const checked = this.#options.checkedOf(job);
    try {
      failpoint('job.drive.begin');
      const driver = new JobDriver({
        ...this.#options,
        logger,
        compare: comparesRanges(job) ? this.#options.compare : undefined,
        keepsCopies: job.keepsCopies,
        isFirstLoad: isFirstLoad(state, spec),
        checked: () => checked && this.#state && checked.pagesFor(job, this.#state),
        earlyPage: () => this.#state && this.#earlyPages.take(job, this.#state),
        unchangedSince: (number) => this.#state && unchangedSince(this.#state, spec.path, number),
        failures: this.#options.failuresOf(job.id),
        afterChange: state.changes.last,
        takeNumber: () => this.#takeNumber(job, term),
        markMissed: async (paths, missed) => {
          await this.#options.commit({
            kind: 'job.missed',
            jobId: job.id,
            run: job.run,
            term,
            paths,
            missed,
          });
        },
        start: {
          ref: { jobId: job.id, run: job.run, term },
          spec,
          checkpoint: job.checkpoint,
          freezes: job.isShared === true,
          inheritsCount: spec.replicaCount > (job.ownCopies ?? spec).replicaCount,
          advisesFit: advisesFit(state, spec),
          accepts: compileFilters(spec),
          placement,
          hasStandIns: [...state.jobs.values()].some(
            (other) => other.checkpoint?.fullPeers !== undefined && isSameLoad(other.spec, spec),
          ),
          limits: { ...limits, checkpointIntervalMs: limits.checkpointIntervalMs * stretch },
          random: this.#options.random,
          firstTaskId: 1 + this.#driverCount++ * TASK_IDS_PER_DRIVER,
          ...(job.lastFree !== undefined && { lastFree: job.lastFree }),
        },
        claim: () => this.#state && claimOf(this.#state, { jobId: job.id, run: job.run }, limitsOf),
        whyWithheld: (found) => whyWithheld(this.#state ?? state, spec, found),
        contend: (rivals) => this.#contend(job.id, rivals),
        onGiveUp: (error) => {
          this.#restart(job, term, error);
        },
      });
      this.#drivers.set(job.id, driver);
      logger.info('start the driver of a job', {
        path: spec.path,
        run: job.run,
        term,
        pass: job.checkpoint?.pass,
      });
    } catch (thrown) {
      this.#restartLater(job.id, term);
      void this.#failUndriveable(job, term, thrown);
    }
  }

  #takeNumber({ id: jobId, run, spec }: JobRecord, term: Term): Promise<PassNumber> | undefined {
    const before = this.#state;
    if (!before || spec.from) return undefined;
    const committed = this.#options.commit({ kind: 'job.pass', jobId, run, term });
    return committed.then(() => passNumberOf(this.#state ?? before, jobId));
  }

  /**
   * Replaces a driver that gave up while this peer still leads. The new driver continues from the
   * last checkpoint. If drivers of the job keep failing with internal errors, the job fails.
   */
  #restart(job: JobRecord, term: Term, error: RingloadError): void {
    if (this.#term !== term) return;
    if (error.code === 'internal') {
      const breakCount = (this.#breakCounts.get(job.id) ?? 0) + 1;
      this.#breakCounts.set(job.id, breakCount);
      if (breakCount >= BREAK_MAX_COUNT) void this.#failUndriveable(job, term, error);
    }
    this.#restartLater(job.id, term);
  }

  #restartLater(jobId: JobId, term: Term): void {
    const timer = this.#options.clock.setTimer(RESTART_DELAY_MS, () => {
      this.#restarts.delete(jobId);
      this.#drivers.delete(jobId);
      if (this.#term === term && this.#state) this.reconcile(this.#state);
    });
    this.#restarts.get(jobId)?.cancel();
    this.#restarts.set(jobId, timer);
  }

  /**
   * Ends a job that cannot be driven, for example because its mount is not configured here. The job
   * gets the reason as its failure.
   */
  async #failUndriveable(job: JobRecord, term: Term, thrown: unknown): Promise<void> {
    const { code, message } = toRingloadError(thrown);
    this.#options.logger.error('job cannot be driven', { job: job.id, code, reason: message });
    const latest = this.#state?.jobs.get(job.id) ?? job;
    const checkpoint = latest.checkpoint ?? {
      pass: 1,
      epoch: 0,
      listingDone: false,
      counters: {},
      tallies: {},
      expected: {},
      failures: [],
    };
    try {
      await this.#options.commit({
        kind: 'job.finish',
        jobId: job.id,
        run: job.run,
        term,
        state: 'FAILED',
        checkpoint,
        failure: { code, message },
        atMs: this.#options.clock.wallMs(),
      });
    } catch {
      // Nothing to do here: the next leader finds the job still active and fails it in the same
      // way.
    }
  }

  #cancelAtOwners(state: ClusterState, jobId: JobId, run: number): void {
    const pass = { jobId, run, term: this.#term ?? asTerm(0), pass: 0 };
    for (const member of state.members.values()) this.#options.owners.cancel(member.id, pass);
  }
}

/** Whether unchanged files go without tasks. */
function comparesRanges(job: JobRecord): boolean {
  const spec = job.spec as JobSpec;
  if (spec.reload || spec.verify) return false;
  return !spec.snapshot || job.isShared === true;
}

function unchangedSince(state: ClusterState, root: string, number: number): Listed | undefined {
  const set = publishedSetOf(state, root);
  return set && !hasChangedAfter(state, number, [root]) ? currentOf(set) : undefined;
}

function isFirstLoad(state: ClusterState, spec: JobSpec): boolean {
  const root = commonRootOf(spec);
  return recordsAround(state, root).length + setsAround(state, root).length === 0;
}

/**
 * A load that keeps its data claims each page of its listing from its owner's limit
 * (`cluster/state/records/pin-record.ts`).
 * @returns undefined if the job need not claim anything
 */
export function claimOf(
  state: ClusterState,
  { jobId, run }: { readonly jobId: JobId; readonly run: number },
  limitsOf: LimitsOf,
): Claim | undefined {
  const job = state.jobs.get(jobId);
  if (job?.spec.owner === undefined || limitsOf(job.spec.owner)?.maxKept === undefined) {
    return undefined;
  }
  if ((job.spec as JobSpec).metadataOnly || !keepsData(state, job)) return undefined;
  const copyCount = copyCountOf(state, job.spec);
  return (listedBytes, fetchedBytes) => {
    const newBytes = Math.min(listedBytes, fetchedBytes) * copyCount;
    return { kind: 'job.claim', jobId, run, bytes: listedBytes * copyCount, newBytes };
  };
}
