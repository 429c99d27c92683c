/**
 * Restores placement after a ring change: every file gets its homes, and every resident segment its
 * R owners. Data is copied between peers. Only snapshots come from the store (`retention/snapshots`).
 *
 * After a change of the ring each peer walks its catalogue, and moves the files that fall to it (`ring-moves.ts`).
 * When all have done so, and after any other cause, it checks what the sums of the members leave open
 * (`differences.ts`). Files that could not be finished, or that other peers name, are checked one by one. If the
 * ring changes during a walk, the next one begins at that place. Files of running jobs are left to the job, whose
 * next pass restores and counts them.
 *
 * Repair goes by risk. It rests while this peer rescues last copies of snapshots (`snapshots/rescue.ts`),
 * and a walk begins with the pinned files.
 *
 * After a job only its own files are repaired, and none that its verdict has proved. A walk would bring
 * back the copies that the job has evicted, and these would evict others.
 *
 * A walk waits until the ring has rested, so many joins move the data once. Until all peers are done,
 * owners ask the peers near a segment before they fetch it from the store. Copies of repair share no lane
 * with copies that follow a fetch, so a slow store does not hold them up.
 */
import { sleep, type Clock } from '../base/clock.ts';
import type { Epoch, JobId, PeerId } from '../base/ids.ts';
import { isCorrupt, nameOf, type FileRecord } from '../cache/file-catalog.ts';
import { RepairProgress, type RepairWork } from './repair-progress.ts';
import {
  PageRepair,
  type PageOptions,
  type SegmentCare,
  type FileTask,
  checkOf,
} from './repair-page.ts';
import { CatalogueWalks, pagesOf, WaitingNames, type Pages, within } from './catalogue-pages.ts';
import { movesIn, peersOn, withTwins } from './ring-moves.ts';
import type { RingOwners } from '../base/model/stand-ins.ts';
import { Lacks, type SavedLacks } from './lacks.ts';
import { withoutSlow } from '../base/model/placement.ts';
import type { RepairPlacement } from '../base/model/repair-placement.ts';
import type { StopSignal } from '../base/stop-signal.ts';
import { SpanList } from '../cache/sums/spans.ts';
import { segmentCountOf } from './copy-plan.ts';
import {
  amongReachable,
  type Difference,
  type DifferenceQuery,
  hasFewRecords,
} from './differences.ts';
import type { Duty, RepairLoop } from './repair-loop.ts';
import { Requests } from './requests.ts';

export interface RepairerOptions {
  readonly pages: PageOptions;
  readonly loop: RepairLoop;
  readonly differences: (query: DifferenceQuery) => Promise<readonly Difference[]>;
  /** Those of these peers that say that they still move files. */
  readonly movingAmong: (peers: readonly PeerId[]) => Promise<PeerId[]>;
  /** The segments that such a file lacks count for its snapshots alone. */
  readonly hasSnapshots: (path: string) => boolean;
  /** Called when it has seen to the differences below a root. Empty text: to all. */
  readonly onCompared: (root: string) => void;
  /** Gives the room of the copies back that this has made spare. Until then repair is not idle. Never rejects. */
  readonly letGo: (root: string) => Promise<void>;
  /** Called when it has seen to the records of a load that has succeeded. */
  readonly onLoaded: (root: string) => void;
  /** Called when files that other peers have named lack segments everywhere. */
  readonly onMissing: () => void;
  /** Called when repair has done what it can for the moment. */
  readonly onPause: () => void;
  readonly clock: Clock;
  /** Undefined if that ring is forgotten. */
  readonly ownersAt: (epoch: number) => RingOwners | undefined;
  /** Waiting time after a ring change before a round begins. */
  readonly settleDelayMs: number;
}

export interface RepairStatus extends RepairWork {
  /** Epoch of the last complete walk. Undefined before the first one. */
  readonly epoch: Epoch | undefined;
  /** Nothing runs, waits or must be repeated: placement was in order at the last check. */
  readonly idle: boolean;
  /** It has yet to move its files to their owners under the present ring. */
  readonly isMoving?: boolean;
  /**
   * Grows with every request for work. If two status values are idle and have the same count, the
   * peer was idle between them.
   */
  readonly requestCount: number;
  /** Segments that no peer held in the last walk. They come back when they are read. */
  readonly missingSegmentCount: number;
  /** Further copies that owners have no room for. */
  readonly leftOutCopyCount?: number;
  /** In the last round, an owner had no room for an only copy. Repair does not end without that room. */
  readonly waitsForRoom?: boolean;
  readonly handedOverFileCount: number;
}

/** What repair knows while it has nothing to do. */
export interface RepairRest extends Pick<RepairStatus, 'epoch'> {
  readonly lacks: SavedLacks;
}

/** One attempt to bring placement in order, under the ring of one epoch. */
interface Round {
  readonly epoch: Epoch;
  readonly signal: StopSignal;
  /** Files that must be checked again. */
  readonly unfinished: WaitingNames;
  /** Each round finds them anew, since a disk may have room again. */
  readonly fullPeers: Set<PeerId>;
  readonly found: { waitsForRoom: boolean };
}

/** A ring that never rests is repaired after so many settle delays. */
const SETTLE_MAX_COUNT = 30;
/** After more changes of the ring, it costs less to check every file that differs. */
const CHANGE_MAX_COUNT = 8;
/** How often a round asks a peer that still moves files, within two settle delays. */
const POLL_COUNT = 8;

export class Repairer {
  readonly #options: RepairerOptions;
  readonly #duty: Duty;
  readonly #walks = { moves: new CatalogueWalks(), differences: new CatalogueWalks() };
  #requests = new Requests();
  /** Segments that were missing when the work began. Undefined: there is none. */
  #missingBefore: number | undefined;
  #movedEpoch: Epoch | undefined;
  /** Other peers that may still move files. Undefined: any. */
  #movers: PeerId[] | undefined;
  #requestCount = 0;
  #walkedEpoch: Epoch | undefined;
  readonly #progress = new RepairProgress();
  #lacks = new Lacks();
  #waitsForRoom = false;
  #handedOverFileCount = 0;
  #lettingGoCount = 0;

  constructor(options: RepairerOptions) {
    this.#options = options;
    this.#duty = options.loop.add({ round: (_, signal) => this.#run(signal) });
  }

  get status(): RepairStatus {
    return {
      epoch: this.#walkedEpoch,
      idle: this.#duty.isAtRest() && this.#lettingGoCount === 0,
      isMoving: (this.#movedEpoch ?? Infinity) < this.#options.pages.placement().epoch,
      requestCount: this.#requestCount,
      ...this.#progress.work(this.#options.clock.nowMs()),
      missingSegmentCount: this.#lacks.missingCount,
      leftOutCopyCount: this.#lacks.leftOutCount,
      waitsForRoom: this.#waitsForRoom,
      handedOverFileCount: this.#handedOverFileCount,
    };
  }

  /** Undefined unless it is idle. */
  get rest(): RepairRest | undefined {
    return this.status.idle ? { epoch: this.#walkedEpoch, lacks: this.#lacks.saved } : undefined;
  }

  /** Goes on from where an earlier process has rested. */
  resume({ epoch, lacks }: RepairRest): void {
    if (this.#requestCount > 0 || epoch !== this.#options.pages.placement().epoch) return;
    [this.#movedEpoch, this.#walkedEpoch, this.#lacks] = [epoch, epoch, new Lacks(lacks)];
  }

  /**
   * Requests another check.
   * @param paths files that were handed over to this peer. Absent: all files, since any copy may be lost.
   */
  request(paths?: Iterable<string>): void {
    if (paths === undefined) this.#requests.isAll = true;
    else for (const path of paths) this.#requests.names.add(path);
    this.#wake();
  }

  /** After a change of the ring. @param mover it has just moved files to this peer */
  requestMoves(mover?: PeerId): void {
    if (mover) this.#requests.isAll = true;
    if (mover && !this.#movers?.includes(mover)) this.#movers?.push(mover);
    this.#wake();
  }

  /**
   * Requests a check of the files of a job that has ended. Former homes may have older records.
   * @param roots the paths of the job; an empty one stands for all files
   * @param pass the one with which it has succeeded
   * @param isProved its verdict shows that the owners have all that it holds
   */
  requestAfterJob(roots: readonly string[], pass?: JobId, isProved = pass !== undefined): void {
    for (const root of roots) {
      if (!isProved) this.#requests.roots.add(root);
      if (pass) this.#requests.passes.set(root, pass);
    }
    this.#wake();
  }

  /** After the store has sent segments again. */
  recount(): void {
    this.#requests.isRestored = true;
    this.#wake();
  }

  #wake(): void {
    this.#requestCount += 1;
    this.#duty.request();
  }

  /** False when something has to be tried again later. */
  async #run(signal: StopSignal): Promise<boolean> {
    const { clock, onPause } = this.#options;
    const { placement } = this.#options.pages;
    // A round also sees to the requests that come while it waits for the ring.
    if (!this.#isWanted()) {
      onPause();
      return true;
    }
    if (this.#missingBefore === undefined) this.#progress.begin(clock.nowMs());
    const missingBefore = (this.#missingBefore ??= this.#lacks.missingCount);
    await this.#settle(signal);
    const { epoch } = placement();
    const [unfinished, found] = [new WaitingNames(), { waitsForRoom: false }];
    const round: Round = { epoch, signal, unfinished, fullPeers: new Set(), found };
    let requests: Requests | undefined;
    try {
      await this.#move(round);
      const mayCompare = await this.#awaitMoves(round);
      [requests, this.#requests] = [this.#requests, new Requests()];
      await this.#check(round, requests, mayCompare);
      if (!this.#isCurrent(round)) return false;
      requests = undefined;
      if (mayCompare) onPause();
    } finally {
      if (requests) this.#requests.addAll(requests);
      this.#requests.names.addAll(unfinished);
      this.#waitsForRoom = found.waitsForRoom;
    }
    return !this.#isWanted() && this.#end(missingBefore);
  }

  #isWanted(): boolean {
    const { isAll, size } = this.#requests;
    return isAll || size > 0 || this.#movedEpoch !== this.#options.pages.placement().epoch;
  }

  #end(missingBefore: number): true {
    const { clock } = this.#options;
    const { logger } = this.#options.pages;
    this.#missingBefore = undefined;
    this.#progress.end(clock.nowMs());
    if (this.#lacks.missingCount > missingBefore)
      logger.warn('repair has ended without segments that were lost, evicted or never loaded', {
        segments: this.#lacks.missingCount,
        firstFile: [...this.#lacks.byName].find(([, count]) => count > 0)?.[0],
      });
    logger.debug('repair has ended', {
      epoch: this.#walkedEpoch,
      copied: this.#progress.work(clock.nowMs()).movedSegments,
      missing: this.#lacks.missingCount,
    });
    return true;
  }

  /** Waits until the ring rests, so that peers which join one after the other cause one walk. */
  async #settle(signal: StopSignal): Promise<void> {
    const { clock, settleDelayMs } = this.#options;
    const { placement } = this.#options.pages;
    for (let count = 0; count < SETTLE_MAX_COUNT; count++) {
      const { epoch } = placement();
      await sleep(clock, settleDelayMs, signal);
      if (placement().epoch === epoch) return;
    }
  }

  async #move(round: Round): Promise<void> {
    const { ownersAt } = this.#options;
    const { self, catalog, pins } = this.#options.pages;
    const { epoch } = round;
    const length = epoch - (this.#movedEpoch ?? -Infinity);
    if (length === 0) return;
    const rings =
      length <= CHANGE_MAX_COUNT &&
      Array.from({ length }, (_, at) => ownersAt(epoch - length + at));
    const moves = rings && movesIn(self, rings);
    this.#movers = undefined;
    this.#requests.isAll = true;
    try {
      if (!moves) return;
      this.#progress.startRound(await catalog.count());
      await this.#repair(round, this.#walks.moves.pages(catalog, pins()), 'move', (page, ring) =>
        withTwins(catalog, page, (record) => moves(record, ring)),
      );
    } finally {
      // No other peer waits for a walk that fails.
      if (this.#isCurrent(round)) this.#movedEpoch = epoch;
    }
  }

  /** While files move, no range is equal. False: some still do. A ring that never rests is not waited for. */
  async #awaitMoves(round: Round): Promise<boolean> {
    const { clock, movingAmong, settleDelayMs } = this.#options;
    const { placement, catalog } = this.#options.pages;
    const { epoch, members, isReachable } = withoutSlow(placement());
    if (!this.#isCurrent(round)) return false;
    if (epoch - (this.#walkedEpoch ?? epoch) > CHANGE_MAX_COUNT) return true;
    if (!this.#requests.isAll || (await hasFewRecords(catalog, '', members))) return true;
    const movers = (this.#movers ??= await movingAmong(members.filter(isReachable)));
    for (let count = 0; movers.length > 0 && count < POLL_COUNT; count++) {
      await sleep(clock, (2 * settleDelayMs) / POLL_COUNT, round.signal);
      while (movers.length > 0 && (await movingAmong(movers.slice(0, 1))).length === 0)
        movers.shift();
    }
    return movers.length === 0;
  }

  /** Requests again what it cannot finish. */
  async #check(round: Round, requests: Requests, mayCompare: boolean): Promise<void> {
    const { catalog } = this.#options.pages;
    const { isAll, names, roots, passes } = requests;
    const { missingCount, leftOutCount } = this.#lacks;
    if (requests.size > 0) this.#progress.startRound(names.size);
    await this.#repair(round, names.pages(catalog), 'restore');
    if (this.#lacks.missingCount > missingCount) this.#options.onMissing();
    for (const [root, pass] of passes) {
      await this.#repair(round, pagesOf(catalog, root, { notHeldBy: pass }), 'none');
      this.#options.onLoaded(root);
    }
    if (isAll) {
      const isDone = mayCompare && (await this.#compare(round, '', 'restore'));
      if (mayCompare && this.#isCurrent(round)) this.#walkedEpoch = round.epoch;
      this.#requests.isAll ||= !isDone;
      if (mayCompare) return;
    }
    for (const root of roots)
      if (!(await this.#compare(round, root, 'restore'))) this.#requests.roots.add(root);
    // A job may have loaded what was missing, and what was left out just now may have been counted before.
    const isCountOld =
      ((requests.isRestored || roots.size + passes.size > 0) && missingCount + leftOutCount > 0) ||
      this.#lacks.leftOutCount !== leftOutCount;
    if (isCountOld && !isAll) await this.#compare(round, '', 'count');
  }

  /** False if an owner has not taken part. */
  async #compare(round: Round, root: string, care: SegmentCare): Promise<boolean> {
    const { differences, onCompared } = this.#options;
    const { self, catalog, pins, placement } = this.#options.pages;
    if (!this.#isCurrent(round)) return false;
    const now = placement();
    const isPlainOnly = care === 'count' && !this.#lacks.mayBeInSnapshots;
    const { peers, found } = await amongReachable(now, (asked) =>
      differences({ root, peers: asked, isPlainOnly }),
    );
    const open = new SpanList(found);
    if (root === '') this.#lacks = new Lacks();
    if (root === '') this.#progress.startRound(await catalog.count());
    const pages = this.#walks.differences.pages(within(catalog, open), pins());
    await this.#repair({ ...round, isAll: root === '' }, pages, care, (page, ring) =>
      page.flatMap((record) => {
        const doubt = open.from(nameOf(record))?.doubt;
        if (doubt === 'later segments' && segmentCountOf(record) <= 1) return [];
        const task = checkOf(record, ring, self);
        return doubt === 'records' || task.leaves ? task : { ...task, targets: [] };
      }),
    );
    const isDone = peersOn(now).every((peer) => peers.includes(peer));
    if (!isDone || care !== 'restore') return isDone;
    onCompared(root);
    this.#lettingGoCount += 1;
    void this.#options.letGo(root).then(() => (this.#lettingGoCount -= 1));
    return true;
  }

  /** Ends early when the ring has changed. @param tasksIn by default all files are checked */
  async #repair(
    round: Round & { readonly isAll?: boolean },
    pages: Pages,
    care: SegmentCare,
    tasksIn?: (
      page: readonly FileRecord[],
      ring: RepairPlacement,
    ) => Promise<readonly FileTask[]> | readonly FileTask[],
  ): Promise<void> {
    const { loop } = this.#options;
    const { self, placement } = this.#options.pages;
    for await (const page of pages) {
      await loop.giveWay();
      round.signal.throwIfAborted();
      if (!this.#isCurrent(round)) break;
      const ring = placement();
      const tasks = (await tasksIn?.(page, ring)) ?? page.map((it) => checkOf(it, ring, self));
      this.#progress.startPage(page.length);
      const outcome = await new PageRepair(this.#options.pages, care, {
        ...round,
        ring,
        progress: this.#progress,
      }).run(tasks);
      this.#progress.endPage();
      for (const [record, count] of outcome.missingCounts) {
        // A load has discarded the segments of a corrupt file, and has reported that.
        const missingCount = isCorrupt(record) ? 0 : count;
        if (record.space ?? !this.#options.hasSnapshots(record.path))
          this.#lacks.noteMissing(nameOf(record), missingCount, round.isAll === true);
      }
      this.#lacks.leftOutCount += outcome.leftOutCount;
      round.found.waitsForRoom ||= outcome.waitsForRoom;
      this.#handedOverFileCount += outcome.handedOverCount;
      for (const name of outcome.unfinished) round.unfinished.add(name);
      // The next walk begins with a page that the change has cut short.
      if (!this.#isCurrent(round)) break;
    }
  }

  #isCurrent({ epoch }: Round): boolean {
    return this.#options.pages.placement().epoch === epoch;
  }
}
