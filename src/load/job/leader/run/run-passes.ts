/**
 * The passes of a run: opens one after the other, hands the current one its events, and keeps what outlasts a
 * pass: the counters of the last one, the incidents and the owners' tallies. A pass rests while a catch-up
 * loads what its settled files lack (`catch-up/catch-up.ts`). Pure.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { unreachable } from '../../../../base/invariant.ts';
import {
  leftOutBy,
  type CatchUpCheckpoint,
  type Fit,
  type JobCheckpoint,
  type MovesCheckpoint,
  type PeerTally,
} from '../../../../cluster/state/records/job-record.ts';
import type { MoveOptions, PassRef, ResultFrame } from '../../protocol.ts';
import type { FailedFile, JobCounters } from '../../report/job-status.ts';
import { CatchUp } from '../catch-up/catch-up.ts';
import { FileWindow } from '../pass/file-window.ts';
import { Pass, type PassOptions } from '../pass/pass.ts';
import { countersFrom, updateTally, withWorkOf, workOf, ZERO_TALLY } from '../progress/counters.ts';
import { IncidentLog } from '../progress/incident-log.ts';
import { moveOptionsOf } from '../tasks/task-batch.ts';
import type { RunStart } from './run-contract.ts';
import type { PassEvent, RunEffect } from './run-events.ts';
import type { RunOwners } from './run-owners.ts';

const NOTHING_REPORTED: PeerTally = { generation: 0, previous: ZERO_TALLY, current: ZERO_TALLY };

/** Another pass follows so many catch-ups. */
const CATCH_UP_MAX_COUNT = 8;

export interface RunPassesOptions {
  readonly start: RunStart;
  readonly owners: RunOwners;
  readonly emit: (effect: RunEffect) => void;
  readonly failJob: (error: WireError) => void;
}

export class RunPasses {
  number: number;
  /** The settled and the open files of the pass. */
  window: FileWindow;
  /** What sends tasks now: the pass, or its catch-up. */
  current: Pass;
  /** Catch-ups that have begun in this pass because the inventories lacked something. */
  catchUpCount: number;
  fit: Fit | undefined;
  /** Final counters of the previous pass, while they are shown. */
  lastCounters: Readonly<Record<string, number>> | undefined;
  readonly tallies: Map<PeerId, PeerTally>;
  readonly incidents = new IncidentLog();
  readonly #options: RunPassesOptions;
  /** Objects that did not match their checksums in this run, by path and version. */
  readonly #corrupt = new Set<string>();
  #catchUp: CatchUp | undefined;
  /** While a catch-up runs: the pass has no more files. */
  #wasSettled = false;
  /** An owner has come or gone since the last catch-up began. */
  #isDisturbed = true;

  constructor(options: RunPassesOptions) {
    const { checkpoint, firstTaskId = 1 } = options.start;
    this.#options = options;
    this.number = checkpoint?.pass ?? 1;
    this.fit = checkpoint?.fit;
    this.lastCounters = checkpoint?.lastPassCounters;
    this.tallies = new Map(Object.entries(checkpoint?.tallies ?? {}) as [PeerId, PeerTally][]);
    this.incidents.restore(checkpoint?.failures ?? [], checkpoint?.lastPassFailures ?? []);
    const { moves, expected, listingDone } = goingOnFrom(options.start);
    this.window = new FileWindow({
      counters: countersFrom(checkpoint?.counters ?? {}),
      expected,
      cursor: checkpoint?.cursor,
      whole: moves?.whole,
      leftOut: leftOutBy(checkpoint),
    });
    this.catchUpCount = moves?.catchUpCount ?? 0;
    this.current = moves?.catchUp
      ? this.#openCatchUp(moves.catchUp, listingDone, firstTaskId)
      : this.#open({ listingDone, firstTaskId });
    for (const peer of checkpoint?.fullPeers ?? []) this.current.fullPeers.add(peer);
  }

  get isCatchingUp(): boolean {
    return this.#catchUp !== undefined;
  }

  get listingDone(): boolean {
    return this.#catchUp ? this.#wasSettled : this.current.listingDone;
  }

  /** Every file of the pass is settled. A catch-up may still load some of them again. */
  get isSettled(): boolean {
    return this.#catchUp ? this.#wasSettled : this.current.isSettled;
  }

  get ref(): PassRef {
    return { ...this.#options.start.ref, pass: this.number };
  }

  /** While a later pass counts files again, these are the final counters of the previous pass. */
  get counters(): JobCounters {
    const { live } = this.window;
    return this.lastCounters ? withWorkOf(countersFrom(this.lastCounters), live) : live;
  }

  get failures(): readonly FailedFile[] {
    return this.lastCounters ? this.incidents.lastPassFailures : this.incidents.failures;
  }

  get moveOptions(): MoveOptions {
    const { start, owners } = this.#options;
    return moveOptionsOf(
      start.spec,
      owners.placement.hasSpares ?? this.fit?.evictsLoaded === false,
    );
  }

  take(event: PassEvent, nowMs: number): void {
    const pass = this.current;
    switch (event.kind) {
      case 'fitted':
        this.fit = event.fit;
        return;
      case 'page':
        pass.takePage(event);
        return;
      case 'stat':
        pass.takeStat(event.path, event.found);
        return;
      case 'checksum':
        pass.takeChecksum(event);
        return;
      case 'discarded':
        pass.takeDiscarded(event.path);
        return;
      case 'hashed':
        pass.takeHash(event.id, event.reply, nowMs);
        return;
      case 'recorded':
        pass.takeRecorded(event.path, event.error);
        return;
      case 'batch-taken':
        // A peer that ends before its first report must not look as if it had read nothing.
        if (!this.tallies.has(event.to)) this.tallies.set(event.to, NOTHING_REPORTED);
        pass.batchTaken(event.to, event);
        return;
      case 'batch-failed':
        pass.batchFailed(event.to, event.taskIds, nowMs);
        return;
      case 'removed':
        this.window.settled.removedFiles += event.count;
        return;
      default:
        unreachable(event);
    }
  }

  /** Does everything that the current state allows. */
  pump(nowMs: number): void {
    this.current.pump(nowMs);
    if (!this.#catchUp || !this.current.isSettled) return;
    this.#catchUp.account();
    this.#catchUp = undefined;
    const { nextTaskId: firstTaskId } = this.current;
    this.#goOnWith(this.#open({ listingDone: this.#wasSettled, firstTaskId }));
    this.current.pump(nowMs);
  }

  /** The owners have changed, or one of them has started again. */
  disturb(): void {
    this.#isDisturbed = true;
  }

  /** Call it when the pass is settled. @returns false if a catch-up would do no better than the last one */
  catchUp(): boolean {
    if (!this.#isDisturbed || this.catchUpCount >= CATCH_UP_MAX_COUNT) return false;
    this.#isDisturbed = false;
    this.catchUpCount += 1;
    this.#goOnWith(this.#openCatchUp({}, true, this.current.nextTaskId));
    return true;
  }

  /** The part of a checkpoint that is about catch-ups. Brings the counters and the sum up to date. */
  checkpointCatchUps(): Pick<MovesCheckpoint, 'catchUp' | 'catchUpCount'> {
    const { catchUpCount } = this;
    this.#catchUp?.account();
    const catchUp = this.#catchUp?.checkpoint;
    return { ...(catchUpCount > 0 && { catchUpCount }), ...(catchUp && { catchUp }) };
  }

  /** @returns true when an owner acknowledged something for the first time. */
  takeResults(from: PeerId, frame: ResultFrame, nowMs: number): boolean {
    this.takeTally(from, frame);
    return frame.pass === this.number && this.current.takeResults(from, frame, nowMs);
  }

  takeTally(from: PeerId, { generation, tally }: Pick<ResultFrame, 'generation' | 'tally'>): void {
    this.tallies.set(from, updateTally(this.tallies.get(from), generation, tally));
  }

  /** Programs look for a lack of room among the failed files, however early it shows. */
  noteFileWithoutRoom({ code, details }: WireError): void {
    const path = details?.['path'];
    if (code !== 'cache_full' || typeof path !== 'string') return;
    const failure = { path, code, message: 'the caches have no room for the files up to this one' };
    const { settled } = this.window;
    settled.listedFiles += 1;
    settled.failedFiles += 1;
    this.incidents.fileFailed(failure);
    this.#options.emit({ kind: 'file-failed', failure });
  }

  next(): void {
    const { settled } = this.window;
    this.lastCounters = { ...settled };
    this.number += 1;
    this.incidents.startPass();
    this.catchUpCount = 0;
    this.#isDisturbed = true;
    this.window = new FileWindow({ counters: workOf(settled), expected: {}, cursor: undefined });
    this.current = this.#open({ listingDone: false, firstTaskId: this.current.nextTaskId });
  }

  #goOnWith(pass: Pass): void {
    for (const peer of this.current.fullPeers) pass.fullPeers.add(peer);
    this.current = pass;
  }

  #openCatchUp(from: CatchUpCheckpoint, isSettled: boolean, firstTaskId: number): Pass {
    const { window, incidents } = this;
    this.#wasSettled = isSettled;
    this.#catchUp = new CatchUp({ ...from, window, incidents, emit: this.#options.emit });
    return this.#open({ ...this.#catchUp.passOptions, firstTaskId });
  }

  #open(options: Partial<PassOptions> & Pick<PassOptions, 'listingDone' | 'firstTaskId'>): Pass {
    const { start, owners, emit, failJob } = this.#options;
    const { ref, spec, limits, accepts, random } = start;
    const { placement } = owners;
    return new Pass({
      spec,
      accepts,
      random,
      limits,
      placement,
      window: this.window,
      ref: this.ref,
      askPeersFirst:
        !placement.isInOrder ||
        this.number > 1 ||
        ref.run > 1 ||
        start.hasStandIns === true ||
        owners.moves.hasMoved,
      fit: () => this.fit,
      incidents: this.incidents,
      corrupt: this.#corrupt,
      emit,
      failJob,
      endsSpares: () => owners.endSpares(),
      ...options,
    });
  }
}

/**
 * What a run can use of its checkpoint. The leases of an earlier run have ended, so a resumed one begins with
 * a catch-up, unless another pass will follow anyway. The store may also have got files after the cursor.
 */
function goingOnFrom({ checkpoint, ref, spec }: RunStart): Pick<
  JobCheckpoint,
  'expected' | 'listingDone'
> & {
  readonly moves?: Omit<MovesCheckpoint, 'run' | 'placements'>;
} {
  if (!checkpoint) return { expected: {}, listingDone: false };
  const { moves, cursor, counters, expected, listingDone } = checkpoint;
  if (moves?.run === ref.run) return checkpoint;
  const { failedFiles, uncomparedFiles } = countersFrom(counters);
  if (!moves?.whole || cursor === undefined || spec.verify || failedFiles + uncomparedFiles > 0)
    return { expected, listingDone };
  return { expected: {}, listingDone: false, moves: { whole: moves.whole, catchUp: {} } };
}
