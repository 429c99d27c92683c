/**
 * The running tasks of an owner that are part of a chain of copies (`leader/tasks/copy-chains.ts`).
 * Reports their progress to the leader, and gives them the other sources that it names.
 */
import { BoundedMap } from '../../../base/collections/bounded-map.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { ObjectAttributes } from '../../../base/model/object-attributes.ts';
import { segmentKeyOf, segmentName, type SegmentKey } from '../../../cache/segment-cache.ts';
import { PROGRESS_INTERVAL_MS, type Task, type TaskBatch } from '../protocol.ts';
import type { PerformerOptions } from './task-performer.ts';
import { recordOf } from './task-work.ts';
import type { Order } from './task-queue.ts';

type Options = Pick<PerformerOptions, 'loader' | 'endpointOf' | 'attributesAt'> & {
  readonly clock: Clock;
};

interface Running {
  readonly order: Order;
  readonly key: SegmentKey;
  /** It ran at the previous report already. Quicker tasks are not reported. */
  isOld: boolean;
}

/** Followers ask within moments, so few entries are enough. */
const FETCHER_MAX_COUNT = 1024;

export class ChainedTasks {
  readonly #options: Options;
  readonly #running = new Map<Task, Running>();
  /** The fetchers of first segments that this peer has followed, by segment name. */
  readonly #fetchers = new BoundedMap<
    string,
    { readonly peer: PeerId; attributes?: Promise<ObjectAttributes | undefined> | undefined }
  >(FETCHER_MAX_COUNT);
  #timer: Timer | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  started(order: Order, batch: TaskBatch, task: Task): void {
    if (task.isChained !== true || !batch.files[task.file]) return;
    const key = segmentKeyOf(recordOf(batch, task), task.index);
    this.#running.set(task, { order, key, isOld: false });
    if (task.fetcher !== undefined) this.#fetchers.set(segmentName(key), { peer: task.fetcher });
    this.#reportLater();
  }

  ended(task: Task): void {
    this.#running.delete(task);
  }

  /** @returns the ids of the tasks that cannot go on from these sources */
  move(order: Order, taskIds: readonly number[], sources: readonly PeerId[]): number[] {
    const { loader, endpointOf } = this.#options;
    const endpoints = sources.flatMap((peer) => endpointOf(peer) ?? []);
    return taskIds.filter((id) => {
      const found = [...this.#running].find(([task, of]) => task.id === id && of.order === order);
      return !found || !loader.moveCopy(found[1].key, endpoints);
    });
  }

  /** The attributes of an object whose first segment was followed a moment ago. */
  async attributesOf(key: SegmentKey): Promise<ObjectAttributes | undefined> {
    const { loader, attributesAt } = this.#options;
    const reported = loader.reported(key);
    const fetcher = reported ? undefined : this.#fetchers.get(segmentName(key));
    if (!fetcher) return reported;
    return (fetcher.attributes ??= attributesAt(fetcher.peer, key).catch(() => undefined));
  }

  close(): void {
    this.#timer?.cancel();
    this.#running.clear();
  }

  #reportLater(): void {
    this.#timer ??= this.#options.clock.setTimer(PROGRESS_INTERVAL_MS, () => this.#report());
  }

  #report(): void {
    this.#timer = undefined;
    for (const [{ id }, running] of this.#running) {
      const { order, key, isOld } = running;
      running.isOld = true;
      const receivedBytes = isOld ? this.#options.loader.receivedBytesOf(key) : undefined;
      if (receivedBytes !== undefined) order.outbox.progress(id, receivedBytes);
    }
    if (this.#running.size > 0) this.#reportLater();
  }
}
