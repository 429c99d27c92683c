/**
 * The tasks of all jobs on an owner: those that wait, and the places of those that run (`intake.ts`).
 *
 * Jobs share the places by priority and principal (`shareOf`). A job may always use its share, also while others still use more than
 * theirs, so it does not wait for their tasks to end. A job with a limit of bandwidth runs what it can
 * receive in a second, and takes nobody's place. Under a set `load.concurrency`, the jobs whose limits
 * make their tasks long leave a part of that bound free.
 *
 * Within a job, copies run before fetches, because a segment that only one peer has is lost with that
 * peer. Tasks that follow the fill of another peer have their own places: they are as slow as that fill,
 * and must not delay the other tasks.
 *
 * Small objects of one batch that start at the same time run as a group.
 */
import { isSmallObject } from '../../fill/load-request.ts';
import { UrgentFirst } from '../fifo.ts';
import type { JobId, PeerId } from '../../../base/ids.ts';
import { COMMON_SHARE, type Share } from '../../../base/collections/fair-queue.ts';
import { shareOf, type PassRef, type Task, type TaskBatch } from '../protocol.ts';
import type { TaskSignals } from '../task-signals.ts';
import { FULL_SEGMENT_BYTES, type Intake, type Room } from './intake.ts';
import type { ResultOutbox } from './result-outbox.ts';

/** The work that an owner got from one leader: one pass of one run of a job. */
export interface Order {
  readonly pass: PassRef;
  readonly leader: PeerId;
  /** Stops all work of the run: of this order and of the orders before it. */
  readonly signals: TaskSignals<RunningTasks>;
  readonly outbox: ResultOutbox;
  /** Id of the order's first task. An order with a lower id is older. */
  readonly firstTaskId: number;
  /** No leader waits for the results any more. Running tasks may end, waiting tasks are dropped. */
  abandoned: boolean;
  pendingCount: number;
}

/** Tasks of one batch that were started together. */
export interface RunningTasks {
  readonly order: Order;
  readonly batch: TaskBatch;
  /** Those that have not ended yet. */
  readonly open: ReadonlySet<Task>;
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

  constructor(intake: Intake, run: RunTasks) {
    this.#work = new Places(intake, run);
    this.#following = new Places(intake, run);
  }

  /** Tasks that wait or run. */
  get pendingCount(): number {
    return this.#work.pendingCount + this.#following.pendingCount;
  }

  add(order: Order, batch: TaskBatch): void {
    for (const task of batch.tasks) this.#placesOf(task).push({ order, batch, task });
    this.startTasks();
  }

  ended({ pass }: Order, tasks: readonly Task[]): void {
    for (const task of tasks) this.#placesOf(task).ended(pass.jobId, task);
    this.startTasks();
  }

  /** Removes and returns the wanted tasks of the order, as far as they have not started. */
  takeBack(order: Order, isWanted: (queued: QueuedTask) => boolean): QueuedTask[] {
    return [this.#work, this.#following].flatMap((places) => places.takeBack(order, isWanted));
  }

  /** Whether tasks of the job wait because of `load.concurrency`. */
  isHeldBySetting(jobId: JobId): boolean {
    return this.#work.isHeldBySetting(jobId);
  }

  /** Drops all waiting tasks. */
  clear(): void {
    this.#work.clear();
    this.#following.clear();
  }

  startTasks(): void {
    this.#work.startTasks();
    this.#following.startTasks();
  }

  #placesOf({ follows }: Task): Places {
    return follows === true ? this.#following : this.#work;
  }
}

/** Running tasks. */
interface Use {
  count: number;
  bytes: number;
}

/** The tasks of one job. */
interface Line extends Use {
  readonly waiting: UrgentFirst<QueuedTask>;
  share: Share;
  /** Its part of the share's weight. */
  weight: number;
  bandwidthBps: number | undefined;
}

class Places {
  readonly #intake: Intake;
  readonly #run: RunTasks;
  readonly #lines = new Map<JobId, Line>();
  readonly #used: Use = { count: 0, bytes: 0 };

  constructor(intake: Intake, run: RunTasks) {
    this.#intake = intake;
    this.#run = run;
  }

  get pendingCount(): number {
    let count = this.#used.count;
    for (const { waiting } of this.#lines.values()) count += waiting.length;
    return count;
  }

  push(queued: QueuedTask): void {
    const { jobId, options } = queued.batch;
    let line = this.#lines.get(jobId);
    if (!line) {
      line = {
        waiting: new UrgentFirst(),
        count: 0,
        bytes: 0,
        share: COMMON_SHARE,
        weight: 0,
        bandwidthBps: undefined,
      };
      this.#lines.set(jobId, line);
    }
    // A job that is resumed may have other options.
    line.share = shareOf(jobId, options);
    line.bandwidthBps = options.bandwidthBps;
    line.waiting.push(queued, queued.task.copy);
  }

  takeBack(order: Order, isWanted: (queued: QueuedTask) => boolean): QueuedTask[] {
    const line = this.#lines.get(order.pass.jobId);
    if (!line) return [];
    const waiting = [...line.waiting];
    line.waiting.clear();
    const taken: QueuedTask[] = [];
    for (const queued of waiting) {
      if (queued.order === order && isWanted(queued)) taken.push(queued);
      else line.waiting.push(queued, queued.task.copy);
    }
    this.startTasks();
    return taken;
  }

  isHeldBySetting(jobId: JobId): boolean {
    const next = this.#lines.get(jobId)?.waiting.peek();
    return next !== undefined && !mayStart(next, this.#used, this.#intake.most);
  }

  clear(): void {
    for (const { waiting } of this.#lines.values()) waiting.clear();
  }

  ended(jobId: JobId, task: Task): void {
    const line = this.#lines.get(jobId);
    if (line) this.#count(line, task, -1);
  }

  startTasks(): void {
    for (const [jobId, line] of this.#lines) {
      if (line.count === 0 && !nextOf(line)) this.#lines.delete(jobId);
    }
    if (this.#lines.size === 0) return;
    this.#divideShares();
    const { room, most } = this.#intake;
    for (let turn = this.#nextTurn(room); turn; turn = this.#nextTurn(room)) {
      const { line, first, own } = turn;
      // Nobody passes the job whose turn it is, or its large tasks would never find room.
      if (!fits(first, this.#used, most)) return;
      const { order, batch, task } = first;
      const tasks: Task[] = [];
      const goesAlong = (next: QueuedTask): boolean =>
        next.batch === batch &&
        next.task.copy === task.copy &&
        goesInGroup(first) &&
        goesInGroup(next) &&
        fits(next, line, own) &&
        this.#leavesRoom(line, next) &&
        fits(next, this.#used, most);
      for (let next: QueuedTask | undefined = first; next; next = nextOf(line)) {
        if (next !== first && !goesAlong(next)) break;
        line.waiting.shift();
        this.#count(line, next.task, 1);
        tasks.push(next.task);
      }
      this.#run(order, batch, tasks);
    }
  }

  #divideShares(): void {
    const counts = new Map<string, number>();
    for (const { share, bandwidthBps } of this.#lines.values()) {
      if (bandwidthBps === undefined) counts.set(share.id, (counts.get(share.id) ?? 0) + 1);
    }
    for (const line of this.#lines.values()) {
      line.weight = line.share.weight / (counts.get(line.share.id) ?? 1);
    }
  }

  /** Of the jobs that have room for their next task, the one that uses least for its weight. */
  #nextTurn(room: Room): { line: Line; first: QueuedTask; own: Room } | undefined {
    const lines = [...this.#lines.values()];
    const sharing = lines.filter(({ bandwidthBps }) => bandwidthBps === undefined);
    const sum = (key: 'count' | 'bytes' | 'weight'): number =>
      sharing.reduce((total, line) => total + line[key], 0);
    const all = { count: sum('count'), bytes: sum('bytes'), weight: sum('weight') };
    const roomOf = (line: Line, key: keyof Room): number =>
      Math.max((room[key] * line.weight) / all.weight, room[key] - all[key] + line[key]);
    const useOf = ({ count, bytes, weight }: Line): number =>
      Math.max(count / room.count, bytes / room.bytes) / weight;
    for (const line of lines.sort((a, b) => useOf(a) - useOf(b) || b.weight - a.weight)) {
      const first = nextOf(line);
      const own =
        line.bandwidthBps === undefined
          ? { count: roomOf(line, 'count'), bytes: roomOf(line, 'bytes') }
          : roomAt(line.bandwidthBps, room, first);
      if (!first || !mayStart(first, line, own)) continue;
      if (this.#leavesRoom(line, first)) return { line, first, own };
    }
    return undefined;
  }

  /** A task that its job's limit makes long must not take the last place: it may keep it for hours. */
  #leavesRoom({ bandwidthBps = Infinity }: Line, next: QueuedTask): boolean {
    if (next.task.length <= bandwidthBps) return true;
    const limited: Use = { count: 0, bytes: 0 };
    for (const line of this.#lines.values()) {
      if (line.bandwidthBps === undefined) continue;
      limited.count += line.count;
      limited.bytes += line.bytes;
    }
    const { count, bytes } = this.#intake.most;
    const room = { count: count * (1 - GROUP_MIN_SHARE), bytes: bytes - FULL_SEGMENT_BYTES };
    return fits(next, limited, room);
  }

  #count(line: Line, task: Task, sign: 1 | -1): void {
    for (const use of [line, this.#used]) {
      use.count += sign;
      use.bytes += sign * bytesOf(task);
    }
  }
}

/** Drops the tasks before it that no leader waits for. */
function nextOf({ waiting }: Line): QueuedTask | undefined {
  while (waiting.peek()?.order.abandoned === true) waiting.shift();
  return waiting.peek();
}

/** Two tasks at least, so that bytes arrive while one of them is committed. */
function roomAt(bandwidthBps: number, room: Room, next: QueuedTask | undefined): Room {
  const leastBytes = next ? 2 * bytesOf(next.task) : 0;
  return { count: room.count, bytes: Math.min(room.bytes, Math.max(bandwidthBps, leastBytes)) };
}

function bytesOf({ length }: Task): number {
  return Math.min(length, FULL_SEGMENT_BYTES);
}

function fits({ task }: QueuedTask, { count, bytes }: Use, room: Room): boolean {
  return count < room.count && (bytes === 0 || bytes + bytesOf(task) <= room.bytes);
}

/** Groups end in parts. If each part started the next group, groups would become ever smaller. */
function mayStart(next: QueuedTask, use: Use, room: Room): boolean {
  const isCrowded = use.count > room.count * (1 - GROUP_MIN_SHARE);
  return fits(next, use, room) && !(isCrowded && goesInGroup(next));
}

/** Whether the task is a whole file that needs nothing but its bytes and its record. */
function goesInGroup({ batch, task }: QueuedTask): boolean {
  const file = batch.files[task.file];
  if (!file || !isSmallObject(task.length, file.sizeBytes)) return false;
  return task.follows !== true && file.sum === undefined && file.isRefetched !== true;
}
