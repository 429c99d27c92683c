/**
 * Goes through a pass of a load without loading: the real pass lists, filters, places and assigns,
 * and owners tell what they would do with their tasks. So a plan has no rules of its own.
 *
 * Memory is bounded by the windows of the pass, whatever the size of the listing.
 */
import { RingloadError } from '../../../base/errors.ts';
import type { PeerId, Term, JobId } from '../../../base/ids.ts';
import type { Random } from '../../../base/random.ts';
import type { Fit } from '../../../cluster/state/records/job-record.ts';
import { FileWindow } from '../leader/pass/file-window.ts';
import { IncidentLog } from '../leader/progress/incident-log.ts';
import { Pass } from '../leader/pass/pass.ts';
import type { RunLimits } from '../leader/run/run-contract.ts';
import type { RunEffect } from '../leader/run/run-events.ts';
import { withoutPeers } from '../placement.ts';
import type { Placement } from '../../../base/model/placement.ts';
import type { PassRef, TaskBatch } from '../protocol.ts';
import type { FailedFile, JobCounters } from '../report/job-status.ts';
import type { FileFilter } from '../spec/file-filter.ts';
import type { JobSpec } from '../spec/spec.ts';
import type { JobPage } from '../listing/root-pages.ts';

/** What an owner would do with a task: `held` has nothing to do for it. */
export type PlannedTask = 'held' | 'stored';

export interface PlannedPassOptions {
  readonly spec: JobSpec;
  readonly accepts: FileFilter;
  readonly fit: () => Fit | undefined;
  readonly placement: Placement;
  readonly limits: RunLimits;
  readonly random: Random;
  /** @throws RingloadError when nothing can be listed. */
  readonly list: (after: string | undefined, limit: number) => Promise<JobPage>;
  /** The responses for the tasks of the batch, in their order. Never rejects. */
  readonly ask: (to: PeerId, batch: TaskBatch) => Promise<readonly PlannedTask[]>;
}

export interface PassOutcome {
  /** Of the files up to `cursor`. */
  readonly counters: JobCounters;
  readonly cursor: string | undefined;
  /** False: the pass was ended before the end of the listing. */
  readonly isWhole: boolean;
  /** Questions to the store for the checksums of objects. */
  readonly checksumCount: number;
  /** The newest ones. */
  readonly failures: readonly FailedFile[];
  /** Silent owners for which other peers stand in. */
  readonly missedPeers: readonly PeerId[];
}

/** No job has this name: owners lease nothing for it. */
const NO_JOB: PassRef = { jobId: 'plan' as JobId, run: 1, term: 0 as Term, pass: 1 };
/**
 * Tasks that wait for the response of one owner. More than a load has, because nothing is moved: a batch
 * costs a round trip.
 */
const WINDOW = { windowTasks: 4096, windowBytes: Number.MAX_SAFE_INTEGER };
const BATCH_SIZE = 1000;

export class PlannedPass {
  readonly #options: PlannedPassOptions;
  readonly #pass: Pass;
  readonly #incidents = new IncidentLog();
  #placement: Placement;
  #runningCount = 0;
  #checksumCount = 0;
  #isListing = false;
  #isCut = false;
  #end: { readonly resolve: () => void; readonly reject: (thrown: unknown) => void } | undefined;

  constructor(options: PlannedPassOptions) {
    const { spec, limits, placement } = options;
    this.#options = options;
    this.#placement = placement;
    this.#pass = new Pass({
      ...options,
      spec: { ...spec, batchSize: BATCH_SIZE },
      limits: { ...limits, ...WINDOW, batchSize: BATCH_SIZE },
      ref: NO_JOB,
      window: new FileWindow(),
      listingDone: false,
      firstTaskId: 1,
      askPeersFirst: !placement.isInOrder,
      corrupt: new Set(),
      incidents: this.#incidents,
      emit: (effect) => {
        this.#begin(effect);
      },
      failJob: () => undefined,
    });
  }

  /** @throws what `list` throws */
  async run(): Promise<PassOutcome> {
    await new Promise<void>((resolve, reject) => {
      this.#end = { resolve, reject };
      this.#pump();
    });
    const { window } = this.#pass;
    return {
      counters: window.settled,
      cursor: window.cursor,
      isWhole: this.#pass.isSettled,
      checksumCount: this.#checksumCount,
      failures: this.#incidents.failures,
      missedPeers: [...(this.#placement.missed ?? [])],
    };
  }

  /** Lists nothing more, and ends with the files that were listed. */
  cut(): void {
    this.#isCut = true;
    this.#endIfOver();
  }

  #pump(): void {
    // It counts as running, so that a cut from within waits for the batches that it sends.
    this.#runningCount += 1;
    this.#pass.pump(0);
    this.#runningCount -= 1;
    if (this.#runningCount === 0 && !this.#pass.isSettled && !this.#isCut) this.#replaceSilent();
    this.#endIfOver();
  }

  #endIfOver(): void {
    // What was listed is settled in moments, since nothing is moved. Only the store may take long.
    const isCutOff = this.#isCut && this.#runningCount === (this.#isListing ? 1 : 0);
    if (this.#pass.isSettled || isCutOff) this.#end?.resolve();
  }

  /** As the job run does it when nothing else is left to do. */
  #replaceSilent(): void {
    const known = this.#placement.missed ?? new Set();
    const missed = new Set([...known, ...this.#pass.awaitedPeers]);
    if (missed.size === known.size) {
      this.#end?.reject(new RingloadError('internal', 'the plan waits for nothing'));
      return;
    }
    this.#placement = withoutPeers(this.#options.placement, missed);
    this.#pass.setPlacement(this.#placement);
    this.#pump();
  }

  #begin(effect: RunEffect): void {
    this.#runningCount += 1;
    this.#perform(effect).then(
      () => {
        this.#runningCount -= 1;
        this.#pump();
      },
      (thrown: unknown) => {
        this.#end?.reject(thrown);
      },
    );
  }

  async #perform(effect: RunEffect): Promise<void> {
    switch (effect.kind) {
      case 'list':
        if (!this.#isCut) await this.#list(effect.after, effect.limit);
        return;
      case 'send':
        await this.#ask(effect.to, effect.batch);
        return;
      case 'ask-checksum': {
        // The load asks the store; for the plan it is enough to know that it will.
        await Promise.resolve();
        this.#checksumCount += 1;
        const { path, version } = effect.object;
        this.#pass.takeChecksum({ path, version, found: undefined });
        return;
      }
      default:
      // The others follow from failed tasks, and a plan has none.
    }
  }

  async #list(after: string | undefined, limit: number): Promise<void> {
    this.#isListing = true;
    const page = await this.#options.list(after, limit);
    this.#isListing = false;
    if (!this.#isCut) this.#pass.takePage({ page });
  }

  async #ask(to: PeerId, batch: TaskBatch): Promise<void> {
    const responses = await this.#options.ask(to, batch);
    const results = batch.tasks.map(({ id }, position) => {
      const isHeld = responses[position] === 'held';
      return { id, status: isHeld ? 'resident' : 'loaded' } as const;
    });
    this.#pass.batchTaken(to, WINDOW);
    this.#pass.takeResults(to, { results }, 0);
  }
}
