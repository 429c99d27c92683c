/**
 * The tasks of all jobs on an owner: waiting tasks, running tasks, and the limits for running ones.
 *
 * Copies run before fetches, because a segment that only one peer has is lost with that peer. Tasks
 * that follow the fill of another peer have their own limits: they are as slow as that fill, and
 * must not delay the other tasks.
 *
 * Small objects of one batch that start at the same time run as a group.
 */
import { isSmallObject } from '../../data/load-request.ts';
import { UrgentFirst } from '../fifo.ts';
import type { PeerId } from '../../base/ids.ts';
import type { PassRef, Task, TaskBatch } from '../protocol.ts';
import type { TaskSignals } from '../task-signals.ts';
import type { ResultOutbox } from './result-outbox.ts';
import { TaskPace, type TaskPaceOptions } from './task-pace.ts';

export interface TaskQueueLimits {
  /**
   * Maximum number of tasks that run at once, for all jobs together. The same number of following
   * tasks may run besides.
   */
  readonly parallelTasks: number;
  /**
   * Maximum number of bytes that are loaded at once. One segment is always allowed. The same
   * applies to following tasks.
   */
  readonly parallelBytes: number;
}

/** The work that an owner got from one leader: one pass of one run of a job. */
export interface Order {
  readonly pass: PassRef;
  readonly leader: PeerId;
  /** Stops all work of the run: of this order and of the orders before it. */
  readonly signals: TaskSignals;
  readonly outbox: ResultOutbox;
  /** Id of the order's first task. An order with a lower id is older. */
  readonly firstTaskId: number;
  /** No leader waits for the results any more. Running tasks may end, waiting tasks are dropped. */
  abandoned: boolean;
  pendingCount: number;
}

export interface QueuedTask {
  readonly order: Order;
  readonly batch: TaskBatch;
  readonly task: Task;
}

/** Small objects wait until this share of the places is free. */
const GROUP_MIN_SHARE = 1 / 4;

/** Starts a group of tasks. Each of them has to come to {@link TaskQueue.ended} later. */
export type RunTasks = (order: Order, batch: TaskBatch, tasks: readonly Task[]) => void;

export class TaskQueue {
  readonly #work: Places;
  readonly #following: Places;
  readonly #pace: TaskPace;

  constructor(limits: TaskQueueLimits, run: RunTasks, paceBy: Omit<TaskPaceOptions, 'maxCount'>) {
    this.#pace = new TaskPace({ ...paceBy, maxCount: limits.parallelTasks }, () => {
      this.#startTasks();
    });
    this.#work = new Places(limits, run, this.#pace);
    this.#following = new Places(limits, run, this.#pace);
  }

  /** Tasks that wait or run. */
  get pendingCount(): number {
    return this.#work.pendingCount + this.#following.pendingCount;
  }

  add(order: Order, batch: TaskBatch): void {
    for (const task of batch.tasks) this.#placesOf(task).push({ order, batch, task });
    this.#startTasks();
  }

  ended(tasks: readonly Task[]): void {
    for (const task of tasks) this.#placesOf(task).ended(task);
    this.#startTasks();
  }

  /** Removes and returns these tasks of the order, as far as they have not started. */
  takeBack(order: Order, taskIds: ReadonlySet<number>): QueuedTask[] {
    return [this.#work, this.#following].flatMap((places) => places.takeBack(order, taskIds));
  }

  /** Drops all waiting tasks. */
  clear(): void {
    this.#work.clear();
    this.#following.clear();
    this.#pace.close();
  }

  #placesOf({ follows }: Task): Places {
    return follows === true ? this.#following : this.#work;
  }

  #startTasks(): void {
    this.#work.startTasks();
    this.#following.startTasks();
  }
}

class Places {
  readonly #limits: TaskQueueLimits;
  readonly #run: RunTasks;
  readonly #pace: TaskPace;
  readonly #waiting = new UrgentFirst<QueuedTask>();
  #runningCount = 0;
  #runningBytes = 0;

  constructor(limits: TaskQueueLimits, run: RunTasks, pace: TaskPace) {
    this.#limits = limits;
    this.#run = run;
    this.#pace = pace;
  }

  get pendingCount(): number {
    return this.#waiting.length + this.#runningCount;
  }

  push(queued: QueuedTask): void {
    this.#waiting.push(queued, queued.task.copy);
  }

  takeBack(order: Order, taskIds: ReadonlySet<number>): QueuedTask[] {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    const taken: QueuedTask[] = [];
    for (const queued of waiting) {
      if (queued.order === order && taskIds.has(queued.task.id)) taken.push(queued);
      else this.push(queued);
    }
    this.startTasks();
    return taken;
  }

  clear(): void {
    this.#waiting.clear();
  }

  ended({ length }: Task): void {
    this.#runningCount -= 1;
    this.#runningBytes -= length;
    this.#pace.ended();
  }

  startTasks(): void {
    const { limit } = this.#pace;
    const waiting = this.#waiting.peek();
    // Groups end in parts. If each part started the next group, groups would become ever smaller.
    if (waiting && limit - this.#runningCount < limit * GROUP_MIN_SHARE && goesInGroup(waiting))
      return;
    for (let first = this.#take(); first; first = this.#take()) {
      const { order, batch, task } = first;
      const tasks = [task];
      const goesAlong = (next: QueuedTask): boolean =>
        next.batch === batch && next.task.copy === task.copy && goesInGroup(next);
      if (goesInGroup(first)) {
        for (let next = this.#take(goesAlong); next; next = this.#take(goesAlong))
          tasks.push(next.task);
      }
      this.#run(order, batch, tasks);
    }
  }

  /** The next task, if it may start now. From then on it counts as running. */
  #take(isWanted?: (next: QueuedTask) => boolean): QueuedTask | undefined {
    let next = this.#waiting.peek();
    for (; next?.order.abandoned === true; next = this.#waiting.peek()) this.#waiting.shift();
    if (!next || isWanted?.(next) === false) return undefined;
    const { length } = next.task;
    const fits =
      this.#runningBytes === 0 || this.#runningBytes + length <= this.#limits.parallelBytes;
    if (this.#runningCount >= this.#pace.limit || !fits) return undefined;
    this.#waiting.shift();
    this.#runningCount += 1;
    this.#runningBytes += length;
    this.#pace.began();
    return next;
  }
}

/** Whether the task is a whole file that needs nothing but its bytes and its record. */
function goesInGroup({ batch, task }: QueuedTask): boolean {
  const file = batch.files[task.file];
  if (!file || !isSmallObject(task.length, file.sizeBytes)) return false;
  return task.follows !== true && file.sum === undefined && file.isRefetched !== true;
}
