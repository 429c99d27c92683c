/**
 * The passes of a run: opens one after the other, hands the current one its events, and keeps what outlasts a
 * pass: the counters of the last one, the incidents and the owners' tallies. Pure.
 */
import type { WireError } from '../../../../base/errors.ts';
import type { PeerId } from '../../../../base/ids.ts';
import { unreachable } from '../../../../base/invariant.ts';
import type { Fit, PeerTally } from '../../../../cluster/state/records/job-record.ts';
import type { MoveOptions, PassRef, ResultFrame } from '../../protocol.ts';
import type { FailedFile, JobCounters } from '../../report/job-status.ts';
import { FileWindow } from '../pass/file-window.ts';
import { Pass } from '../pass/pass.ts';
import { countersFrom, updateTally, withWorkOf, workOf, ZERO_TALLY } from '../progress/counters.ts';
import { IncidentLog } from '../progress/incident-log.ts';
import { moveOptionsOf } from '../tasks/task-batch.ts';
import type { RunStart } from './run-contract.ts';
import type { PassEvent, RunEffect } from './run-events.ts';
import type { RunOwners } from './run-owners.ts';

const NOTHING_REPORTED: PeerTally = { generation: 0, previous: ZERO_TALLY, current: ZERO_TALLY };

export interface RunPassesOptions {
  readonly start: RunStart;
  readonly owners: RunOwners;
  readonly emit: (effect: RunEffect) => void;
  readonly failJob: (error: WireError) => void;
}

export class RunPasses {
  number: number;
  current: Pass;
  fit: Fit | undefined;
  /** Final counters of the previous pass, while they are shown. */
  lastCounters: Readonly<Record<string, number>> | undefined;
  readonly tallies: Map<PeerId, PeerTally>;
  readonly incidents = new IncidentLog();
  readonly #options: RunPassesOptions;
  /** Objects that did not match their checksums in this run, by path and version. */
  readonly #corrupt = new Set<string>();

  constructor(options: RunPassesOptions) {
    const { checkpoint, ref, firstTaskId = 1 } = options.start;
    this.#options = options;
    this.number = checkpoint?.pass ?? 1;
    this.fit = checkpoint?.fit;
    this.lastCounters = checkpoint?.lastPassCounters;
    this.tallies = new Map(Object.entries(checkpoint?.tallies ?? {}) as [PeerId, PeerTally][]);
    this.incidents.restore(checkpoint?.failures ?? [], checkpoint?.lastPassFailures ?? []);
    const window = new FileWindow({
      counters: countersFrom(checkpoint?.counters ?? {}),
      expected: checkpoint?.expected ?? {},
      cursor: checkpoint?.cursor,
      whole: checkpoint?.moves?.run === ref.run ? checkpoint.moves.whole : undefined,
    });
    const listingDone = checkpoint?.listingDone ?? false;
    this.current = this.#open({ window, listingDone, firstTaskId });
    for (const peer of checkpoint?.fullPeers ?? []) this.current.fullPeers.add(peer);
  }

  get window(): FileWindow {
    return this.current.window;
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
    return moveOptionsOf(this.#options.start.spec, this.fit?.evictsLoaded === false);
  }

  take(event: PassEvent, nowMs: number): void {
    const pass = this.current;
    switch (event.kind) {
      case 'fitted':
        this.fit = event.fit;
        return;
      case 'page':
        return pass.takePage(event.page);
      case 'inherited':
        return this.window.inherit(event.inherited);
      case 'stat':
        return pass.takeStat(event.path, event.found);
      case 'checksum':
        return pass.takeChecksum(event);
      case 'discarded':
        return pass.takeDiscarded(event.path);
      case 'hashed':
        return pass.takeHash(event.id, event.reply, nowMs);
      case 'recorded':
        return pass.takeRecorded(event.path, event.error);
      case 'batch-taken':
        // A peer that ends before its first report must not look as if it had read nothing.
        if (!this.tallies.has(event.to)) this.tallies.set(event.to, NOTHING_REPORTED);
        return pass.batchTaken(event.to, event);
      case 'batch-failed':
        return pass.batchFailed(event.to, event.taskIds, nowMs);
      case 'removed':
        this.window.settled.removedFiles += event.count;
        return;
      default:
        unreachable(event);
    }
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
    this.current = this.#open({
      window: new FileWindow({ counters: workOf(settled), expected: {}, cursor: undefined }),
      listingDone: false,
      firstTaskId: this.current.nextTaskId,
    });
  }

  #open(options: { window: FileWindow; listingDone: boolean; firstTaskId: number }): Pass {
    const { start, owners, emit, failJob } = this.#options;
    const { ref, spec, limits, accepts, random } = start;
    const { placement } = owners;
    return new Pass({
      spec,
      accepts,
      random,
      limits,
      placement,
      ...options,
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
    });
  }
}
