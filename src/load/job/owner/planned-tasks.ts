/**
 * The owner's side of plans: tells what this peer would do with the tasks of a load. It looks at
 * its index and its catalogue, and stores nothing.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { ownersOfCopies } from '../../../base/model/copies.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { Owners } from '../../../base/model/placement.ts';
import { isCorrupt, isSameContent, type FileCatalog } from '../../../cache/file-catalog.ts';
import type { ExpectedFiles } from '../../../cache/index/eviction-order.ts';
import { RANK_HIGH, RANK_LOW, type Rank } from '../../../cache/index/retention.ts';
import type { PlannedSegment, SegmentPlan } from '../../../cache/plan/cache-plan.ts';
import { segmentKeyOf, segmentLengthOf, type CacheUsage } from '../../../cache/segment-cache.ts';
import { FolderSums, folderOf } from '../plan/folder-sums.ts';
import type { PlannedResponses, PlannedOutcome, ReplacedBytes } from '../plan/planned-owners.ts';
import { METADATA_ONLY_INDEX, type Task, type TaskBatch } from '../protocol.ts';
import { recordOf } from './task-work.ts';

export interface PlannedTasksOptions {
  readonly cache: {
    plan(expected?: ExpectedFiles): SegmentPlan;
    usage(): Pick<CacheUsage, 'capacityBytes' | 'usedBytes'>;
  };
  readonly catalog: Pick<FileCatalog, 'get' | 'getAll'>;
  readonly placement: () => Pick<Owners, 'ownersOf' | 'selected'>;
  readonly isPinned: (path: string) => boolean;
  /** Whether snapshots keep the old versions of the file. */
  readonly hasSnapshots: (path: string) => boolean;
  readonly clock: Clock;
}

/** Plans that are made at the same time. */
const PLAN_MAX_COUNT = 8;
/** A plan that was not heard of for this time is forgotten. */
const IDLE_MAX_MS = 60_000;

const LETTERS: Readonly<Record<PlannedSegment, string>> = { resident: 'h', stored: 's', full: 'f' };

interface OpenPlan {
  readonly plan: SegmentPlan;
  readonly replaced: Record<PeerId, ReplacedBytes>;
  timer: Timer;
  /** Resolves when the batches so far have their responses. */
  last: Promise<unknown>;
}

export class PlannedTasks {
  readonly #options: PlannedTasksOptions;
  readonly #plans = new Map<string, OpenPlan>();

  constructor(options: PlannedTasksOptions) {
    this.#options = options;
  }

  /**
   * Batches of a plan get their responses one after the other, as the cache would get their segments.
   * @param id of the plan; its first batch begins it
   * @throws overloaded while too many plans are made
   */
  respond(id: string, batch: TaskBatch, expected?: ExpectedFiles): Promise<PlannedResponses> {
    const open = this.#open(id, expected);
    const responses = open.last.then(async () => {
      let letters = '';
      for (const task of batch.tasks) letters += LETTERS[await this.#try(open.plan, batch, task)];
      await this.#countReplaced(open, batch);
      return letters;
    });
    open.last = responses.catch(() => undefined);
    return responses;
  }

  /** Ends the plan and returns what it found. Without a plan of that name: what is here now. */
  async end(id: string): Promise<PlannedOutcome> {
    const open = this.#plans.get(id);
    this.drop(id);
    await open?.last;
    const { capacityBytes, usedBytes } = this.#options.cache.usage();
    const folders = new FolderSums();
    let evictedBytes = 0;
    for await (const { path, group, rank, segmentCount, bytes } of open?.plan.evicted() ?? []) {
      evictedBytes += bytes;
      folders.add({
        ...(path !== undefined && { path: folderOf(path) }),
        ...(group !== '' && { rule: group }),
        priority: priorityOf(rank),
        segments: segmentCount,
        bytes,
      });
    }
    const obstacle = open?.plan.obstacle;
    return {
      capacityBytes,
      usedBytes,
      usedAfterBytes: usedBytes + (open?.plan.addedBytes ?? 0),
      evictedBytes,
      evictions: folders.largest(),
      ...(open && { replaced: open.replaced }),
      ...(obstacle !== undefined && { obstacle }),
    };
  }

  /** Forgets the plan: the leader does not ask for its outcome. */
  drop(id: string): void {
    this.#plans.get(id)?.timer.cancel();
    this.#plans.delete(id);
  }

  close(): void {
    for (const id of [...this.#plans.keys()]) this.drop(id);
  }

  #open(id: string, expected: ExpectedFiles | undefined): OpenPlan {
    const timer = this.#options.clock.setTimer(IDLE_MAX_MS, () => {
      this.drop(id);
    });
    const known = this.#plans.get(id);
    if (known) {
      known.timer.cancel();
      known.timer = timer;
      return known;
    }
    if (this.#plans.size >= PLAN_MAX_COUNT) {
      timer.cancel();
      throw new RingloadError('overloaded', 'too many loads are being planned: try again');
    }
    const open = {
      plan: this.#options.cache.plan(expected),
      replaced: {},
      timer,
      last: Promise.resolve(),
    };
    this.#plans.set(id, open);
    return open;
  }

  async #countReplaced({ replaced }: OpenPlan, batch: TaskBatch): Promise<void> {
    const { catalog, isPinned, hasSnapshots } = this.#options;
    const placement = this.#options.placement();
    const firsts = batch.tasks.filter(({ index, copy }) => index === 0 && !copy);
    const wanted = firsts.map((task) => recordOf(batch, task));
    const known = await catalog.getAll(wanted.map(({ path }) => path));
    for (const [at, record] of wanted.entries()) {
      const old = known[at];
      if (!old || isCorrupt(old) || isSameContent(old, record)) continue;
      const { path, segmented } = old;
      if (hasSnapshots(path)) continue;
      const pinnedShare = Number(isPinned(path));
      for (let index = 0; index * old.segmentSizeBytes < old.sizeBytes; index += 1) {
        const length = segmentLengthOf(old, index);
        for (const owner of ownersOfCopies(placement, { path, index, segmented }, old)) {
          const { bytes = 0, pinnedBytes = 0 } = replaced[owner] ?? {};
          replaced[owner] = {
            bytes: bytes + length,
            pinnedBytes: pinnedBytes + pinnedShare * length,
          };
        }
      }
    }
  }

  async #try(plan: SegmentPlan, batch: TaskBatch, task: Task): Promise<PlannedSegment> {
    const record = recordOf(batch, task);
    const { reload, isSparing } = batch.options;
    if (task.index !== METADATA_ONLY_INDEX)
      return plan.take(segmentKeyOf(record, task.index), task.length, reload, isSparing);
    const known = await this.#options.catalog.get(record.path);
    return known && isSameContent(known, record) && !reload ? 'resident' : 'stored';
  }
}

function priorityOf(rank: Rank): 'high' | 'medium' | 'low' {
  if (rank === RANK_HIGH) return 'high';
  return rank === RANK_LOW ? 'low' : 'medium';
}
