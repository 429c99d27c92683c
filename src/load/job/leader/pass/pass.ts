/**
 * One pass of a job run: lists the path once and settles every file in it.
 *
 * Pure. It takes listing pages, responses of owners and ring changes, and emits effects. The job run
 * decides what a completed pass proves and what follows. Memory is bounded by the windows in the
 * limits, independent of the size of the job.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { hasSeveralCopies } from '../../../../base/model/copies.ts';
import type { UfsObject } from '../../../../stores/under-store.ts';
import { Assigner } from '../tasks/assigner.ts';
import { FileRestarts } from './file-restarts.ts';
import { countedOf, type PassFile, type FileWindow } from './file-window.ts';
import { HashChecks } from './hash-checks.ts';
import type { IncidentLog } from '../progress/incident-log.ts';
import { OriginChecks, type ChecksumResponse } from './origin-checks.ts';
import { PassAccount } from './pass-account.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import {
  leaseOf,
  type HashReply,
  type PassRef,
  type ResultFrame,
  type RunningUpdate,
  type TaskResult,
} from '../../protocol.ts';
import { Replacements } from './replacements.ts';
import type { RunStart } from '../run/run-contract.ts';
import { isWireError, type ListedPage } from '../run/run-events.ts';
import { buildBatch } from '../tasks/task-batch.ts';
import { TaskFailures } from '../tasks/task-failures.ts';
import { isFirstCopy, type PassTask, type Unit } from '../tasks/unit.ts';
import { PassListing, type PassListingOptions } from './pass-listing.ts';
import { missingVersionError } from '../../snapshots/missing-version.ts';

export interface PassOptions extends PassListingOptions, Pick<RunStart, 'placement' | 'random'> {
  readonly ref: PassRef;
  readonly firstTaskId: number;
  /** Segments may be on non-owners, so peers are asked before the under store. */
  readonly askPeersFirst: boolean;
  /** Objects that did not match their checksums in earlier passes. The pass adds to the set. */
  readonly corrupt: Set<string>;
  readonly incidents: Pick<IncidentLog, 'fileFailed' | 'taskFailed' | 'taskRetried'>;
  /** It loads what is lacking of files that were settled and counted before. */
  readonly isCatchUp?: boolean;
  /** Called when a cache is full. True: spare copies give their room back. Absent: there are none. */
  readonly endsSpares?: () => boolean;
  /** Called when the job cannot succeed, whatever happens to its other files. */
  readonly failJob: (error: WireError) => void;
}

export class Pass {
  /** Owners for which others stand in because their disks are full. */
  readonly fullPeers = new Set<PeerId>();
  readonly #options: PassOptions;
  readonly #assigner: Assigner;
  readonly #account: PassAccount;
  readonly #restarts = new FileRestarts();
  readonly #listing: PassListing;
  readonly #checks: OriginChecks;
  readonly #hashes: HashChecks;
  readonly #failures: TaskFailures;
  readonly #replacements: Replacements;
  #placement: Placement;
  #nowMs = 0;

  constructor(options: PassOptions) {
    const { limits, spec, placement, random, firstTaskId, askPeersFirst } = options;
    this.#options = options;
    this.#placement = placement;
    [this.#hashes, this.#checks] = this.#openChecks();
    this.#account = new PassAccount(options.window, {
      segmentSizeBytes: spec.segmentSizeBytes,
      copyMaxCount: hasSeveralCopies(spec) ? Infinity : 1,
      // Only the first pass counts checksums. Later passes find the files resident.
      countsChecks: options.ref.pass === 1 && !spec.metadataOnly && !options.isCatchUp,
      isSound: (file) => this.#checks.isSound(file),
    });
    this.#assigner = new Assigner({
      limits,
      placement,
      random,
      firstTaskId,
      askPeersFirst,
      shape: spec,
      onSettled: (unit) => {
        this.#unitSettled(unit);
      },
      onMoved: (unit) => {
        this.#account.countMoved(unit.file);
      },
    });
    const fail = this.#failFile.bind(this);
    this.#listing = new PassListing({
      ...options,
      assigner: this.#assigner,
      checks: this.#checks,
      fail,
    });
    this.#failures = this.#openFailures();
    this.#replacements = new Replacements({
      assigner: this.#assigner,
      retry: (task, error) => this.#failures.retry(task, error, this.#nowMs),
      fail: (task, error) => this.#failures.fail(task, error, this.#nowMs),
    });
  }

  #openFailures(): TaskFailures {
    const { limits, spec, incidents, failJob, emit } = this.#options;
    return new TaskFailures({
      limits,
      assigner: this.#assigner,
      account: this.#account,
      incidents,
      fullPeers: this.fullPeers,
      failJob,
      contend: (rivals) => emit({ kind: 'contend', ...rivals }),
      endsSpares: () => this.#options.endsSpares?.() ?? false,
      waitsForRoom: (task, error) => this.#replacements.waitsForRoom(task, error),
      failFile: (file, error) => {
        // A reader's fetch fails in the same way, unless it takes the file in several segments.
        const isCut = file.object.sizeBytes > (limits.readSegmentBytes ?? spec.segmentSizeBytes);
        if (error.code === 'ufs_corrupt' && isCut && !file.failure) this.#checks.discard(file);
        this.#failFile(file, error);
      },
      restat: (task, error) => {
        this.#restat(task, error);
      },
    });
  }

  #openChecks(): [HashChecks, OriginChecks] {
    const { ref, spec, limits, corrupt, emit, firstTaskId } = this.#options;
    const placement = (): Placement => this.#placement;
    const restart = this.#startOver.bind(this);
    const fail = this.#failFile.bind(this);
    const name = `${leaseOf(ref)}/${String(ref.term)}.${String(firstTaskId)}`;
    const hashes = new HashChecks({ name, shape: spec, limits, placement, emit, restart, fail });
    const parts = { jobId: ref.jobId, spec, hashes, placement, corrupt, emit, fail };
    const isInForce = (file: PassFile): boolean => this.#replacements.isInForce(file);
    return [hashes, new OriginChecks({ ...parts, isInForce, refetch: restart })];
  }

  #unitSettled(unit: Unit): void {
    if (this.#replacements.takeSettled(unit)) {
      this.#account.settleIfOver(unit.file);
      return;
    }
    this.#hashes.unitSettled(unit);
    this.#account.unitSettled(unit);
  }

  get window(): FileWindow {
    return this.#options.window;
  }
  get listingDone(): boolean {
    return this.#listing.isDone;
  }
  /** Every listed file is settled, and the listing is complete. */
  get isSettled(): boolean {
    return this.#listing.isDone && this.window.length === 0;
  }
  get retryQueueLength(): number {
    return this.#assigner.retryQueueLength;
  }
  get openUnitCount(): number {
    return this.#assigner.openUnitCount;
  }
  /** The end of the longest wait that the under store has announced to tasks. */
  get refusal(): WireError | undefined {
    return this.#failures.refusal;
  }
  get pausedUntilMs(): number {
    return this.#failures.pausedUntilMs;
  }
  get nextTaskId(): number {
    return this.#assigner.nextTaskId;
  }
  outCountOf(peer: PeerId): number {
    return this.#assigner.outCountOf(peer);
  }

  /** The silent owners that the pass waits for. Empty when it can go on without them. */
  get awaitedPeers(): readonly PeerId[] {
    return this.#listing.isAsking ? [] : this.#assigner.awaitedPeers;
  }

  setPlacement(placement: Placement): void {
    this.#placement = placement;
    this.#assigner.setPlacement(placement);
  }

  losePeer(peer: PeerId): void {
    this.#assigner.losePeer(peer);
  }

  /** Does everything that the current state allows. */
  pump(nowMs: number): void {
    this.#nowMs = nowMs;
    this.settleWhatIsOver();
    this.#listing.pump();
    this.#hashes.pump();
    if (!this.#hashes.isBusy) this.#replacements.pump();
    if (nowMs >= this.pausedUntilMs) this.#sendBatches();
    this.window.mergeSettled();
  }

  /** Settles files whose last responses have arrived. Also called during the comparison. */
  settleWhatIsOver(): void {
    for (const { file, found } of this.#restarts.takeReady()) if (found) this.#restart(file, found);
    this.#account.settleFailed();
    this.window.mergeSettled();
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#hashes.tick(nowMs);
    for (const task of this.#assigner.tick(nowMs)) this.#failures.takeSilence(task, nowMs);
    for (const { to, ...tasks } of this.#assigner.takeRecalls(nowMs)) {
      const recall = { ...this.#options.ref, ...tasks };
      this.#options.emit({ kind: 'recall', to, recall });
    }
  }

  takePage(page: ListedPage): void {
    this.#listing.takePage(page);
  }

  takeChecksum(response: ChecksumResponse): void {
    const file = this.#checks.takeChecksum(response);
    if (file) this.#listing.toOpen.push(file);
  }

  takeDiscarded(path: string): void {
    const file = this.#checks.takeOrderEnd(path);
    if (file?.failure) this.#account.settleIfOver(file);
    else if (file) this.#startOver(file);
  }

  takeHash(id: string, reply: HashReply | WireError, nowMs: number): void {
    const file = this.#hashes.takeReply(id, reply, nowMs);
    if (file) this.#account.settleIfOver(file);
  }

  takeRecorded(path: string, error: WireError | undefined): void {
    const marked = error && this.#checks.markedFile(path);
    // Its home would go on refusing the file, although the load says that it is cached.
    if (error && marked) this.#failFile(marked, error);
    const file = this.#checks.takeOrderEnd(path);
    if (file) this.#account.settleIfOver(file);
  }

  /** The same version once more. Its owners acknowledge everything again. */
  #startOver(file: PassFile): void {
    file.check?.reset();
    file.acknowledged = [];
    this.#restart(file, file.object);
  }

  // --- assignment and responses ---

  #sendBatches(): void {
    const { ref, spec, limits, emit } = this.#options;
    const { taskRetryMaxCount, followMinBytes } = limits;
    const hasSpares = this.#placement.hasSpares === true;
    const context = {
      pass: ref,
      epoch: this.#placement.epoch,
      spec,
      taskRetryMaxCount,
      followMinBytes,
      hasSpares,
      isSparing: hasSpares || this.#options.fit?.()?.evictsLoaded === false,
    };
    for (const batch of this.#assigner.takeBatches(this.#nowMs)) {
      emit({ kind: 'send', to: batch.to, batch: buildBatch(context, batch) });
    }
  }

  batchTaken(to: PeerId, window: { windowTasks: number; windowBytes: number }): void {
    this.#assigner.acknowledge(to, window);
  }

  batchFailed(to: PeerId, taskIds: readonly number[], nowMs: number): void {
    this.#assigner.returnBatch(to, taskIds, nowMs);
  }

  /** @returns true when an owner acknowledged something for the first time. */
  takeResults(
    from: PeerId,
    frame: Pick<ResultFrame, 'results' | keyof RunningUpdate>,
    nowMs: number,
  ): boolean {
    this.#nowMs = nowMs;
    this.#assigner.hear(from, nowMs);
    this.#assigner.takeUpdate(from, frame);
    let holdsMore = false;
    for (const result of frame.results) {
      const stored = result.status !== 'failed';
      const reported = this.#assigner.takeReported(from, result.id, { stored, nowMs });
      if (!reported) continue;
      const { task, isLate } = reported;
      this.#replacements.takeResult(task, result);
      if (stored) holdsMore = this.#takeStored(task, result) || holdsMore;
      else if (!isLate) this.#failures.take(task, result.error ?? NO_REASON, nowMs);
      this.#account.settleIfOver(task.unit.file);
    }
    return holdsMore;
  }

  #takeStored(task: PassTask, result: TaskResult): boolean {
    const isNew = this.#account.takeStored(task, result);
    if (isFirstCopy(task) && result.status === 'loaded') this.#failures.takeProgress();
    if (task.unit.closed) return isNew;
    if (result.digest !== undefined) this.#hashes.takeCopy(task.unit, result.digest);
    this.#assigner.addHolder(task);
    return isNew;
  }

  #failFile(file: PassFile, error: WireError): void {
    if (file.failure) return;
    const { path } = file.object;
    this.#account.fail(file, error);
    this.#restarts.end(path);
    this.#assigner.closeAll(file);
    const failure = { path, code: error.code, message: error.message };
    this.#options.incidents.fileFailed(failure);
    this.#options.emit({ kind: 'file-failed', failure });
    this.#account.settleIfOver(file);
  }

  // --- files that change under us ---

  /** The object has changed or is gone. It is looked up before any other work on its file, unless a lock file names it. */
  #restat(task: PassTask, error: WireError): void {
    const { file } = task.unit;
    if (this.#options.spec.from) {
      this.#failures.fail(task, missingVersionError(file.object, error), this.#nowMs);
      return;
    }
    const { restartMaxCount } = this.#options.limits;
    if (!this.#restarts.isUnderWay(file) && file.restartCount >= restartMaxCount) {
      this.#failures.fail(task, error, this.#nowMs);
      return;
    }
    this.#assigner.park(task.unit);
    if (!this.#restarts.report(task, error)) return;
    file.restartCount += 1;
    file.openedCount = file.unitCount;
    const { path, hash } = file.object;
    this.#options.emit({ kind: 'stat', path, wantsHash: hash !== undefined });
  }

  takeStat(path: string, found: UfsObject | WireError): void {
    const restart = this.#restarts.of(path);
    if (!restart || restart.found) return;
    const { file, reports, openedCount } = restart;
    if (isWireError(found)) {
      this.#failFile(file, found);
    } else if (!isSameObject(file.object, found)) {
      this.#assigner.closeAll(file);
      restart.found = found;
    } else {
      // The owner saw an outdated response of the under store: the object has not changed. The work
      // that is already done counts.
      this.#restarts.end(path);
      file.openedCount = openedCount;
      this.#listing.toOpen.push(file);
      for (const { task, error } of reports) {
        if (!task.unit.closed) this.#failures.retry(task, error, this.#nowMs);
      }
    }
  }

  /** The file starts over with `found` as its object. No task of the old version is out. */
  #restart(file: PassFile, found: UfsObject): void {
    if (found.version !== file.object.version) {
      file.checksumState = 'unasked';
      file.check = undefined;
      file.isRefetched = false;
    }
    file.hashCheck = undefined;
    file.isChecked = false;
    file.isMarked = false;
    file.switching = 'none';
    file.lacksRecord = false;
    file.recorded = [];
    // Its counters begin with the size that it was listed with.
    countedOf(file);
    this.#listing.cut(file, found);
    this.#account.restart(file);
    this.#listing.toOpen.push(file);
  }
}

const NO_REASON: WireError = { code: 'internal', message: 'the owner gave no reason' };

function isSameObject(a: UfsObject, b: UfsObject): boolean {
  return a.version === b.version && a.sizeBytes === b.sizeBytes;
}
