/** The tasks of one owner: waiting and outstanding ones, and the limits for the latter. */
import type { PeerId } from '../../../../base/ids.ts';
import { Fifo } from '../../fifo.ts';
import type { OwnerLoad } from './pace-watch.ts';
import { isFirstCopy, type PassTask, type Unit } from './unit.ts';

/** Maximum total length of the paths in a batch. It keeps frames far below their size limit. */
const BATCH_TEXT_MAX_LENGTH = 1024 * 1024;
/**
 * The share of a window that copies may use while fetches wait. Copies may have slow sources, and
 * those must not keep the owner from its other work.
 */
const COPY_SHARE = 0.75;

/** A batch waits until this share of the window is free: an owner pays for each batch of small tasks. */
const BATCH_MIN_SHARE = 1 / 8;

export class OwnerQueue {
  readonly owner: PeerId;
  /**
   * Copies are sent before fetches: a segment that only one peer has is lost with that peer, and a
   * checkpoint counts a file only after its last copy is made.
   */
  readonly #copies = new Fifo<PassTask>();
  readonly #fetches = new Fifo<PassTask>();
  readonly out = new Map<number, PassTask>();
  #outBytes = 0;
  #outFetchBytes = 0;
  #outFetchCount = 0;
  #outFollowCount = 0;
  #helperFetchCount = 0;
  #helperFetchBytes = 0;
  windowTasks: number;
  windowBytes: number;
  /** No batch is sent before this time, because the last one was refused or lost. */
  blockedUntilMs = 0;
  /** When the owner last sent a message about the job, or got work after a pause. */
  lastHeardMs = 0;

  constructor(owner: PeerId, windowTasks: number, windowBytes: number) {
    this.owner = owner;
    this.windowTasks = windowTasks;
    this.windowBytes = windowBytes;
  }

  push(task: PassTask): void {
    (task.kind === 'fetch' ? this.#fetches : this.#copies).push(task);
  }

  /** Number of outstanding fetches. */
  get outFetchCount(): number {
    return this.#outFetchCount;
  }

  /** The outstanding fetches. Undefined when there are none. */
  get load(): OwnerLoad | undefined {
    if (this.#outFetchCount === 0) return undefined;
    for (const task of this.out.values()) {
      if (!isFirstCopy(task) || task.sentMs === undefined) continue;
      const [bytes, count] = [this.#outFetchBytes, this.#outFetchCount];
      return { oldestSentMs: task.sentMs, bytes, count };
    }
    return undefined;
  }

  /** False when there is nothing to send. */
  get hasWaiting(): boolean {
    return this.#copies.length > 0 || this.#fetches.length > 0;
  }

  /** The first fetch that was not sent yet. */
  peekFetch(): PassTask | undefined {
    return this.#head(this.#fetches);
  }

  /** Units that helpers fetch for this owner and that the owner has not copied yet. */
  get helperFetchCount(): number {
    return this.#helperFetchCount;
  }

  /**
   * Whether a helper may fetch one more unit for this owner. Helpers fetch no more in advance than
   * the window of the owner allows.
   */
  hasHelperRoom({ length }: Unit): boolean {
    if (this.#helperFetchCount === 0) return true;
    return (
      this.#helperFetchCount < this.windowTasks &&
      this.#helperFetchBytes + length <= this.windowBytes
    );
  }

  addHelperFetch({ length }: Unit): void {
    this.#helperFetchCount += 1;
    this.#helperFetchBytes += length;
  }

  endHelperFetch({ length }: Unit): void {
    this.#helperFetchCount -= 1;
    this.#helperFetchBytes -= length;
  }

  /**
   * Takes the next batch out of the queue: at most `maxCount` tasks, at most `fetchMaxCount`
   * outstanding fetches, and no more than the window allows. When
   * nothing is outstanding, one task always fits, whatever its size.
   */
  takeBatch(
    { maxCount, fetchMaxCount }: { readonly maxCount: number; readonly fetchMaxCount: number },
    nowMs: number,
  ): PassTask[] {
    const batch: PassTask[] = [];
    let textLength = 0;
    const { windowTasks: taskRoom, windowBytes: byteRoom } = this;
    if (taskRoom - this.out.size < Math.min(maxCount, taskRoom * BATCH_MIN_SHARE)) return batch;
    while (batch.length < maxCount && this.out.size < taskRoom) {
      const next = this.#peek(fetchMaxCount, taskRoom, byteRoom);
      if (!next) break;
      if (textLength > BATCH_TEXT_MAX_LENGTH) break;
      if (next.unit.file !== batch.at(-1)?.unit.file) {
        textLength += next.unit.file.object.path.length;
      }
      if (!this.#fits(next, byteRoom)) break;
      if (next.kind === 'fetch') this.#fetches.shift();
      else this.#copies.shift();
      next.sentMs = nowMs;
      this.out.set(next.id, next);
      this.#count(next, 1);
      batch.push(next);
    }
    return batch;
  }

  /** Removes a task that has its result or was given up. False when it was not outstanding. */
  settle(task: PassTask): boolean {
    if (!this.out.delete(task.id)) return false;
    this.#count(task, -1);
    return true;
  }

  /**
   * A task that follows a fetch needs no room in this window. The window of the fetching owner
   * limits the number of such tasks.
   */
  #fits({ kind, unit }: PassTask, byteRoom: number): boolean {
    if (kind === 'follow' || this.out.size === this.#outFollowCount) return true;
    return this.#outBytes + unit.length <= byteRoom;
  }

  #count(task: PassTask, sign: 1 | -1): void {
    if (task.kind === 'follow') {
      this.#outFollowCount += sign;
      return;
    }
    const bytes = sign * task.unit.length;
    this.#outBytes += bytes;
    if (!isFirstCopy(task)) return;
    this.#outFetchBytes += bytes;
    this.#outFetchCount += sign;
  }

  /** Outstanding tasks that were sent before `beforeMs`, oldest first. */
  outSince(beforeMs: number): PassTask[] {
    const old: PassTask[] = [];
    for (const task of this.out.values()) {
      if (task.sentMs === undefined || task.sentMs > beforeMs) break;
      old.push(task);
    }
    return old;
  }

  /** Removes and returns all tasks, waiting and outstanding, so that they can be assigned again. */
  drain(): PassTask[] {
    const tasks = [...this.out.values(), ...this.#fetches, ...this.#copies];
    this.out.clear();
    this.#fetches.clear();
    this.#copies.clear();
    this.#outBytes = 0;
    this.#outFetchBytes = 0;
    this.#outFetchCount = 0;
    this.#outFollowCount = 0;
    return tasks;
  }

  #peek(fetchMaxCount: number, taskRoom: number, byteRoom: number): PassTask | undefined {
    const copy = this.#head(this.#copies);
    const mayFetch = this.#outFetchCount < fetchMaxCount;
    if (copy && !(mayFetch && this.#isFullOfCopies(taskRoom, byteRoom))) return copy;
    return (mayFetch ? this.#head(this.#fetches) : undefined) ?? copy;
  }

  #isFullOfCopies(taskRoom: number, byteRoom: number): boolean {
    const count = this.out.size - this.#outFollowCount - this.#outFetchCount;
    const bytes = this.#outBytes - this.#outFetchBytes;
    return count >= COPY_SHARE * taskRoom || bytes >= COPY_SHARE * byteRoom;
  }

  /** The first task that is still needed. Removes all tasks before it. */
  #head(tasks: Fifo<PassTask>): PassTask | undefined {
    let next = tasks.peek();
    while (next && (next.unit.closed || !next.unit.tasks.includes(next))) {
      tasks.shift();
      next = tasks.peek();
    }
    return next;
  }
}
