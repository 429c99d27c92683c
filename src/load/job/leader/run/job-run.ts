/**
 * One run of a load job on the leader: its passes, the comparison with the owners, checkpoints and
 * the verdict.
 *
 * Pure: `handle(event, nowMs)` returns the effects to perform and never waits. A pass lists the
 * path once and settles every file. After the pass, files that the store has deleted are removed from
 * the caches. Then the owners' inventories must equal what the owners acknowledged in the pass. If the
 * owners have changed, the copies follow them (`pass-moves.ts`), and the inventories are judged
 * together. If they differ, or if the job asked for verification, another pass lists again and loads
 * what is missing. A resident segment costs one look-up there. The verdict has the counters of the
 * last pass.
 *
 * A free may delete files of the job until the cluster has agreed that the job SUCCEEDED. When a
 * free comes between the comparison and that agreement, the owners count again.
 */
import { RingloadError, toWireError, type WireError } from '../../../../base/errors.ts';
import { hasSeveralCopies } from '../../../../base/model/copies.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { invariant, unreachable } from '../../../../base/invariant.ts';
import {
  NO_EPOCH,
  type Fit,
  type JobCheckpoint,
  type KeptFiles,
  type PassPlacement,
  type PeerTally,
} from '../../../../cluster/state/records/job-record.ts';
import { buildCheckpoint, finalCheckpoint, resumable } from './checkpoint.ts';
import { InventoryComparison, type InventoryRound } from './inventory-comparison.ts';
import {
  countersFrom,
  InventorySum,
  updateTally,
  workOf,
  withWorkOf,
  ZERO_TALLY,
} from '../progress/counters.ts';
import { lackOfCapacity, lackOfFiles, lackOfPeers, lackOfSelected } from '../feasibility.ts';
import { FileWindow } from '../pass/file-window.ts';
import { IncidentLog } from '../progress/incident-log.ts';
import type { FailedFile, JobCounters, TaskIncident } from '../../report/job-status.ts';
import { Pass } from '../pass/pass.ts';
import type { MoveOptions, PassRef, ResultFrame } from '../../protocol.ts';
import type { RunLimits, RunStart, RunView } from './run-contract.ts';
import { isWireError, type RunEffect, type RunEvent } from './run-events.ts';
import { certifiedOf, judgeMoved } from './moved-inventories.ts';
import { MOVE_AFTER_MS, PassMoves } from './pass-moves.ts';
import { moveOptionsOf } from '../tasks/task-batch.ts';
import { RunRing } from './run-ring.ts';
import { changingError, CHANGED_PASS_MAX_COUNT, type Listed } from '../settled-listing.ts';

/** `succeeded`: the verdict is not committed yet, and is refused when a free comes first. */
type Phase = 'loading' | 'listing-again' | 'removing' | 'comparing' | 'succeeded' | 'failed';

const NOTHING_REPORTED: PeerTally = { generation: 0, previous: ZERO_TALLY, current: ZERO_TALLY };

/** The job fails when frees have invalidated so many comparisons. */
export const OVERTAKEN_MAX_COUNT = 1000;

/** Up to this pass, files that have failed while the owners changed get another one. */
const RETRYING_PASS_MAX = 2;
/** Further rounds of moves against surplus copies, before another pass follows. */
const SURPLUS_MAX_COUNT = 2;

export class JobRun implements RunView {
  fit: Fit | undefined;
  readonly #start: RunStart;
  readonly #limits: RunLimits;
  readonly #ring: RunRing;
  #phase: Phase = 'loading';
  #pass: Pass;
  #moves: PassMoves;
  #lastRound: number;
  #surplusCount = 0;
  #passNumber: number;
  #lastPassCounters: Readonly<Record<string, number>> | undefined;
  /** What the removal after this pass has left. */
  #kept: KeptFiles | undefined;
  readonly #comparison: InventoryComparison;
  readonly #tallies: Map<PeerId, PeerTally>;
  /** Objects that did not match their checksums in this run, by path and version. */
  readonly #corrupt = new Set<string>();
  readonly #incidents = new IncidentLog();
  #checkpointPending = false;
  #checkpointedMs = -Infinity;
  #nowMs = 0;
  #enoughPeersMs = -1;
  #mismatchCount = 0;
  /** Of a snapshot: its files, and how many passes the store has outdated. */
  #listed: Listed | undefined;
  #changedCount = 0;
  #effects: RunEffect[] = [];

  constructor(start: RunStart) {
    const { checkpoint, placement } = start;
    this.#start = start;
    this.fit = checkpoint?.fit;
    this.#limits = start.limits;
    this.#passNumber = checkpoint?.pass ?? 1;
    this.#lastRound = start.firstTaskId ?? 1;
    const moves = checkpoint?.moves?.run === start.ref.run ? checkpoint.moves : undefined;
    this.#ring = new RunRing(placement, start.spec.replicaCount, moves?.placements.at(-1)?.missed);
    const hasBegun = moves !== undefined || checkpoint?.cursor !== undefined;
    const isCurrent = !hasBegun || checkpoint?.epoch === placement.epoch;
    this.#moves = this.#openMoves(isCurrent ? undefined : (moves?.placements ?? []));
    this.#lastPassCounters = checkpoint?.lastPassCounters;
    this.#tallies = new Map(Object.entries(checkpoint?.tallies ?? {}) as [PeerId, PeerTally][]);
    this.#comparison = new InventoryComparison(start.lastFree ?? 0);
    this.#incidents.restore(checkpoint?.failures ?? [], checkpoint?.lastPassFailures ?? []);
    const window = new FileWindow({
      counters: countersFrom(checkpoint?.counters ?? {}),
      expected: checkpoint?.expected ?? {},
      cursor: checkpoint?.cursor,
      whole: moves?.whole,
    });
    this.#pass = this.#openPass({
      window,
      listingDone: checkpoint?.listingDone ?? false,
      firstTaskId: start.firstTaskId ?? 1,
    });
    for (const peer of checkpoint?.fullPeers ?? []) this.#pass.fullPeers.add(peer);
  }

  get state(): 'RUNNING' | 'VERIFYING' {
    const isPassOver = ['listing-again', 'removing', 'comparing'].includes(this.#phase);
    return this.#passNumber > 1 || isPassOver ? 'VERIFYING' : 'RUNNING';
  }
  get pass(): number {
    return this.#passNumber;
  }
  get listingDone(): boolean {
    return this.#pass.listingDone;
  }
  /** While a later pass counts files again, these are the final counters of the previous pass. */
  get counters(): JobCounters {
    const { live } = this.#pass.window;
    if (!this.#lastPassCounters) return live;
    return withWorkOf(countersFrom(this.#lastPassCounters), live);
  }
  /** Of this pass, settled or not. */
  get listedBytes(): number {
    return this.#pass.window.listedBytes;
  }
  get retryQueueLength(): number {
    return this.#pass.retryQueueLength;
  }
  get tallies(): ReadonlyMap<PeerId, PeerTally> {
    return this.#tallies;
  }
  get failures(): readonly FailedFile[] {
    return this.#lastPassCounters ? this.#incidents.lastPassFailures : this.#incidents.failures;
  }
  get failedTasks(): readonly TaskIncident[] {
    return this.#incidents.failedTasks;
  }
  get retryingTasks(): readonly TaskIncident[] {
    return this.#incidents.retryingTasks;
  }
  get refusal(): WireError | undefined {
    return this.#pass.refusal;
  }
  get pausedUntilMs(): number {
    return this.#pass.pausedUntilMs;
  }
  get passRef(): PassRef {
    return { ...this.#start.ref, pass: this.#passNumber };
  }
  /** Listed files in memory. At most `windowFiles`. */
  get windowFileCount(): number {
    return this.#pass.window.length;
  }
  /** At most `windowUnits`. */
  get openUnitCount(): number {
    return this.#pass.openUnitCount;
  }
  get missedPeers(): readonly PeerId[] {
    return [...(this.#ring.placement.missed ?? []), ...this.#awaitedPeers()];
  }
  outCountOf(peer: PeerId): number {
    return this.#pass.outCountOf(peer);
  }

  /** The silent owners that the run waits for. Empty when it can go on without them. */
  #awaitedPeers(): readonly PeerId[] {
    if (this.#phase === 'loading') return this.#pass.awaitedPeers;
    if (this.#phase !== 'comparing') return [];
    if (this.#moves.hasMoved && !this.#moves.outcome) return this.#moves.awaitedPeers();
    return this.#comparison.awaitedPeers((peer) => this.#ring.isReachable(peer));
  }

  /** Processes one event. The effects must be performed in order. */
  handle(event: RunEvent, nowMs: number): readonly RunEffect[] {
    this.#nowMs = nowMs;
    if (this.#enoughPeersMs < 0) this.#enoughPeersMs = nowMs;
    this.#effects = [];
    // Events are also processed after success: a free may make the run compare again, and it needs
    // the current state for that.
    if (this.#phase !== 'failed') {
      this.#take(event);
      if (event.kind !== 'give-way') this.#pump();
    }
    return this.#effects;
  }

  #take(event: RunEvent): void {
    switch (event.kind) {
      case 'placement':
        this.#ring.take(event.placement, this.#passNumber === 1 && this.#phase === 'loading');
        this.#followRing(MOVE_AFTER_MS);
        return;
      case 'peer-lost':
        this.#pass.losePeer(event.peer);
        this.#comparison.forget(event.peer);
        // Leases that it had ended may be back.
        if (this.#phase === 'comparing' && this.#moves.hasMoved) this.#beginComparison();
        return;
      case 'fitted':
        this.fit = event.fit;
        return;
      case 'page':
        this.#pass.takePage(event.page);
        return;
      case 'inherited':
        this.#pass.window.inherit(event.inherited);
        return;
      case 'list-failed':
        this.#noteFileWithoutRoom(event.error);
        this.#fail(event.error);
        return;
      case 'stat':
        this.#pass.takeStat(event.path, event.found);
        return;
      case 'checksum':
        this.#pass.takeChecksum(event);
        return;
      case 'discarded':
        this.#pass.takeDiscarded(event.path);
        return;
      case 'hashed':
        this.#pass.takeHash(event.id, event.reply, this.#nowMs);
        return;
      case 'recorded':
        this.#pass.takeRecorded(event.path, event.error);
        return;
      case 'batch-taken':
        // A peer that ends before its first report must not look as if it had read nothing.
        if (!this.#tallies.has(event.to)) this.#tallies.set(event.to, NOTHING_REPORTED);
        this.#pass.batchTaken(event.to, event);
        return;
      case 'batch-failed':
        this.#pass.batchFailed(event.to, event.taskIds, this.#nowMs);
        return;
      case 'results':
        this.#takeResults(event.from, event.frame);
        return;
      case 'inventory':
        if (event.pass === this.#passNumber) this.#takeInventory(event);
        return;
      case 'moved':
        if (!isWireError(event.reply))
          for (const peer of event.reply.fullPeers) this.#pass.fullPeers.add(peer);
        this.#moves.take(event.from, event.round, event.reply, this.#nowMs);
        return;
      case 'checkpointed':
        this.#checkpointPending = false;
        return;
      case 'give-way':
        this.#checkpoint();
        return;
      case 'removed':
        this.#pass.window.settled.removedFiles += event.count;
        return;
      case 'removal-ended':
        this.#kept = event.kept;
        this.#beginComparison();
        return;
      case 'listed-again':
        this.#takeListing(event.listed);
        return;
      case 'freed':
        // The cluster refuses the SUCCEEDED that was sent before this free.
        if (this.#comparison.takeFree(event) && this.#phase === 'succeeded')
          this.#phase = 'comparing';
        return;
      case 'tick':
        this.#pass.tick(this.#nowMs);
        this.#replaceSilentPeers();
        return;
      default:
        unreachable(event);
    }
  }

  /** Does everything that the current state allows. */
  #pump(): void {
    if (this.#isFinished()) return;
    if (this.#phase === 'loading') {
      this.#checkFeasible();
      if (this.#isFinished()) return;
      this.#pass.pump(this.#nowMs);
      if (this.#pass.isSettled) this.#endPass();
    } else {
      this.#pass.settleWhatIsOver();
    }
    this.#move();
    if (this.#phase === 'comparing') this.#compare();
    if (!this.#isFinished()) this.#maybeCheckpoint();
  }

  #isFinished(): boolean {
    return this.#phase === 'succeeded' || this.#phase === 'failed';
  }

  /** No effect follows the verdict, unless a free invalidates the verdict. */
  #emit(effect: RunEffect): void {
    if (!this.#isFinished()) this.#effects.push(effect);
  }

  /** Fails the job as soon as it is certain that it cannot succeed. */
  #checkFeasible(): void {
    const { spec } = this.#start;
    const tooFew = lackOfPeers(spec, this.#ring.placement);
    if (!tooFew) this.#enoughPeersMs = this.#nowMs;
    const hasWaited = this.#nowMs - this.#enoughPeersMs > this.#limits.replicaWaitMs;
    const { listedBytes } = this.#pass.window;
    const error =
      tooFew && hasWaited ? tooFew : lackOfCapacity(spec, listedBytes, this.#ring.placement);
    if (error) this.#fail(error);
  }

  /** Programs look for a lack of room among the failed files, however early it shows. */
  #noteFileWithoutRoom({ code, details }: WireError): void {
    const path = details?.['path'];
    if (code !== 'cache_full' || typeof path !== 'string') return;
    const failure = { path, code, message: 'the caches have no room for the files up to this one' };
    const { settled } = this.#pass.window;
    settled.listedFiles += 1;
    settled.failedFiles += 1;
    this.#incidents.fileFailed(failure);
    this.#emit({ kind: 'file-failed', failure });
  }

  /** Others stand in for a peer that alone holds the run up, or whose silence leaves too few copies for long. */
  #replaceSilentPeers(): void {
    const silent = this.#ring.silentFor(MOVE_AFTER_MS, this.#nowMs);
    const overdue = hasSeveralCopies(this.#start.spec) ? silent : [];
    const missed = overdue.length > 0 ? overdue : this.#awaitedPeers();
    if (!this.#ring.standInFor(missed)) return;
    this.#emit({ kind: 'displaced', missed });
    this.#followRing(overdue.length > 0 ? 0 : MOVE_AFTER_MS);
  }

  /** @param waitMs until settled copies move, while files are still loaded */
  #followRing(waitMs: number): void {
    const { placement } = this.#ring;
    this.#pass.setPlacement(placement);
    const hasChanged = this.#moves.setPlacement(placement, this.#nowMs + waitMs);
    if (hasChanged && this.#phase !== 'loading') this.#startComparisonOver();
  }

  #move(): void {
    for (const { peer, ask } of this.#moves.step(this.#nowMs)) {
      const request = {
        ...this.passRef,
        ...ask,
        fullPeers: [...this.#pass.fullPeers],
        options: this.#moveOptions(),
      };
      this.#emit({ kind: 'ask-to-move', to: peer, request });
    }
  }

  #moveOptions(): MoveOptions {
    return moveOptionsOf(this.#start.spec, this.fit?.evictsLoaded === false);
  }

  #takeResults(from: PeerId, frame: ResultFrame): void {
    this.#tallies.set(from, updateTally(this.#tallies.get(from), frame.generation, frame.tally));
    if (frame.pass !== this.#passNumber) return;
    const holdsMore = this.#pass.takeResults(from, frame, this.#nowMs);
    // The owners hold more now than the current comparison expects.
    if (holdsMore && this.#phase !== 'loading') this.#startComparisonOver();
  }

  // --- passes ---

  #openMoves(earlier: readonly PassPlacement[] | undefined): PassMoves {
    const { placement } = this.#ring;
    const retryMs = this.#limits.inventoryRetryMs;
    return new PassMoves({ placement, earlier, retryMs, nextRound: () => ++this.#lastRound });
  }

  #openPass(options: { window: FileWindow; listingDone: boolean; firstTaskId: number }): Pass {
    const { ref, spec, accepts, random } = this.#start;
    return new Pass({
      spec,
      accepts,
      random,
      limits: this.#limits,
      placement: this.#ring.placement,
      ...options,
      ref: this.passRef,
      askPeersFirst:
        !this.#ring.placement.isInOrder ||
        this.#passNumber > 1 ||
        ref.run > 1 ||
        this.#start.hasStandIns === true ||
        this.#moves.hasMoved,
      fit: () => this.fit,
      incidents: this.#incidents,
      corrupt: this.#corrupt,
      emit: (effect) => {
        this.#emit(effect);
      },
      failJob: (error) => {
        this.#fail(error);
      },
    });
  }

  #endPass(): void {
    invariant(this.#pass.window.isBalanced(), 'counters of settled files do not add up');
    const isFirst = this.#passNumber === 1;
    if (this.#needsAnotherPass() || (this.#start.spec.verify && isFirst)) {
      this.#nextPass();
      return;
    }
    const { whole, settled } = this.#pass.window;
    if (this.#start.spec.snapshot && whole && settled.failedFiles === 0) {
      this.#phase = 'listing-again';
      this.#emit({ kind: 'list-again', whole });
    } else if (this.#start.spec.snapshot && this.#incidents.failures.some(isOfChange)) {
      this.#takeListing(undefined);
    } else {
      this.#beginRemoval();
    }
  }

  /** Whether the owners have changed and moves cannot make up for that, or a snapshot lacks its sum. */
  #needsAnotherPass(): boolean {
    const { whole, settled } = this.#pass.window;
    if (!this.#moves.hasMoved) return this.#start.spec.snapshot === true && !whole;
    if (settled.failedFiles > 0) return this.#passNumber <= RETRYING_PASS_MAX;
    return whole === undefined;
  }

  #takeListing(listed: Listed | undefined): void {
    this.#listed = listed;
    const empty = listed && lackOfFiles(this.#start.spec, this.#pass.window.settled);
    if (empty) this.#fail(empty);
    else if (listed) this.#beginRemoval();
    else if (++this.#changedCount < CHANGED_PASS_MAX_COUNT) this.#nextPass();
    else this.#fail(changingError(this.#start.spec));
  }

  #beginRemoval(): void {
    // Names that came from the caches say nothing about what the store has deleted.
    if (this.#start.removesDeleted !== true || this.#pass.window.settled.uncomparedFiles > 0) {
      this.#beginComparison();
      return;
    }
    this.#phase = 'removing';
    this.#emit({ kind: 'remove-deleted' });
  }

  #beginComparison(): void {
    this.#phase = 'comparing';
    this.#startComparisonOver();
  }

  #startComparisonOver(): void {
    this.#comparison.startOver();
    this.#moves.again(this.#nowMs);
  }

  #nextPass(): void {
    const { settled } = this.#pass.window;
    this.#lastPassCounters = { ...settled };
    this.#passNumber += 1;
    this.#moves = this.#openMoves(undefined);
    this.#surplusCount = 0;
    this.#kept = undefined;
    this.#incidents.startPass();
    this.#pass = this.#openPass({
      window: new FileWindow({ counters: workOf(settled), expected: {}, cursor: undefined }),
      listingDone: false,
      firstTaskId: this.#pass.nextTaskId,
    });
    this.#phase = 'loading';
    this.#checkpointedMs = -Infinity;
    this.#pass.pump(this.#nowMs);
  }

  // --- the comparison, and the verdict ---

  /** Asks each owner for its inventory, until all are correct or one of them differs. */
  #compare(): void {
    const { hasMoved, outcome: moved } = this.#moves;
    const { window } = this.#pass;
    if (this.#needsAnotherPass()) {
      this.#nextPass();
    } else if (hasMoved && window.settled.failedFiles > 0) {
      this.#succeedOrFail(window.expected());
    } else if (moved === 'failed') {
      this.#nextPass();
    } else if (!hasMoved || moved) {
      this.#askOwners();
    }
  }

  #askOwners(): void {
    const { hasMoved } = this.#moves;
    const { peers, isOnRing, selected } = this.#ring.placement;
    const { window } = this.#pass;
    const expected = () =>
      hasMoved
        ? Object.fromEntries(peers.filter(isOnRing).map((peer) => [peer, undefined]))
        : window.expected();
    const times = { nowMs: this.#nowMs, retryMs: this.#limits.inventoryRetryMs };
    const { asks, outcome } = this.#comparison.step(expected, times);
    const { on } = this.#start.spec;
    for (const ask of asks) {
      const isSelected = hasMoved && on && selected?.(on).some(({ id }) => id === ask.to);
      const under = isSelected
        ? { to: this.#moves.current, options: this.#moveOptions() }
        : undefined;
      this.#emit({ kind: 'ask-inventory', ...ask, under });
    }
    if (outcome === 'overtaken') this.#compareAgain();
    else if (outcome && hasMoved) this.#judgeMoved(outcome);
    else if (outcome) this.#succeedOrFail(window.expected());
  }

  #judgeMoved({ replies }: InventoryRound): void {
    const { whole } = this.#pass.window;
    const found = whole && judgeMoved(replies, whole, this.#start.spec.replicaCount);
    if (found === 'proved') this.#succeedOrFail(certifiedOf(replies));
    else if (found === 'surplus' && this.#surplusCount++ < SURPLUS_MAX_COUNT)
      this.#startComparisonOver();
    else this.#nextPass();
  }

  /** Compares again: a free came during the comparison and may have deleted what was compared. */
  #compareAgain(): void {
    const { overtakenCount } = this.#comparison;
    if (overtakenCount < OVERTAKEN_MAX_COUNT) {
      this.#compare();
      return;
    }
    const message = `files of the job were freed ${String(overtakenCount)} times before the job could succeed`;
    this.#fail({ code: 'conflict', message });
  }

  #takeInventory({ from, reply, afterFree }: Extract<RunEvent, { kind: 'inventory' }>): void {
    if (this.#phase !== 'comparing' || isWireError(reply)) return;
    const { generation, tally } = reply;
    if (tally && this.#moves.hasMoved)
      this.#tallies.set(from, updateTally(this.#tallies.get(from), generation, tally));
    const expected = this.#comparison.mismatch(from, reply, afterFree);
    if (!expected) return;
    if (reply.hasLostRoom || ++this.#mismatchCount < this.#limits.passMaxCount) {
      this.#nextPass();
      return;
    }
    const has = countsText(reply.inventory.segmentCount, reply.records?.recordCount);
    const acknowledged = countsText(expected.segmentCount, expected.recordCount);
    const message = `peer ${from} holds ${has} of this job, but acknowledged ${acknowledged}, after ${String(this.#mismatchCount)} comparisons`;
    this.#fail({ code: 'internal', message });
  }

  #succeedOrFail(expected: JobCheckpoint['expected']): void {
    this.#lastPassCounters = undefined;
    const { failedFiles } = this.#pass.window.settled;
    const error: WireError | undefined =
      failedFiles > 0
        ? { code: 'partially_failed', message: 'Job partially failed.' }
        : lackOfSelected(this.#start.spec, this.#ring.placement);
    if (error) {
      this.#fail(error);
      return;
    }
    const combined = new InventorySum();
    for (const sum of Object.values(expected)) combined.addAll(new InventorySum(sum));
    const listed = this.#listed;
    this.#finish(
      { state: 'SUCCEEDED', digest: combined.toJSON().digest, ...(listed && { listed }) },
      expected,
    );
  }

  #fail(error: WireError): void {
    const failure = toWireError(new RingloadError(error.code, error.message));
    this.#finish({ state: 'FAILED', failure });
  }

  #finish(
    verdict: Omit<Extract<RunEffect, { kind: 'finish' }>, 'kind' | 'checkpoint' | 'afterFree'>,
    expected = this.#pass.window.expected(),
  ): void {
    if (this.#isFinished()) return;
    const current = { ...this.#currentCheckpoint(this.#ring.placement.epoch), expected };
    const kept = this.#kept;
    const checkpoint = { ...finalCheckpoint(current, this.counters), ...(kept && { kept }) };
    const { missed } = this.#ring.placement;
    if (missed) this.#emit({ kind: 'displaced', missed: [...missed] });
    this.#emit({ kind: 'finish', ...verdict, checkpoint, afterFree: this.#comparison.lastFree });
    this.#phase = verdict.state === 'SUCCEEDED' ? 'succeeded' : 'failed';
  }

  // --- checkpoints ---

  #maybeCheckpoint(): void {
    if (this.#checkpointPending) return;
    if (this.#nowMs - this.#checkpointedMs < this.#limits.checkpointIntervalMs) return;
    this.#checkpoint();
  }

  #checkpoint(): void {
    this.#checkpointPending = true;
    this.#checkpointedMs = this.#nowMs;
    const { epoch, missed } = this.#ring.placement;
    const checkpoint = resumable(
      this.#currentCheckpoint(this.#moves.hasMoved || missed ? NO_EPOCH : epoch),
    );
    this.#emit({ kind: 'checkpoint', state: this.state, checkpoint });
  }

  #currentCheckpoint(epoch: number): JobCheckpoint {
    return buildCheckpoint({
      pass: this.#passNumber,
      epoch,
      moves: { run: this.#start.ref.run, placements: this.#moves.placements },
      fullPeers: this.#pass.fullPeers,
      window: this.#pass.window,
      fit: this.fit,
      isSettled: this.#pass.isSettled,
      tallies: this.#tallies,
      incidents: this.#incidents,
      lastPassCounters: this.#lastPassCounters,
    });
  }
}

/** Whether the file was deleted or replaced after it was listed. */
function isOfChange({ code }: FailedFile): boolean {
  return code === 'ufs_not_found' || code === 'ufs_changed';
}

function countsText(segmentCount: number, recordCount = 0): string {
  return `${String(segmentCount)} segments and the metadata of ${String(recordCount)} files`;
}
