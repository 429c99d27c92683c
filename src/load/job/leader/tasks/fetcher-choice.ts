/**
 * Chooses the peer that fetches a unit: its first free owner, unless that owner is slow. For a slow
 * owner another owner fetches, or else a peer nearby on the ring (a helper). The slow owner then
 * copies the unit from there.
 *
 * Also records which units a helper fetches for which slow owner. Their number is bounded: helpers
 * fetch no more in advance for a slow owner than its window allows.
 */
import type { PeerId } from '../../../../base/ids.ts';
import type { OwnerQueue } from './owner-queue.ts';
import { NEARLY_DONE_COUNT, type OwnerLoad, type PaceLimits, PaceWatch } from './pace-watch.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { PassTasks } from './pass-tasks.ts';
import { isFirstCopy, type PassTask, type Unit } from './unit.ts';

/** Tasks that an owner shall give back. */
export interface Recall {
  readonly to: PeerId;
  readonly taskIds: readonly number[];
  readonly alsoRunning: boolean;
  /** The tasks are copies, and shall rather go on from these peers. */
  readonly sources?: readonly PeerId[];
}

export interface Fetcher {
  readonly peer: PeerId;
  /** `relay`: the peer is a helper, not an owner of the unit. */
  readonly kind: 'fetch' | 'relay';
  /** The peer was chosen only because the usual owner is slow. */
  readonly isMoved: boolean;
}

/** Fetches that a slow owner keeps at a time when no other peer can do them. */
const SLOW_FETCH_MAX_COUNT = 1;
/**
 * A recall message may be lost, so it is sent again after this time. A crawling owner may also
 * receive it late, because its connection is slow; then its tasks are given up.
 */
const RECALL_REPEAT_MS = 2_000;

export class FetcherChoice {
  readonly #tasks: PassTasks;
  readonly #placement: () => Placement;
  readonly #nearOf: (unit: Unit) => readonly PeerId[];
  readonly #pace: PaceWatch;

  constructor(options: {
    limits: PaceLimits;
    tasks: PassTasks;
    placement: () => Placement;
    /** The owners of the unit, and the peers that come next on the ring. */
    nearOf: (unit: Unit) => readonly PeerId[];
  }) {
    this.#tasks = options.tasks;
    this.#placement = options.placement;
    this.#nearOf = options.nearOf;
    this.#pace = new PaceWatch(options.limits);
  }

  /** @param free owners that could start now. */
  choose(unit: Unit, free: readonly PeerId[]): Fetcher | undefined {
    this.endHelp(unit);
    const usual = firstOf(unit, free);
    if (usual === undefined) return undefined;
    if (!this.#isSlow(usual)) return { peer: usual, kind: 'fetch', isMoved: false };
    const fast = this.#fastOwner(unit);
    if (fast !== undefined) return { peer: fast, kind: 'fetch', isMoved: true };
    const queue = this.#tasks.queueOf(usual);
    const helper = this.#helperOf(unit, queue);
    if (helper === undefined) return { peer: usual, kind: 'fetch', isMoved: false };
    unit.helpedOwner = usual;
    queue.addHelperFetch(unit);
    return { peer: helper, kind: 'relay', isMoved: true };
  }

  /** The unit needs no helper any more. */
  endHelp(unit: Unit): void {
    if (unit.helpedOwner === undefined) return;
    this.#tasks.queueOf(unit.helpedOwner).endHelperFetch(unit);
    unit.helpedOwner = undefined;
  }

  /** Number of fetches that may be outstanding at this owner. */
  fetchMaxCountOf(owner: PeerId): number {
    return this.#pace.isSlow(owner) ? SLOW_FETCH_MAX_COUNT : Infinity;
  }

  // --- what the owners do ---

  /** The owner was idle and gets work now. */
  begin(owner: PeerId, nowMs: number): void {
    this.#pace.begin(owner, nowMs);
  }

  noteResponse(task: PassTask, stored: boolean, nowMs: number): void {
    if (!isFirstCopy(task)) return;
    const { owner, unit } = task;
    const queue = this.#tasks.queueOf(owner);
    const count = queue.outFetchCount;
    const isFull = count + 1 >= NEARLY_DONE_COUNT || (count > 0 && queue.peekFetch() !== undefined);
    const storedBytes = stored ? unit.length : undefined;
    this.#pace.noteResponse(owner, { storedBytes, isIdle: count === 0, isFull }, nowMs);
  }

  /** The outstanding tasks of the owner were given up. */
  gaveUp({ owner, outFetchCount }: OwnerQueue): void {
    if (outFetchCount === 0) this.#pace.forgive(owner);
  }

  /**
   * Finds slow owners and moves their fetches to other peers where possible.
   * @param move is called for each task that another peer shall do: a waiting task, or a task that
   * a crawling owner did not give back after a recall.
   * @returns the tasks that slow owners shall give back.
   */
  takeRecalls(nowMs: number, move: (task: PassTask) => void): Recall[] {
    this.#pace.judge(this.#loads(), nowMs);
    const recalls: Recall[] = [];
    for (const queue of this.#tasks.queues()) {
      const level = this.#pace.levelOf(queue.owner);
      if (level === 'steady') continue;
      this.#moveWaiting(queue, move);
      const alsoRunning = level === 'crawling';
      const tasks = this.#recallOut(queue, nowMs);
      if (tasks.length === 0) continue;
      recalls.push({ to: queue.owner, taskIds: tasks.map(({ id }) => id), alsoRunning });
      for (const task of tasks) {
        if (alsoRunning && task.recalledMs !== undefined) move(task);
        task.recalledMs = nowMs;
      }
    }
    return recalls;
  }

  #loads(): ReadonlyMap<PeerId, OwnerLoad> {
    const loads = new Map<PeerId, OwnerLoad>();
    for (const { owner, load } of this.#tasks.queues()) {
      if (load && this.#placement().isReachable(owner)) loads.set(owner, load);
    }
    return loads;
  }

  #moveWaiting(queue: OwnerQueue, move: (task: PassTask) => void): void {
    for (let task = queue.peekFetch(); task; task = queue.peekFetch()) {
      const { unit } = task;
      if (!this.#fastOwner(unit) && !this.#helperOf(unit, queue)) return;
      move(task);
    }
  }

  /** Outstanding fetches that another owner or, as far as its window allows, a helper can do. */
  #recallOut(queue: OwnerQueue, nowMs: number): PassTask[] {
    const tasks: PassTask[] = [];
    let room = queue.windowTasks - queue.helperFetchCount;
    for (const task of queue.out.values()) {
      const { unit, kind, recalledMs } = task;
      if (kind !== 'fetch' || unit.closed) continue;
      if (!this.#fastOwner(unit)) {
        if (room <= 0 || !this.#helperOf(unit, queue)) continue;
        room -= 1;
      }
      if (recalledMs !== undefined && nowMs - recalledMs < RECALL_REPEAT_MS) continue;
      tasks.push(task);
    }
    return tasks;
  }

  /** An owner of the unit that is reachable and not slow. */
  #fastOwner(unit: Unit): PeerId | undefined {
    return firstOf(
      unit,
      unit.owners.filter((owner) => this.#isFast(owner)),
    );
  }

  /** A helper that fetches when all owners of the unit are slow. */
  #helperOf(unit: Unit, slow: OwnerQueue): PeerId | undefined {
    if (!unit.mayHaveHelper || !slow.hasHelperRoom(unit)) return undefined;
    return this.#nearOf(unit).find((peer) => !unit.owners.includes(peer) && this.#isFast(peer));
  }

  #isFast(peer: PeerId): boolean {
    return this.#placement().isReachable(peer) && !this.#isSlow(peer);
  }

  #isSlow(peer: PeerId): boolean {
    return this.#placement().slow?.has(peer) === true || this.#pace.isSlow(peer);
  }
}

/** The first free owner from the unit's offset on. It stays the same while others come and go. */
function firstOf(unit: Unit, free: readonly PeerId[]): PeerId | undefined {
  const { owners, fetcherOffset } = unit;
  for (let step = 0; step < owners.length; step += 1) {
    const owner = owners[(fetcherOffset + step) % owners.length];
    if (owner !== undefined && free.includes(owner)) return owner;
  }
  return undefined;
}
