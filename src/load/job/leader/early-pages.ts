/**
 * The first pages of jobs that are about to be submitted. A submit looks into the store before it commits its job.
 * Meanwhile the leader sends the request with which the first pass would begin, so the two waits overlap.
 *
 * The pass takes that response, or that failure, in place of its own first attempt. It asks the store itself if:
 * - the job has had to wait for its place
 * - something else at the path has got a number since the request (`checked-listing.ts`)
 * - another request may have joined the job, because that one may be about a later change in the store
 *
 * Only the first page is requested early, and never for a load with a marker.
 *
 * Both the check and the page ask whether the path itself is an object. Neither uses the other's response: they
 * may run on different peers, and the page would have to wait for it.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import type { JobId } from '../../../base/ids.ts';
import type { ClusterState } from '../../../cluster/state/cluster-state.ts';
import type { Command } from '../../../cluster/state/commands.ts';
import { isSameLoad, type JobRecord } from '../../../cluster/state/records/job-record.ts';
import type { UnderStores } from '../../../stores/under-store.ts';
import { unfitRoot } from '../listing/roots.ts';
import type { JobSpec } from '../spec/spec.ts';
import { TaskSignals } from '../task-signals.ts';
import { isOvertaken } from './checked-listing.ts';
import { listRequestOf, type EarlyPage } from './job-lister.ts';

export interface ExpectedJob {
  readonly id: JobId;
  /** It has one root, and no marker. */
  readonly spec: JobSpec;
}

export interface EarlyPagesOptions {
  readonly stores: UnderStores;
  readonly clock: Clock;
  /** Of the pages of a pass. */
  readonly limit: number;
}

interface Requested extends ExpectedJob {
  readonly before: ClusterState;
  readonly early: EarlyPage;
  readonly timer: Timer;
}

/** A job that is not there by then was refused. */
const KEPT_MS = 10_000;

export class EarlyPages {
  readonly #options: EarlyPagesOptions;
  readonly #requested = new Map<JobId, Requested>();

  constructor(options: EarlyPagesOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#requested.size;
  }

  request(job: ExpectedJob, state: ClusterState): void {
    const { stores, clock, limit } = this.#options;
    const { id, spec } = job;
    // The peer that checks the submit may have a mount that this one lacks.
    if (unfitRoot(spec.path, stores)) return;
    const store = stores.storeOf(spec.path);
    // Other stores walk their directories for a page, and keep that walk for the listing that has begun it.
    if (store.listsByKey !== true || isOvertaken(job, state, state)) return;
    if (isScheduled(spec, state) || this.#all.some((it) => isSameLoad(it.spec, spec))) return;
    const [signals, askedMs] = [new TaskSignals(), clock.nowMs()];
    const page = signals.runAbortable((signal) =>
      store.list(listRequestOf(spec, { root: spec.path, limit }), signal),
    );
    // Its failure reaches the pass that takes it.
    page.catch(() => undefined);
    const cancel = (): void => signals.abort(new Error('no pass waits for the early page'));
    const timer = clock.setTimer(KEPT_MS, () => this.#drop(id));
    this.#requested.set(id, {
      id,
      spec,
      before: state,
      early: { page, limit, askedMs, cancel },
      timer,
    });
  }

  /** Gives the page away, once. @param state has the number of the pass */
  take(job: JobRecord, state: ClusterState): EarlyPage | undefined {
    const requested = this.#requested.get(job.id);
    if (!requested || isOvertaken(job, requested.before, state)) {
      this.#drop(job.id);
      return undefined;
    }
    requested.timer.cancel();
    this.#requested.delete(job.id);
    return requested.early;
  }

  /** To be called after each command, with the state that has it. */
  follow(command: Command, state: ClusterState): void {
    const mayJoin = ({ id, spec }: Requested): boolean =>
      command.kind === 'job.submit' && command.jobId !== id && isSameLoad(command.spec, spec);
    this.dropIf((it) => mayJoin(it) || isScheduled(it.spec, state));
  }

  dropIf(isVoid: (requested: Requested) => boolean): void {
    for (const { id } of this.#all.filter(isVoid)) this.#drop(id);
  }

  get #all(): Requested[] {
    return [...this.#requested.values()];
  }

  #drop(id: JobId): void {
    const requested = this.#requested.get(id);
    this.#requested.delete(id);
    requested?.timer.cancel();
    requested?.early.cancel();
  }
}

/** The runs of a schedule join jobs, too. */
function isScheduled(spec: JobSpec, { schedules }: ClusterState): boolean {
  return [...schedules.values()].some((schedule) => isSameLoad(schedule.spec, spec));
}
