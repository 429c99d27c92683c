/**
 * All tasks of one pass: waiting tasks by owner, outstanding tasks, and tasks that were given up
 * but may still be done. Task ids only grow.
 */
import type { PeerId } from '../../../../base/ids.ts';
import { OwnerQueue } from './owner-queue.ts';
import { type TaskKind, type PassTask, type Unit, without } from './unit.ts';

export interface ReportedTask {
  readonly task: PassTask;
  /** The task was given up before its response came. A success still counts; a failure is ignored. */
  readonly isLate: boolean;
}

/** Number of given-up tasks whose late responses still count. The oldest are forgotten first. */
const LOST_MAX_COUNT = 16_384;

export class PassTasks {
  readonly #window: { readonly windowTasks: number; readonly windowBytes: number };
  #nextTaskId: number;
  /** Tasks that were sent and given up, but may still be done. Oldest first. */
  readonly #lost = new Map<number, PassTask>();
  readonly #queues = new Map<PeerId, OwnerQueue>();

  /** @param window limits for an owner that has not granted its own window yet. */
  constructor(
    firstTaskId: number,
    window: { readonly windowTasks: number; readonly windowBytes: number },
  ) {
    this.#nextTaskId = firstTaskId;
    this.#window = window;
  }

  /** Higher than the id of every task so far. */
  get nextTaskId(): number {
    return this.#nextTaskId;
  }

  queues(): Iterable<OwnerQueue> {
    return this.#queues.values();
  }

  knownQueueOf(owner: PeerId): OwnerQueue | undefined {
    return this.#queues.get(owner);
  }

  queueOf(owner: PeerId): OwnerQueue {
    return this.#queues.getOrInsertComputed(
      owner,
      () => new OwnerQueue(owner, this.#window.windowTasks, this.#window.windowBytes),
    );
  }

  enqueue(unit: Unit, owner: PeerId, kind: TaskKind, sources: readonly PeerId[]): PassTask {
    const task = {
      id: this.#nextTaskId++,
      kind,
      unit,
      owner,
      sources,
      attempt: unit.attempts,
      sentMs: undefined,
      recalledMs: undefined,
    };
    unit.tasks = [...unit.tasks, task];
    this.queueOf(owner).push(task);
    return task;
  }

  /** The tasks with these ids that are outstanding at the owner. */
  outOf(owner: PeerId, ids: readonly number[]): PassTask[] {
    const out = this.#queues.get(owner)?.out;
    return ids.flatMap((id) => out?.get(id) ?? []);
  }

  /** Removes and returns the task that a response belongs to. Undefined when it is not known. */
  takeReported(from: PeerId, id: number): ReportedTask | undefined {
    const queue = this.#queues.get(from);
    const task = queue?.out.get(id);
    if (queue && task) {
      this.#forget(queue, task);
      return { task, isLate: false };
    }
    const lost = this.#lost.get(id);
    if (lost?.owner !== from) return undefined;
    this.#lost.delete(id);
    return { task: lost, isLate: true };
  }

  /** Drops a task that was not sent yet. Its queue skips it later. */
  dropUnsent(task: PassTask): void {
    if (task.sentMs !== undefined) return;
    forgetIn(task);
  }

  /** Stops waiting for these tasks. Their owner may still do them. */
  giveUp(queue: OwnerQueue, tasks: readonly PassTask[]): void {
    for (const task of tasks) {
      if (!task.unit.tasks.includes(task)) continue;
      this.#forget(queue, task);
      if (task.sentMs !== undefined) this.#lost.set(task.id, task);
    }
    for (const id of this.#lost.keys()) {
      if (this.#lost.size <= LOST_MAX_COUNT) return;
      this.#lost.delete(id);
    }
  }

  /** The peer cannot report on the tasks that were given up: they are forgotten. */
  forgetLostOf(peer: PeerId): void {
    for (const [id, task] of this.#lost) if (task.owner === peer) this.#lost.delete(id);
  }

  #forget(queue: OwnerQueue, task: PassTask): void {
    queue.settle(task);
    if (task.sentMs !== undefined) task.unit.file.inflightCount -= 1;
    forgetIn(task);
  }
}

function forgetIn(task: PassTask): void {
  const { unit } = task;
  unit.tasks = without(unit.tasks, task);
}
