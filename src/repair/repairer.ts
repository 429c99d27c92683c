/**
 * Restores placement after a ring change: every file gets its homes, and every resident segment its
 * R owners. Data is copied between peers. The under store is never read.
 *
 * Each peer walks its own catalogue, page by page (see `repair-page.ts`). Files that could not be
 * finished, and files that other peers handed over, are checked one by one. After a change of the ring,
 * the walk passes over the files that stay where they are (`ring-moves.ts`), and otherwise over those that sums
 * show to be in order (`in-order.ts`). If the ring changes during the walk, a new one begins at that place.
 * Files of running jobs are left to the job, whose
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
import { backoff, sleep, type Clock } from '../base/clock.ts';
import { toRingloadError, errorFields } from '../base/errors.ts';
import type { Epoch, JobId, PeerId } from '../base/ids.ts';
import { nameOf, type FileRecord } from '../cache/file-catalog.ts';
import { expectedCopies, RepairProgress, type RepairWork } from './repair-progress.ts';
import { PageRepair, type PageOptions, type SegmentCare } from './repair-page.ts';
import { CatalogueWalks, pagesOf, WaitingNames, type Pages } from './catalogue-pages.ts';
import { movesIn, type RingMoves } from './ring-moves.ts';
import type { RingOwners } from '../base/model/stand-ins.ts';
import { equalAmong, reportLacking, type CheckingNetwork, type RecordTest } from './in-order.ts';
import type { RingRanges } from '../versions/sums/ring-sums.ts';
import { Lacks, type SavedLacks } from './lacks.ts';

export interface RepairerOptions extends PageOptions {
  readonly network: CheckingNetwork;
  readonly ranges: RingRanges;
  /** Called when repair has done what it can for the moment. */
  readonly onPause?: () => void;
  readonly clock: Clock;
  /** Undefined if that ring is forgotten. */
  readonly ownersAt: (epoch: number) => RingOwners | undefined;
  /** Waiting time after a ring change before a round begins. */
  readonly settleDelayMs: number;
  /** Settles when more urgent work of this peer has ended. */
  readonly giveWay: () => Promise<unknown>;
}

export interface RepairStatus extends RepairWork {
  /** Epoch of the last complete walk. Undefined before the first one. */
  readonly epoch: Epoch | undefined;
  /** Nothing runs, waits or must be repeated: placement was in order at the last check. */
  readonly idle: boolean;
  /**
   * Grows with every request for work. If two status values are idle and have the same count, the
   * peer was idle between them.
   */
  readonly requestCount: number;
  /** Segments that no peer held in the last walk. They come back when they are read. */
  readonly missingSegmentCount: number;
  /** Further copies that owners have no room for. */
  readonly leftOutCopyCount?: number;
  readonly handedOverFileCount: number;
}

/** What repair knows while it has nothing to do. */
export interface RepairRest extends Pick<RepairStatus, 'epoch'> {
  readonly lacks: SavedLacks;
}

/** A pass whose verdict has proved that the owners have all that it holds. */
type ProvedPass = JobId;

/** What has to be checked besides the files that the ring moves. */
class Requests {
  isAll = false;
  readonly names = new WaitingNames();
  /** Paths of ended jobs. Without a pass, the segments below them have to be restored. */
  readonly roots = new Map<string, ProvedPass | undefined>();

  addRoot(root: string, pass: ProvedPass | undefined): void {
    if (!this.roots.has(root) || this.roots.get(root)) this.roots.set(root, pass);
  }

  addAll({ isAll, names, roots }: Requests): void {
    this.isAll ||= isAll;
    this.names.addAll(names);
    for (const [root, pass] of roots) this.addRoot(root, pass);
  }
}

/** One attempt to bring placement in order, under the ring of one epoch. */
interface Round {
  readonly epoch: Epoch;
  /** It checks every file. */
  readonly isAll: boolean;
  /** Files that must be checked again. */
  readonly unfinished: WaitingNames;
  /** Each round finds them anew, since a disk may have room again. */
  readonly fullPeers: Set<PeerId>;
}

/** A ring that never rests is repaired after so many settle delays. */
const SETTLE_MAX_COUNT = 30;
/** After more changes of the ring, it costs less to check every file. */
const CHANGE_MAX_COUNT = 8;
/** Waiting time before unfinished files are tried again. It doubles each time. */
const RETRY_DELAY_MIN_MS = 1000;
const RETRY_DELAY_MAX_MS = 15_000;

export class Repairer {
  readonly #options: RepairerOptions;
  readonly #stop = new AbortController();
  readonly #walks: CatalogueWalks;
  #requests = new Requests();
  #hasNewRing = false;
  #pause: AbortController | undefined;
  #running = false;
  #requestCount = 0;
  #walkedEpoch: Epoch | undefined;
  readonly #progress = new RepairProgress();
  #lacks = new Lacks();
  #handedOverFileCount = 0;

  constructor(options: RepairerOptions) {
    this.#options = options;
    this.#walks = new CatalogueWalks(options.catalog);
  }

  get status(): RepairStatus {
    return {
      epoch: this.#walkedEpoch,
      idle: !this.#running && !this.#isWanted(),
      requestCount: this.#requestCount,
      ...this.#progress.work(this.#options.clock.nowMs()),
      missingSegmentCount: this.#lacks.missingCount,
      leftOutCopyCount: this.#lacks.leftOutCount,
      handedOverFileCount: this.#handedOverFileCount,
    };
  }

  /** Undefined unless it is idle. */
  get rest(): RepairRest | undefined {
    return this.status.idle ? { epoch: this.#walkedEpoch, lacks: this.#lacks.saved } : undefined;
  }

  /** Goes on from where an earlier process has rested. */
  resume({ epoch, lacks }: RepairRest): void {
    if (this.#requestCount > 0 || epoch !== this.#options.placement().epoch) return;
    [this.#walkedEpoch, this.#lacks] = [epoch, new Lacks(lacks)];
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

  /** Requests a check of the files that a change of the ring concerns. */
  requestMoves(): void {
    this.#hasNewRing = true;
    this.#wake();
  }

  /**
   * Requests a check of the files of a job that has ended. Former homes may have older records.
   * @param roots the paths of the job; an empty one stands for all files
   */
  requestAfterJob(roots: readonly string[], proved?: ProvedPass): void {
    for (const root of roots) this.#requests.addRoot(root, proved);
    this.#wake();
  }

  #wake(): void {
    this.#requestCount += 1;
    this.#pause?.abort();
    if (!this.#running && !this.#stop.signal.aborted) void this.#run();
  }

  close(): void {
    this.#stop.abort(new Error('this peer is shutting down'));
  }

  #isWanted(): boolean {
    const { isAll, names, roots } = this.#requests;
    return this.#hasNewRing || isAll || names.size + roots.size > 0;
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#stop;
    this.#running = true;
    this.#progress.begin(clock.nowMs());
    let failureCount = 0;
    const missingBefore = this.#lacks.missingCount;
    try {
      while (this.#isWanted()) {
        await this.#settle();
        const isDone = await this.#tryRound();
        if (!isDone || !this.#isWanted()) this.#options.onPause?.();
        if (isDone) {
          failureCount = 0;
        } else {
          await this.#waitForRetry(backoff(++failureCount, RETRY_DELAY_MIN_MS, RETRY_DELAY_MAX_MS));
        }
      }
      this.#progress.end(clock.nowMs());
      if (this.#lacks.missingCount > missingBefore)
        logger.warn('repair has ended without segments that were lost or evicted everywhere', {
          segments: this.#lacks.missingCount,
          firstFile: [...this.#lacks.byName].find(([, count]) => count > 0)?.[0],
        });
      logger.debug('repair has ended', {
        epoch: this.#walkedEpoch,
        copied: this.#progress.work(clock.nowMs()).movedSegments,
        missing: this.#lacks.missingCount,
      });
    } catch (thrown) {
      if (!signal.aborted)
        logger.error('repair stopped by an error', { reason: toRingloadError(thrown).message });
    } finally {
      this.#running = false;
    }
  }

  /** Waits until the ring rests, so that peers which join one after the other cause one walk. */
  async #settle(): Promise<void> {
    const { clock, settleDelayMs, placement } = this.#options;
    for (let count = 0; count < SETTLE_MAX_COUNT; count++) {
      const { epoch } = placement();
      await sleep(clock, settleDelayMs, this.#stop.signal);
      if (placement().epoch === epoch) return;
    }
  }

  /** Waits before the next attempt. Ends early when there is a new request. */
  async #waitForRetry(delayMs: number): Promise<void> {
    const { signal } = this.#stop;
    this.#pause = new AbortController();
    try {
      await sleep(this.#options.clock, delayMs, AbortSignal.any([signal, this.#pause.signal]));
    } catch {
      signal.throwIfAborted();
    } finally {
      this.#pause = undefined;
    }
  }

  /** False when something has to be tried again later. */
  async #tryRound(): Promise<boolean> {
    const { placement, logger } = this.#options;
    const { epoch } = placement();
    const requests = this.#requests;
    [this.#requests, this.#hasNewRing] = [new Requests(), false];
    const isNewRing = this.#walkedEpoch !== epoch;
    const moves = isNewRing && !requests.isAll ? this.#movesUntil(epoch) : undefined;
    const isAll = (requests.isAll ||= isNewRing && !moves);
    const round: Round = { epoch, isAll, unfinished: new WaitingNames(), fullPeers: new Set() };
    let hasFailed = false;
    try {
      if (isAll || isNewRing) await this.#walk(round, moves);
      if (!isAll) await this.#checkParts(round, requests);
    } catch (thrown) {
      this.#stop.signal.throwIfAborted();
      logger.warn('repair round not finished', errorFields(thrown));
      hasFailed = true;
    }
    this.#requests.names.addAll(round.unfinished);
    if (hasFailed || !this.#isCurrent(round)) {
      this.#requests.addAll(requests);
      this.#hasNewRing = true;
      return !hasFailed;
    }
    const files = round.unfinished.size;
    if (files > 0) logger.debug('placement is not in order yet', { epoch, files });
    return files === 0;
  }

  /** Undefined also if the counts need a check of every file: a new member brings room for left-out copies. */
  #movesUntil(epoch: Epoch): RingMoves | undefined {
    const { self, ownersAt } = this.#options;
    const length = epoch - (this.#walkedEpoch ?? -Infinity) + 1;
    if (!this.#lacks.areNamed || length < 2 || length > CHANGE_MAX_COUNT + 1) return undefined;
    return movesIn(
      self,
      Array.from({ length }, (_, at) => ownersAt(epoch - length + 1 + at)),
    );
  }

  /** Goes through the whole catalogue. */
  async #walk(round: Round, moves?: RingMoves): Promise<void> {
    const { catalog, pins, ranges, placement, witnesses } = this.#options;
    const { epoch } = round;
    // A member that returns may have what was missing.
    const missing = new Set(this.#lacks.byName.keys());
    if (round.isAll) this.#lacks = new Lacks();
    else for (const name of missing) this.#lacks.noteMissing(name, 0, false);
    const count = await catalog.count();
    this.#progress.startRound(count);
    const hasRingChanged = this.#walkedEpoch !== undefined && this.#walkedEpoch !== epoch;
    if (hasRingChanged) this.#forecast(epoch);
    // While files move, no range is equal.
    const isInOrder: RecordTest | undefined = hasRingChanged
      ? moves && ((it) => !missing.has(nameOf(it)) && moves.isUnmoved(it))
      : await equalAmong(ranges, placement(), count);
    await this.#repair(round, this.#walks.pages(pins()), 'restore', async (page) => {
      const passed = new Set(isInOrder && page.filter(isInOrder));
      if (moves?.hasLoss) await reportLacking(this.#options, placement(), [...passed]);
      // The member that has lost its data may have been their witness.
      if (!moves) await witnesses?.repair([...passed]);
      return page.filter((record) => !passed.has(record));
    });
    if (this.#isCurrent(round)) this.#walkedEpoch = epoch;
  }

  /** Checks single files, and the files of ended jobs. */
  async #checkParts(round: Round, { names, roots }: Requests): Promise<void> {
    const { catalog } = this.#options;
    // A job may have loaded what was missing.
    const isCountOld = roots.size > 0 && this.#lacks.missingCount + this.#lacks.leftOutCount > 0;
    const leftOutCount = this.#lacks.leftOutCount;
    if (names.size + roots.size > 0) this.#progress.startRound(names.size);
    await this.#repair(round, names.pages(catalog), 'restore');
    for (const [root, pass] of roots) {
      const care = pass ? 'none' : 'restore';
      await this.#repair(round, pagesOf(catalog, root, pass && { notHeldBy: pass }), care);
    }
    // What was left out just now may have been counted before.
    if (!isCountOld && this.#lacks.leftOutCount === leftOutCount) return;
    this.#lacks = new Lacks();
    await this.#repair(round, pagesOf(catalog), 'count');
  }

  /** Ends early when the ring has changed. */
  async #repair(
    round: Round,
    pages: Pages,
    care: SegmentCare,
    openIn?: (page: readonly FileRecord[]) => Promise<readonly FileRecord[]>,
  ): Promise<void> {
    const { signal } = this.#stop;
    const { unfinished, fullPeers } = round;
    const findings = { progress: this.#progress, fullPeers };
    for await (const page of pages) {
      await this.#options.giveWay();
      signal.throwIfAborted();
      if (!this.#isCurrent(round)) break;
      const open = openIn ? await openIn(page) : page;
      const outcome = await new PageRepair(this.#options, care, findings, signal).run(open);
      this.#progress.filesChecked(page.length);
      for (const [record, count] of outcome.missingCounts)
        this.#lacks.noteMissing(nameOf(record), count, round.isAll || care === 'count');
      this.#lacks.leftOutCount += outcome.leftOutCount;
      this.#handedOverFileCount += outcome.handedOverCount;
      for (const name of outcome.unfinished) unfinished.add(name);
      // The next walk begins with a page that the change has cut short.
      if (!this.#isCurrent(round)) break;
    }
  }

  #isCurrent({ epoch }: Round): boolean {
    return this.#options.placement().epoch === epoch;
  }

  /** Estimates from the rings what has to be copied. The walk does not wait for it. */
  #forecast(epoch: Epoch): void {
    const { catalog, placement, self, clock, logger } = this.#options;
    const { signal } = this.#stop;
    const survey = async (): Promise<void> => {
      for await (const page of pagesOf(catalog)) {
        if (placement().epoch !== epoch) return;
        for (const record of page) {
          this.#progress.addForecast(expectedCopies(record, placement(), self));
        }
        // The estimate is pure calculation, so it pauses after each page to let other work run.
        await sleep(clock, 0, signal);
      }
    };
    survey().catch((thrown: unknown) => {
      if (signal.aborted) return;
      logger.debug('forecast of repair failed', { reason: toRingloadError(thrown).message });
    });
  }
}
