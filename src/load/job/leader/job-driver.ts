/**
 * Drives one job run on the leader. It passes events to the pure run, and the effects that the run
 * returns to the modules in `effects/`. While its term lasts, it is the only writer of the job's
 * checkpoints. It stops when a commit fails because this peer was deposed or the run is over.
 */
import type { Timer } from '../../../base/clock.ts';
import { toRingloadError, type WireError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoint.ts';
import type { PeerId } from '../../../base/ids.ts';
import type { FreeRecord } from '../../../cluster/state/records/frees.ts';
import type { Placement } from '../../../base/model/placement.ts';
import type { ResultFrame } from '../protocol.ts';
import { TaskSignals } from '../task-signals.ts';
import { Attempts } from './attempts.ts';
import { commitCheckpoint, commitVerdict } from './effects/commits.ts';
import type { DriverOptions, EffectContext } from './effects/effect-context.ts';
import { askChecksum, stat } from './effects/look-ups.ts';
import { askInventory, askToMove, discard, hash, record, send } from './effects/owner-orders.ts';
import { PassNumbers } from './effects/pass-numbers.ts';
import { DeletedRoom } from './effects/deleted-room.ts';
import { PassPages } from './effects/pass-pages.ts';
import { markForGuests, removeDeleted } from './effects/removal.ts';
import { JobLister } from './job-lister.ts';
import { Standstill } from './progress/standstill.ts';
import { type Bottlenecks, BottleneckWatch } from './progress/bottleneck-watch.ts';
import { JobRun } from './run/job-run.ts';
import type { RunView } from './run/run-contract.ts';
import type { RunEffect, RunEvent } from './run/run-events.ts';
import { GuestWait } from './effects/guest-wait.ts';
import type { GuestTally } from '../../../cluster/state/records/job-record.ts';
import { mayLackFreesAfter } from '../../../cluster/state/apply/apply-free.ts';
import { freeze } from '../snapshots/freeze.ts';

const TICK_MS = 100;
const REFUSAL_LOG_INTERVAL_MS = 60_000;

export class JobDriver {
  readonly #options: DriverOptions;
  readonly #run: JobRun;
  readonly #signals = new TaskSignals();
  readonly #attempts: Attempts;
  readonly #lister: JobLister;
  readonly #context: EffectContext;
  readonly #numbers = new PassNumbers(() => this.#options.takeNumber());
  readonly #pages: PassPages;
  readonly deletedRoom: DeletedRoom;
  readonly standstill = new Standstill();
  readonly #bottlenecks = new BottleneckWatch();
  #placement: Placement;
  #lastFree: number;
  /** By the store's error code, so that a failed source of credentials does not hide the store's refusal. */
  readonly #refusalLoggedMs = new Map<unknown, number>();
  #timer: Timer | undefined;

  constructor(options: DriverOptions) {
    this.#options = options;
    this.#placement = options.start.placement;
    this.#run = new JobRun({ ...options.start, removesDeleted: !options.start.spec.from });
    this.#lastFree = options.start.lastFree ?? 0;
    const { clock, random, logger, stores, start } = options;
    this.#attempts = new Attempts({ clock, random, limits: start.limits });
    this.#lister = new JobLister({
      spec: start.spec,
      stores,
      attempts: this.#attempts,
      signals: this.#signals,
      clock,
      logger,
      isCached:
        options.isFirstLoad || start.spec.reload || start.spec.metadataOnly
          ? undefined
          : options.isCached,
      lockFiles: options.lockFiles,
      splits: options.splits,
      keeper: options.keeper,
    });
    this.#context = {
      options,
      guests: this.#guestWaitFor(start.spec),
      run: this.#run,
      numbers: this.#numbers,
      lister: this.#lister,
      attempts: this.#attempts,
      signals: this.#signals,
      placement: () => this.#placement,
      dispatch: this.#dispatch.bind(this),
      giveUp: this.#giveUp.bind(this),
    };
    this.#pages = new PassPages(this.#context);
    this.deletedRoom = new DeletedRoom(this.#context);
    this.#tick();
  }

  get view(): RunView {
    return this.#run;
  }

  /** What is left of the longest wait that a store has announced to this run; 0 if none. */
  get storeWaitMs(): number {
    return Math.max(this.#attempts.waitMs, this.#run.pausedUntilMs - this.#options.clock.nowMs());
  }

  /** Why the store refuses the credentials, while the run waits for new ones. */
  get refusal(): WireError | undefined {
    return this.#run.refusal ?? this.#attempts.refusal;
  }

  /** Why the leader's own requests to the store fail, while it tries them again. */
  get setback(): WireError | undefined {
    return this.#attempts.setback;
  }

  get awaitsMarker(): boolean {
    return this.#pages.awaitsMarker;
  }

  get bottlenecks(): Bottlenecks {
    return this.#bottlenecks;
  }

  /** Once the ring has all files. */
  get guests(): GuestTally | undefined {
    return this.#context.guests?.tally;
  }

  get run(): number {
    return this.#options.start.ref.run;
  }

  setPlacement(placement: Placement): void {
    this.#placement = placement;
    this.#dispatch({ kind: 'placement', placement });
  }

  losePeer(peer: PeerId): void {
    this.#dispatch({ kind: 'peer-lost', peer });
  }

  /** @param lastFree number of the newest free that names the job */
  takeFrees(lastFree: number, frees: readonly FreeRecord[]): void {
    if (lastFree <= this.#lastFree) return;
    const since = Math.max(this.#lastFree, this.#options.afterChange ?? 0);
    const news = frees.filter(({ number }) => number > this.#lastFree && number <= lastFree);
    // The cluster remembers a limited number of frees. A forgotten one may have covered any path.
    const isTouched =
      mayLackFreesAfter(frees, since) || news.some(({ path }) => this.#lister.isTouchedBy(path));
    this.#lastFree = lastFree;
    this.#dispatch({ kind: 'freed', number: lastFree, touches: isTouched });
  }

  /** False when the frame belongs to another run or term. The sender may then discard it. */
  takeResults(from: PeerId, frame: ResultFrame): boolean {
    const { run, term } = this.#options.start.ref;
    if (this.#signals.isAborted || frame.run !== run || frame.term !== term) return false;
    failpoint('job.results.received');
    this.#bottlenecks.hear(from, frame.bottleneck, this.#options.clock.nowMs(), frame.setting);
    this.#dispatch({ kind: 'results', from, frame });
    return true;
  }

  /** Stops with a checkpoint, so that a job also gets on in turns that are shorter than their interval. */
  giveWay(): void {
    this.#dispatch({ kind: 'give-way' });
    this.stop();
  }

  /** Stops without a verdict, because the run was stopped or another leader takes over. */
  stop(): void {
    if (this.#signals.isAborted) return;
    this.#timer?.cancel();
    this.#context.guests?.stop();
    this.#signals.abort(new Error('the driver of the job stopped'));
  }

  #guestWaitFor(spec: DriverOptions['start']['spec']): GuestWait | undefined {
    const awaitGuests = spec.from ? undefined : this.#options.guests(spec);
    return awaitGuests && new GuestWait(() => markForGuests(this.#context), awaitGuests);
  }

  #tick(): void {
    this.#dispatch({ kind: 'tick' });
    if (this.#signals.isAborted) return;
    this.#logRefusal();
    const { awaitsMarker } = this;
    const awaitsStore = (this.#pages.isListing && !awaitsMarker) || this.storeWaitMs > 0;
    if (awaitsMarker) this.standstill.forget();
    else this.standstill.update(this.#run, this.#options.clock.nowMs());
    this.#bottlenecks.update(this.#run, awaitsStore, this.#options.clock.nowMs());
    this.#timer = this.#options.clock.setTimer(TICK_MS, () => {
      this.#tick();
    });
  }

  #logRefusal(): void {
    const { refusal } = this;
    const { clock, logger } = this.#options;
    if (!refusal) return;
    const cause = refusal.details?.['s3Code'];
    const loggedMs = this.#refusalLoggedMs.get(cause) ?? -Infinity;
    if (clock.nowMs() - loggedMs < REFUSAL_LOG_INTERVAL_MS) return;
    this.#refusalLoggedMs.set(cause, clock.nowMs());
    const fields = { code: refusal.code, reason: refusal.message };
    logger.warn('the credentials do not work, and the job waits for new ones', fields);
  }

  #dispatch(event: RunEvent): void {
    if (this.#signals.isAborted) return;
    try {
      for (const effect of this.#run.handle(event, this.#options.clock.nowMs())) {
        void this.#perform(effect).catch((thrown: unknown) => {
          this.#giveUp(thrown);
        });
      }
    } catch (thrown) {
      this.#giveUp(thrown);
    }
  }

  #giveUp(thrown: unknown): void {
    if (this.#signals.isAborted) return;
    const error = toRingloadError(thrown);
    this.#options.logger.warn('driver of the job stops', {
      code: error.code,
      reason: error.message,
    });
    this.stop();
    this.#options.onGiveUp(error);
  }

  async #perform(effect: RunEffect): Promise<void> {
    const context = this.#context;
    const { owners, failures, logger, onDisplaced } = this.#options;
    switch (effect.kind) {
      case 'list':
        return this.#numbers.before(this.#run.pass, () => this.#pages.next(effect));
      case 'list-lacking':
        return this.#numbers.before(this.#run.pass, () => this.#pages.lacking(effect));
      case 'list-again':
        return this.#pages.again(effect);
      case 'remove-deleted':
        return removeDeleted(context);
      case 'stat':
        return this.#signals.runAbortable((signal) => stat(context, effect, signal));
      case 'ask-checksum':
        return this.#signals.runAbortable((signal) => askChecksum(context, effect.object, signal));
      case 'send':
        return send(context, effect);
      case 'discard':
        return discard(context, effect);
      case 'hash':
        return hash(context, effect);
      case 'record':
        return record(context, effect);
      case 'ask-inventory':
        // The cluster may have got its first guest since the start. The load does not wait for its copies.
        context.guests ??= this.#guestWaitFor({ ...this.#options.start.spec, on: [] });
        if (this.#run.willFreeze) return askInventory(context, effect);
        if (context.guests && !(await context.guests.before(effect, this.#run.passRef))) return;
        return askInventory(context, effect);
      case 'freeze':
        return this.#signals.runAbortable((signal) => freeze(context, effect, signal));
      case 'ask-to-move':
        return askToMove(context, effect);
      case 'contend':
        return this.#options.contend?.(effect);
      case 'recall':
        owners.recall(effect.to, effect.recall);
        return;
      case 'file-failed':
        failures.append(effect.failure);
        return;
      case 'displaced':
        logger.info('other peers stand in for owners that do not respond', {
          peers: effect.missed.join(' '),
        });
        onDisplaced();
        return;
      case 'checkpoint':
        return commitCheckpoint(context, effect);
      case 'finish':
        if (await this.#signals.runAbortable((signal) => commitVerdict(context, effect, signal)))
          this.stop();
    }
  }
}
