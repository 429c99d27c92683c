/**
 * One run of a load job on the leader: its phases, from the first page to the verdict.
 *
 * Pure: `handle(event, nowMs)` returns the effects to perform and never waits. A pass lists the path once
 * and settles every file (`run-passes.ts`), while its copies follow their owners (`run-owners.ts`). Then
 * files that the store has deleted are removed from the caches, and the owners' inventories have to prove
 * the pass (`pass-proof.ts`). What was lost with a host is loaded by a catch-up, and then they are compared
 * again. After any other difference, or if the job asked for verification, another pass lists everything again.
 * The verdict has the counters of the last pass.
 *
 * A free may delete files of the job until the cluster has agreed that the job SUCCEEDED. When a
 * free comes between the comparison and that agreement, the owners count again.
 */
import { fromWireError, toWireError, type WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { invariant } from '../../../../base/invariant.ts';
import type {
  Fit,
  JobCheckpoint,
  KeptFiles,
  PeerTally,
} from '../../../../cluster/state/records/job-record.ts';
import type { Placement } from '../../../../base/model/placement.ts';
import type { PassRef } from '../../protocol.ts';
import type { FailedFile, JobCounters, TaskIncident } from '../../report/job-status.ts';
import { lackOfCapacity, lackOfFiles, lackOfPeers, lackOfSelected } from '../feasibility.ts';
import { InventorySum } from '../progress/counters.ts';
import {
  changingError,
  CHANGED_PASS_MAX_COUNT,
  type Settled,
} from '../../snapshots/settled-listing.ts';
import { RunCheckpoints } from './checkpoint.ts';
import { PassProof, type ProofResult } from './pass-proof.ts';
import type { RunStart, RunView } from './run-contract.ts';
import { isWireError, type RunEffect, type RunEvent } from './run-events.ts';
import { RunOwners } from './run-owners.ts';
import { RunPasses } from './run-passes.ts';
import { PassFreeze } from '../../snapshots/pass-freeze.ts';
import { MOVE_AFTER_MS } from './pass-moves.ts';
import { ALL_FAILED, haveAllFailed } from '../../report/import-failures.ts';

/** `succeeded`: the verdict is not committed yet, and is refused when a free comes first. */
type Phase = 'loading' | 'listing-again' | 'removing' | 'comparing' | 'succeeded' | 'failed';

/** Up to this pass, files that have failed while the owners changed get another one. */
const RETRYING_PASS_MAX = 2;

export class JobRun implements RunView {
  readonly #start: RunStart;
  readonly #owners: RunOwners;
  readonly #passes: RunPasses;
  readonly #proof: PassProof;
  readonly #checkpoints: RunCheckpoints;
  readonly #freeze = new PassFreeze((expected) => {
    this.#emit({ kind: 'freeze', expected, checkpoint: this.#checkpoints.current() });
  });
  #phase: Phase = 'loading';
  /** What the removal after this pass has left. */
  #kept: KeptFiles | undefined;
  /** The pass has got as far as a comparison, so only another one follows its catch-up. */
  #wasCompared = false;
  #nowMs = 0;
  #enoughPeersMs = -1;
  /** Of a snapshot: its files, and how many passes the store has outdated. */
  #settled: Settled | undefined;
  #changedCount = 0;
  #effects: RunEffect[] = [];

  constructor(start: RunStart) {
    const emit = this.#emit.bind(this);
    const owners = new RunOwners({
      start,
      emit,
      onPlacement: (placement, hasChanged) => {
        this.#passes.current.setPlacement(placement);
        if (!hasChanged) return;
        this.#passes.disturb();
        if (this.#phase !== 'loading') this.#proof.startOver(this.#nowMs);
      },
    });
    const passes = new RunPasses({ start, owners, emit, failJob: this.#fail.bind(this) });
    this.#start = start;
    this.#owners = owners;
    this.#passes = passes;
    this.#proof = new PassProof({ start, owners, passes, emit });
    this.#checkpoints = new RunCheckpoints({ start, owners, passes, emit });
  }

  get state(): 'RUNNING' | 'VERIFYING' {
    const isPassOver = ['listing-again', 'removing', 'comparing'].includes(this.#phase);
    const { isCatchingUp, isSettled } = this.#passes;
    return this.pass > 1 || isPassOver || (isCatchingUp && isSettled) ? 'VERIFYING' : 'RUNNING';
  }
  get pass(): number {
    return this.#passes.number;
  }
  /** Guests copy such a pass when it is frozen, and others before their comparison. */
  get willFreeze(): boolean {
    return this.#start.freezes === true && this.#passes.window.settled.failedFiles === 0;
  }
  get fit(): Fit | undefined {
    return this.#passes.fit;
  }
  get listingDone(): boolean {
    return this.#passes.listingDone;
  }
  /** The owners as the run uses them. */
  get placement(): Placement {
    return this.#owners.placement;
  }
  get counters(): JobCounters {
    return this.#passes.counters;
  }
  /** Of this pass, settled or not. */
  get listedBytes(): number {
    return this.#passes.window.listedBytes;
  }
  get retryQueueLength(): number {
    return this.#passes.current.retryQueueLength;
  }
  get tallies(): ReadonlyMap<PeerId, PeerTally> {
    return this.#passes.tallies;
  }
  get failures(): readonly FailedFile[] {
    return this.#passes.failures;
  }
  get failedTasks(): readonly TaskIncident[] {
    return this.#passes.incidents.failedTasks;
  }
  get retryingTasks(): readonly TaskIncident[] {
    return this.#passes.incidents.retryingTasks;
  }
  get refusal(): WireError | undefined {
    return this.#passes.current.refusal;
  }
  get pausedUntilMs(): number {
    return this.#passes.current.pausedUntilMs;
  }
  get passRef(): PassRef {
    return this.#passes.ref;
  }
  /** Listed files in memory: see `windowFiles`. */
  get windowFileCount(): number {
    return this.#passes.current.window.length;
  }
  /** See `windowUnits`. */
  get openUnitCount(): number {
    return this.#passes.current.openUnitCount;
  }
  get missedPeers(): readonly PeerId[] {
    return [...(this.#owners.placement.missed ?? []), ...this.#awaitedPeers()];
  }
  outCountOf(peer: PeerId): number {
    return this.#passes.current.outCountOf(peer);
  }

  /** The silent owners that the run waits for. Empty when it can go on without them. */
  #awaitedPeers(): readonly PeerId[] {
    if (this.#phase === 'loading') return this.#passes.current.awaitedPeers;
    return this.#phase === 'comparing' ? this.#proof.awaitedPeers : [];
  }

  /** Processes one event. The effects must be performed in order. */
  handle(event: RunEvent, nowMs: number): readonly RunEffect[] {
    this.#nowMs = nowMs;
    if (this.#enoughPeersMs < 0) this.#enoughPeersMs = nowMs;
    this.#effects = [];
    // Events are also processed after success: a free may make the run compare again, and it needs
    // the current state for that.
    if (this.#phase !== 'failed') {
      this.#take(event, nowMs);
      if (event.kind !== 'give-way') this.#pump();
    }
    return this.#effects;
  }

  #take(event: RunEvent, nowMs: number): void {
    const { current: pass } = this.#passes;
    const isLoading = this.#phase === 'loading';
    switch (event.kind) {
      case 'placement':
        this.#owners.take(event.placement, this.pass === 1 && isLoading, this.listedBytes, nowMs);
        return;
      case 'peer-lost':
        pass.losePeer(event.peer);
        this.#passes.disturb();
        this.#proof.forget(event.peer);
        this.#freeze.forget();
        // Leases that it had ended may be back.
        if (this.#phase === 'comparing' && this.#owners.moves.hasMoved) this.#beginComparison();
        return;
      case 'list-failed':
        this.#passes.noteFileWithoutRoom(event.error);
        this.#fail(event.error);
        return;
      case 'results':
        if (this.#passes.takeResults(event.from, event.frame, nowMs) && !isLoading)
          this.#proof.startOver(nowMs);
        return;
      case 'inventory':
        if (event.pass === this.pass && this.#phase === 'comparing' && !isWireError(event.reply))
          this.#follow(this.#proof.take(event.from, event.reply, event.afterFree));
        return;
      case 'moved':
        if (!isWireError(event.reply))
          for (const peer of event.reply.fullPeers) pass.fullPeers.add(peer);
        this.#owners.moves.take(event.from, event.round, event.reply, nowMs);
        return;
      case 'checkpointed':
        this.#checkpoints.takeCommitted();
        return;
      case 'give-way':
        this.#checkpoints.commit(this.state, nowMs);
        return;
      case 'removal-ended':
        this.#kept = event.kept;
        this.#beginComparison();
        return;
      case 'listed-again':
        this.#takeListing(event.settled);
        return;
      case 'frozen':
        this.#afterFreeze(this.#freeze.take(event.expected, event.error));
        return;
      case 'freed':
        // The cluster refuses the SUCCEEDED that was sent before this free.
        if (this.#proof.comparison.takeFree(event) && this.#phase === 'succeeded')
          this.#phase = 'comparing';
        return;
      case 'tick':
        pass.tick(nowMs);
        this.#owners.replaceSilent(() => this.#awaitedPeers(), this.#phase === 'comparing', nowMs);
        this.#reviewSpares();
        return;
      default:
        this.#passes.take(event, nowMs);
    }
  }

  /** Does everything that the current state allows. */
  #pump(): void {
    if (this.#isFinished()) return;
    if (this.#phase === 'loading') {
      this.#checkFeasible();
      if (this.#isFinished()) return;
      this.#passes.pump(this.#nowMs);
      if (this.#passes.current.isSettled) this.#endPass();
      else if (this.#start.spec.from && haveAllFailed(this.#passes.window.settled))
        this.#fail(ALL_FAILED);
    } else {
      this.#passes.current.settleWhatIsOver();
    }
    if (this.#phase === 'comparing' && this.#start.inheritsCount) this.#checkFeasible();
    this.#move();
    if (this.#phase === 'comparing') this.#compare();
    if (!this.#isFinished() && this.#checkpoints.isDue(this.#nowMs))
      this.#checkpoints.commit(this.state, this.#nowMs);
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
    const { spec, limits, inheritsCount, advisesFit = false } = this.#start;
    const { placement } = this.#owners;
    const tooFew = lackOfPeers(spec, placement, inheritsCount);
    if (!tooFew) this.#enoughPeersMs = this.#nowMs;
    const hasWaited =
      this.#nowMs - this.#enoughPeersMs > (inheritsCount ? MOVE_AFTER_MS : limits.replicaWaitMs);
    const error =
      tooFew && hasWaited ? tooFew : lackOfCapacity(spec, this.listedBytes, placement, advisesFit);
    if (error) this.#fail(error);
  }

  #reviewSpares(): void {
    const { window, catchUpCount } = this.#passes;
    const losses =
      this.#phase === 'loading' ? { holders: window.holders, catchUpCount } : undefined;
    this.#owners.reviewSpares(window.listedBytes, losses, this.#nowMs);
  }

  #move(): void {
    const passes = this.#passes;
    this.#owners.move((ask) => {
      const fullPeers = [...passes.current.fullPeers];
      return { ...passes.ref, ...ask, fullPeers, options: passes.moveOptions };
    }, this.#nowMs);
  }

  // --- what follows a pass ---

  #endPass(): void {
    const { window, incidents } = this.#passes;
    const { verify, snapshot, from } = this.#start.spec;
    invariant(window.isBalanced(), 'counters of settled files do not add up');
    if (this.#needsAnotherPass() || (verify && this.pass === 1)) {
      this.#nextPass();
      return;
    }
    const { whole, settled } = window;
    if (this.#wasCompared) {
      this.#beginComparison();
    } else if (snapshot && whole && settled.failedFiles === 0) {
      this.#phase = 'listing-again';
      this.#emit({ kind: 'list-again', whole });
    } else if (snapshot && !from && incidents.failures.some(isOfChange)) {
      this.#takeListing(undefined);
    } else {
      this.#beginRemoval();
    }
  }

  /** Whether the owners have changed and moves cannot make up for that, or a snapshot lacks its sum. */
  #needsAnotherPass(): boolean {
    const { whole, settled } = this.#passes.window;
    if (!this.#owners.moves.hasMoved) return this.#start.spec.snapshot === true && !whole;
    if (settled.failedFiles > 0) return this.pass <= RETRYING_PASS_MAX;
    return whole === undefined;
  }

  #takeListing(settled: Settled | undefined): void {
    this.#settled = settled;
    const empty = settled && lackOfFiles(this.#start.spec, this.#passes.window.settled);
    if (empty) this.#fail(empty);
    else if (settled) this.#beginRemoval();
    else if (++this.#changedCount < CHANGED_PASS_MAX_COUNT) this.#nextPass();
    else this.#fail(changingError(this.#start.spec));
  }

  #beginRemoval(): void {
    if (this.#start.removesDeleted !== true) {
      this.#beginComparison();
      return;
    }
    this.#phase = 'removing';
    this.#emit({ kind: 'remove-deleted' });
  }

  #beginComparison(): void {
    this.#wasCompared = true;
    this.#phase = 'comparing';
    this.#proof.startOver(this.#nowMs);
  }

  #compare(): void {
    // A round that has failed for the spare copies is repeated without them.
    this.#reviewSpares();
    if (this.#needsAnotherPass()) this.#nextPass();
    else this.#follow(this.#proof.step(this.#nowMs));
  }

  #follow(finding: ProofResult | undefined): void {
    if (finding?.kind === 'held') this.#succeedOrFail(finding.expected);
    else if (finding?.kind === 'failed') this.#fail(finding.error);
    else if (finding?.kind === 'lacking' && this.#passes.catchUp()) this.#load();
    else if (finding) this.#nextPass();
  }

  #afterFreeze(next: ReturnType<PassFreeze['take']>): void {
    if (next === 'compare') this.#beginComparison();
    else if (next) this.#fail(next);
  }

  #nextPass(): void {
    this.#owners.beginPass();
    this.#passes.next();
    this.#kept = undefined;
    this.#wasCompared = false;
    this.#load();
  }

  /** Starts the pass or the catch-up that was just opened. */
  #load(): void {
    this.#proof.reset();
    this.#freeze.forget();
    this.#checkpoints.hurry();
    this.#phase = 'loading';
    this.#passes.pump(this.#nowMs);
  }

  // --- the verdict ---

  #succeedOrFail(expected: JobCheckpoint['expected']): void {
    this.#passes.lastCounters = undefined;
    const { failedFiles } = this.#passes.window.settled;
    const error: WireError | undefined =
      failedFiles > 0
        ? { code: 'partially_failed', message: 'Job partially failed.' }
        : lackOfSelected(this.#start.spec, this.#owners.placement);
    if (error) {
      this.#fail(error);
      return;
    }
    if (this.#start.freezes && !this.#freeze.ensure(expected)) return;
    const combined = new InventorySum();
    for (const sum of Object.values(expected)) combined.addAll(new InventorySum(sum));
    this.#finish(
      { state: 'SUCCEEDED', digest: combined.toJSON().digest, ...this.#settled },
      expected,
    );
  }

  #fail(error: WireError): void {
    const failure = toWireError(fromWireError(error));
    this.#finish({ state: 'FAILED', failure });
  }

  #finish(
    verdict: Omit<Extract<RunEffect, { kind: 'finish' }>, 'kind' | 'checkpoint' | 'afterFree'>,
    expected = this.#passes.window.expected(),
  ): void {
    if (this.#isFinished()) return;
    const kept = this.#kept;
    const checkpoint = { ...this.#checkpoints.final(), expected, ...(kept && { kept }) };
    const { missed } = this.#owners.placement;
    if (missed) this.#emit({ kind: 'displaced', missed: [...missed] });
    const afterFree = this.#proof.comparison.lastFree;
    this.#emit({ kind: 'finish', ...verdict, checkpoint, afterFree });
    this.#phase = verdict.state === 'SUCCEEDED' ? 'succeeded' : 'failed';
  }
}

/** Whether the file was deleted or replaced after it was listed. */
function isOfChange({ code }: FailedFile): boolean {
  return code === 'ufs_not_found' || code === 'ufs_changed';
}
