/**
 * The order that is in force for each job at this owner. Fenced: an order of a lower term is refused, and so is one
 * of a run that has ended.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/clock.ts';
import type { JobId, PeerId, Term } from '../../../base/ids.ts';
import type { PassRef, TaskBatch } from '../protocol.ts';
import type { ResultOutbox } from './result-outbox.ts';
import type { Order } from './task-queue.ts';
import { TaskSignals } from '../task-signals.ts';

export interface OrdersOptions {
  readonly clock: Clock;
  /** Called for every batch that comes from a deposed leader or for an ended run. */
  readonly onRefused: () => void;
  /** Highest Raft term that this peer knows. */
  readonly currentTerm: () => Term;
  /** The run of the job in the replicated state. Undefined when this peer does not know the job. */
  readonly runOf: (
    jobId: JobId,
  ) =>
    | { readonly run: number; readonly active: boolean; readonly hasYielded?: boolean }
    | undefined;
}

type OpenOutbox = (to: PeerId, batch: TaskBatch, onRefused: () => void) => ResultOutbox;

/** A leader that was unreachable for this time has given its tasks to other owners. */
const LEADER_LOST_MS = 15_000;

export class Orders {
  readonly #options: OrdersOptions;
  readonly #openOutbox: OpenOutbox;
  readonly #orders = new Map<JobId, Order>();

  constructor(options: OrdersOptions, openOutbox: OpenOutbox) {
    this.#options = options;
    this.#openOutbox = openOutbox;
  }

  get byJob(): ReadonlyMap<JobId, Order> {
    return this.#orders;
  }

  /** Undefined unless that leader still waits for the results of this pass. */
  inForce(from: PeerId, pass: PassRef): Order | undefined {
    const order = this.#orders.get(pass.jobId);
    return order?.leader === from && !order.abandoned && samePass(order.pass, pass)
      ? order
      : undefined;
  }

  cancel(pass: PassRef): void {
    const order = this.#orders.get(pass.jobId);
    if (order && order.pass.run <= pass.run && order.pass.term <= pass.term) this.#drop(order);
  }

  sweep(): void {
    const nowMs = this.#options.clock.nowMs();
    for (const order of this.#orders.values()) {
      if (this.isOver(order.pass.jobId, order.pass.run)) this.#drop(order);
      else if (order.outbox.silentForMs(nowMs) >= LEADER_LOST_MS) this.#abandon(order);
    }
  }

  close(): void {
    for (const order of [...this.#orders.values()]) this.#drop(order);
  }

  /** @param run undefined: the latest run, whichever it is. */
  isOver(jobId: JobId, run: number | undefined): boolean {
    const known = this.#options.runOf(jobId);
    if (!known || (run !== undefined && known.run < run)) return false;
    return !known.active || (run !== undefined && known.run > run);
  }

  /** @throws stale_term, cancelled */
  orderFor(from: PeerId, batch: TaskBatch): Order {
    const known = this.#orders.get(batch.jobId);
    this.#checkFence(batch, known);
    if (known && this.inForce(from, batch)) return known;
    const { jobId, run, term, pass } = batch;
    const firstTaskId = batch.tasks[0]?.id ?? 0;
    if (known?.pass.term === term && known.pass.run === run && firstTaskId < known.firstTaskId) {
      throw new RingloadError(
        'cancelled',
        `pass ${String(pass)} of job ${jobId} was replaced by a newer one`,
      );
    }
    // For another pass or leader of the same run, running work is not aborted: the new tasks join
    // the running fills.
    const isSameRun = known?.pass.run === run;
    if (known && isSameRun) this.#abandon(known);
    else if (known) this.#drop(known);
    const order: Order = {
      pass: { jobId, run, term, pass },
      leader: from,
      signals: known && isSameRun ? known.signals : new TaskSignals(),
      outbox: this.#openOutbox(from, batch, () => this.#abandon(order)),
      firstTaskId,
      abandoned: false,
      pendingCount: 0,
    };
    this.#orders.set(jobId, order);
    return order;
  }

  #checkFence(batch: TaskBatch, known: Order | undefined): void {
    const { jobId, run, term } = batch;
    const isStale =
      term < Math.max(this.#options.currentTerm(), known?.pass.term ?? 0) ||
      (known !== undefined && known.pass.run > run);
    if (!isStale && !this.isOver(jobId, run)) return;
    this.#options.onRefused();
    const message = `tasks of job ${jobId} refused: run ${String(run)} or term ${String(term)} has ended`;
    throw new RingloadError('stale_term', message);
  }

  #abandon(order: Order): void {
    order.abandoned = true;
    order.outbox.close();
  }

  #drop(order: Order): void {
    this.#abandon(order);
    order.signals.abort(new RingloadError('cancelled', 'the run of the job has ended'));
    if (this.#orders.get(order.pass.jobId) === order) this.#orders.delete(order.pass.jobId);
  }
}

function samePass(a: PassRef, b: PassRef): boolean {
  return a.jobId === b.jobId && a.run === b.run && a.term === b.term && a.pass === b.pass;
}
