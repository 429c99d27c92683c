/** Plans loads, on any peer. Every peer tells what is in its own caches. */
import { hasStaged, publishedSetOf } from '../cluster/state/snapshots/snapshot-record.ts';
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { Random } from '../base/random.ts';
import type { ExpectedFiles } from '../cache/index/eviction-order.ts';
import { isActiveState } from '../cluster/state/records/job-record.ts';
import { type ClusterState, newestJobOf } from '../cluster/state/cluster-state.ts';
import type { Caches } from '../load/job/leader/deleted-files.ts';
import type { RunLimits } from '../load/job/leader/run/run-contract.ts';
import type { PlannedTasks } from '../load/job/owner/planned-tasks.ts';
import { planLoad } from '../load/job/plan/load-planner.ts';
import type { PlanTransport } from '../load/job/plan/planned-owners.ts';
import type { LoadPlan, LockPlanEvent } from '../load/job/report/load-plan.ts';
import { plannedCopyWarnings, secondCopyWarnings } from '../load/job/report/warnings.ts';
import { CLUSTER_FORMAT, membersWithout, startsOf } from '../cluster/state/cluster-format.ts';
import { expectedFilesOf } from '../load/job/room/expected-files.ts';
import { type JobSpec, JOB_LIMITS } from '../load/job/spec/spec.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import type { RingView } from '../cluster/membership/ring-view.ts';
import type { ReadLink } from '../read/engine/sources/read-link.ts';
import { JobPreflight, type PreflightOptions } from '../load/job/listing/job-preflight.ts';
import { fewerCopies, inheriting } from '../cluster/state/inherited-copies.ts';
import { checkSnapshotLimits } from '../cluster/state/snapshots/snapshot-limits.ts';
import { inLiveOf, whyUnseen } from '../cluster/state/snapshots/published.ts';
import { withRemembered, withTimes } from '../cluster/state/snapshots/directory-filters.ts';
import { requestCommandOf } from '../load/job/spec/request-command.ts';
import { RingloadError } from '../base/errors.ts';
import { jobId } from '../base/ids.ts';
import { apply } from '../cluster/state/apply/apply.ts';
import type { SubmitResult } from '../cluster/state/commands.ts';
import { whyNotOwner } from '../cluster/state/snapshots/directory-owners.ts';
import { claimOf } from '../load/job/leader/coordinator.ts';
import type { ShownFiles } from '../load/job/plan/planned-changes.ts';
import type { PermittedNames } from '../read/engine/permitted-files.ts';
import { shownFiles } from '../read/snapshots/shown-files.ts';
import type { LimitsOf } from '../base/model/principal-limits.ts';
import type { LockFiles } from '../load/job/snapshots/lock-files.ts';
import { planImport } from '../load/job/snapshots/lock-plan.ts';
import { withheldWarning } from '../load/job/snapshots/withheld-files.ts';
import { requireLockable } from '../load/job/snapshots/lock-file.ts';

export interface PlanServiceOptions
  extends PreflightOptions, Pick<ClusterParts, 'self' | 'calls' | 'leader' | 'guests'> {
  readonly state: () => ClusterState;
  readonly ring: Pick<RingView, 'placement'>;
  readonly lockFiles: Pick<LockFiles, 'pin' | 'entries'>;
  readonly tasks: PlannedTasks;
  readonly readLink: Pick<ReadLink, 'holds'>;
  readonly caches: Caches;
  readonly limits: RunLimits;
  readonly limitsOf: LimitsOf;
  readonly clock: Clock;
  readonly random: Random;
  readonly newId: () => string;
  readonly logger: Logger;
}

interface PlanCaller {
  /** As the caller may list them. Absent: the plan does not say what readers would see change. */
  readonly files?: PermittedNames;
  /** As for {@link JobService.submit}. */
  readonly mayLoad?: ((path: string) => void) | undefined;
}

export class PlanService {
  readonly #options: PlanServiceOptions;
  readonly #preflight: JobPreflight;

  constructor(options: PlanServiceOptions) {
    this.#options = options;
    this.#preflight = new JobPreflight(options);
    const { calls, tasks } = options;
    calls.planTasks.handle(({ id, batch, expected }, from) =>
      tasks.respond(`${from} ${id}`, batch, expected),
    );
    calls.planEnd.handle(({ id }, from) => tasks.end(`${from} ${id}`));
    calls.planDrop.handle(({ id }, from) => tasks.drop(`${from} ${id}`));
  }

  /**
   * Tells what a submit of this load would do, and does nothing of it.
   * @param withinMs after this time the response covers the part of the listing that came so far
   * @throws as a submit, and the reason of the signal once it is aborted
   */
  async plan(
    asked: JobSpec,
    withinMs: number,
    signal: AbortSignal,
    { files, mayLoad }: PlanCaller = {},
  ): Promise<LoadPlan> {
    const { clock, rules } = this.#options;
    const state = (): ClusterState => this.#stateAtSubmit();
    const unseen = whyUnseen(state(), asked, inLiveOf(asked, rules.live));
    if (unseen) throw new RingloadError('conflict', unseen);
    const { keepMs, asOwner, ...spec } = await this.#preflight.check(
      withTimes(state(), withRemembered(state(), asked, requestCommandOf), clock.wallMs()),
    );
    if (mayLoad) await this.#preflight.checkIndex(spec, mayLoad);
    const foreign = asOwner && whyNotOwner(state(), spec);
    checkSnapshotLimits(state(), spec, this.#options.limitsOf);
    const untilMs = clock.nowMs() + withinMs;
    const inherited = inheriting(state(), spec);
    const planOf = async (load: JobSpec, ms: number): Promise<LoadPlan> => {
      const set = load.snapshot ? publishedSetOf(state(), load.path) : undefined;
      const isLive = this.#options.rules.live.has(load.path);
      const shown: ShownFiles | undefined = set &&
        files && {
          snapshot: set.current,
          pages: shownFiles(files, set, isLive),
          ...((set.rejected ?? load.tag ?? hasStaged(set)) && {
            whyWithheld: (found) => withheldWarning(state(), load, found),
          }),
        };
      const plan = await this.#planOf(load, ms, signal, shown);
      const refusal = this.#refusalOfLimit(load, keepMs, plan.counters);
      const fits = plan.fits && !refusal;
      const ofCopies = fits ? plannedCopyWarnings(load, inherited.wantedCount) : [];
      const warnings = [foreign ?? [], refusal ?? [], plan.warnings, ofCopies].flat();
      const { wantedCount = 1 } = inherited;
      const fewer = load.replicaCount < wantedCount && { wantedReplicaCount: wantedCount };
      return { ...plan, fits, ...fewer, warnings };
    };
    let plan = await planOf(inherited.spec, withinMs);
    while (!plan.fits) {
      const fewer = fewerCopies(plan.spec, inherited.ownCopies, state());
      if (!fewer) {
        const ofSecond = secondCopyWarnings(plan.spec, inherited.ownCopies);
        return { ...plan, warnings: [...plan.warnings, ...ofSecond] };
      }
      plan = await planOf(fewer, Math.max(JOB_LIMITS.planMinMs, untilMs - clock.nowMs()));
    }
    return plan;
  }

  /** Tells which versions of a lock file the store cannot supply. @throws as the submit of an import */
  async planImport(
    spec: JobSpec,
    from: NonNullable<JobSpec['from']>,
  ): Promise<(signal: AbortSignal) => AsyncIterable<LockPlanEvent>> {
    const { lockFiles: files, stores } = this.#options;
    requireLockable(spec.path);
    stores.storeOf(spec.path);
    const { header: _, ...pinned } = await files.pin(from.file);
    return (signal) => planImport({ spec, source: { ...from, ...pinned }, files, stores }, signal);
  }

  /** The state that the submit would meet: a load switches the cluster to the newest format, if the members allow it. */
  #stateAtSubmit(): ClusterState {
    const state = this.#options.state();
    const format = CLUSTER_FORMAT;
    if (membersWithout(state, format).length > 0) return state;
    return apply(state, { kind: 'cluster.useFormat', format, starts: startsOf(state), advice: '' })
      .state;
  }

  async #planOf(
    spec: JobSpec,
    withinMs: number,
    signal: AbortSignal,
    shown: ShownFiles | undefined,
  ): Promise<LoadPlan> {
    const { calls, ring, stores, caches, limits, clock, random, logger } = this.#options;
    const state = (): ClusterState => this.#stateAtSubmit();
    const leader = this.#options.leader();
    // If no leader can be asked, the plan looks for segments on more peers.
    const isInOrder =
      leader !== undefined && (await calls.placementInOrder.ask(leader, null).catch(() => false));
    const forGuests = await this.#options.guests.roll.selectorsAmong(spec.on ?? []);
    const plan = await planLoad(
      spec,
      withinMs,
      {
        stores,
        rules: this.#options.rules,
        caches,
        limits,
        clock,
        random,
        logger,
        shown,
        roomCalls: calls,
        state: state(),
        placement: { ...ring.placement(isInOrder), forGuests },
        owners: this.#transportOf(this.#options.newId(), expectedFilesOf(state(), spec)),
      },
      signal,
    );
    const remark = this.#remarkOn(spec);
    return remark === undefined ? plan : { ...plan, warnings: [...plan.warnings, remark] };
  }

  /** Tries the submit and the claim of the load on a copy of the state. Undefined: its owner's `maxKept` has room. */
  #refusalOfLimit(
    spec: JobSpec,
    keepMs: number | undefined,
    { listedBytes, ufsBytes }: LoadPlan['counters'],
  ): string | undefined {
    const { limitsOf, clock, newId } = this.#options;
    const { owner = '' } = spec;
    const maxKept = limitsOf(owner)?.maxKept;
    if (maxKept === undefined) return undefined;
    const [limits, atMs] = [{ owner, maxKept }, clock.wallMs()];
    const submitted = apply(this.#stateAtSubmit(), {
      kind: 'job.submit',
      jobId: jobId(newId()),
      // Its copies are settled, and must not be inherited again.
      spec: spec.replicaCount === 1 ? { ...spec, hasOneCopy: true } : spec,
      activeMaxCount: Infinity,
      ...inLiveOf(spec, this.#options.rules.live),
      ...(keepMs !== undefined && { keepUntilMs: atMs + keepMs }),
      atMs,
      limits,
    });
    let { result } = submitted;
    if (result.ok) {
      const joined = result.value as SubmitResult;
      const job = submitted.state.jobs.get(joined.followUpJobId ?? joined.jobId);
      const claim = job && claimOf(submitted.state, { jobId: job.id, run: job.run }, limitsOf);
      if (claim) ({ result } = apply(submitted.state, { ...claim(listedBytes, ufsBytes), limits }));
    }
    return !result.ok && result.error.code === 'limit_exceeded' ? result.error.message : undefined;
  }

  /** @param id of the plan: no other one has it */
  #transportOf(id: string, expected: ExpectedFiles | undefined): PlanTransport {
    const { self, calls, readLink } = this.#options;
    return {
      plan: async (to, batch) => {
        // Other work of this peer goes on between two batches.
        if (to === self) await new Promise((resolve) => setImmediate(resolve));
        return calls.planTasks.ask(to, { id, batch, expected });
      },
      outcome: (to) => calls.planEnd.ask(to, { id }),
      drop: (to) => calls.planDrop.send(to, { id }),
      holds: (peer, keys) => readLink.holds(peer, keys),
    };
  }

  /** What a submit would do instead of starting a new job. */
  #remarkOn(spec: JobSpec): string | undefined {
    const job = newestJobOf(this.#options.state(), spec);
    if (job && isActiveState(job.state)) return `job ${job.id} loads this already`;
    if (job?.state !== 'STOPPED') return undefined;
    return `job ${job.id} was stopped: a new submit goes on where it ended`;
  }
}
