/**
 * The most urgent duty of repair: this peer must not be the only one with a part of a snapshot, which the store
 * may not have any more.
 *
 * Owners get their copies under a new ring, through the first home of a file.
 * A rescue waits for neither: each peer looks
 * after what it holds itself (`last-copies.ts`), so it works after any sequence of losses that has left
 * one copy, and without a quorum.
 *
 * A peer that stops refuses to keep anything from the moment of its signal, and only then looks for other
 * holders. So of two holders that stop together, at least one finds that it has the last copy.
 */
import { errorFields, RingloadError } from '../../base/errors.ts';
import { StopController, unlessAborted } from '../../base/stop-signal.ts';
import { type KeptSnapshot, keptSnapshots } from '../differences.ts';
import type { Duty } from '../repair-loop.ts';
import type { OwnerWait } from '../spares/owner-wait.ts';
import { LastCopies, type RescueOptions, type Tally } from './last-copies.ts';
import { Turns } from './turns.ts';

/** So many rounds wait for an owner that does not respond and is not suspect: it may be restarting. */
const PATIENT_ROUND_COUNT = 4;
/** Of the time for a handover. In the rest, what is left is only counted. */
const COPYING_SHARE = 0.9;

export class Rescue {
  readonly duty: Duty;
  readonly #options: RescueOptions;
  readonly #stopping = new StopController();
  readonly #turns = new Turns();
  #takenCount = 0;

  constructor(options: RescueOptions & { readonly wait: OwnerWait }) {
    this.#options = options;
    this.duty = options.loop.add({
      isUrgent: true,
      isRoutine: true,
      round: async (failureCount, _signal, hasCause) => {
        // The end of the plan is a cause.
        if (options.away.isRestartPlanned()) return true;
        let tallies: readonly Tally[] = [];
        const isOver = await options.wait.isOverAfter(async () => {
          tallies = await this.#look(failureCount < PATIENT_ROUND_COUNT, hasCause);
          return tallies.some(({ strayCount }) => strayCount > 0);
        });
        // A deferred copy has its next turn when its owner is down.
        return isOver && tallies.every((tally) => isSafe(tally, tally.deferredCount));
      },
    });
  }

  close(): void {
    this.#stopping.abort();
  }

  /**
   * Runs a request on which another peer will count as a copy.
   * @throws overloaded if this peer is stopping by the end of it: its handover may have missed the copy
   */
  async vouch<T>(work: () => Promise<T>): Promise<T> {
    this.#refuseIfStopping();
    const result = await work();
    this.#refuseIfStopping();
    return result;
  }

  /** The same for one that stores or protects the copy. */
  take<T>(store: () => Promise<T>): Promise<T> {
    this.#takenCount += 1;
    return this.vouch(store);
  }

  /**
   * Gives what no other peer keeps to peers that stay, and logs what it could not. Never rejects.
   * @returns the snapshots of which this peer may still have the only copy of something
   */
  async handOver(limitMs: number): Promise<KeptSnapshot[]> {
    const { clock, state, ring, logger } = this.#options;
    this.close();
    if (ring.repairPlacement().members.length < 2) return [];
    const [signal, copying] = [new StopController(), new StopController()];
    const timers = [
      clock.setTimer(COPYING_SHARE * limitMs, () => copying.abort()),
      clock.setTimer(limitMs, () => signal.abort()),
    ];
    const round = new LastCopies(this.#options, {
      isLeaving: true,
      signal,
      copying,
      takenCount: () => 0,
    });
    const seen = new Set<string>();
    try {
      // A load may publish a further one meanwhile.
      for (let fresh = keptSnapshots(state.current.snapshots.values()); fresh.length > 0;) {
        for (const { space } of fresh) seen.add(space);
        await unlessAborted(round.run(fresh), signal);
        fresh = keptSnapshots(state.current.snapshots.values()).filter(
          ({ space }) => !seen.has(space),
        );
      }
    } catch (thrown) {
      if (!signal.aborted) logger.warn('check of snapshots not finished', errorFields(thrown));
    }
    for (const timer of timers) timer.cancel();
    const reason = copying.aborted ? 'the time is over' : 'no other peer has taken them';
    for (const [snapshot, tally] of round.tallies) this.#tell(snapshot, tally, reason);
    return [...round.tallies].flatMap(([snapshot, tally]) => (isSafe(tally) ? [] : [snapshot]));
  }

  async #look(isPatient: boolean, hasCause: boolean): Promise<Tally[]> {
    const { state, logger } = this.#options;
    const [signal, takenCount] = [this.#stopping, (): number => this.#takenCount];
    const round = new LastCopies(this.#options, { isPatient, signal, copying: signal, takenCount });
    const due = this.#turns.due(state.current.snapshots, hasCause);
    await round.run(signal.aborted ? [] : keptSnapshots(due)).catch((thrown: unknown) => {
      if (!signal.aborted) throw thrown;
    });
    for (const [{ root, id }, { savedCount, deferredCount }] of round.tallies) {
      const fields = { path: root, snapshot: id };
      if (savedCount > 0)
        logger.info('last copies of a snapshot doubled', { ...fields, segments: savedCount });
      if (deferredCount > 0)
        logger.info('a snapshot has one copy until a member is back or down: the caches are full', {
          ...fields,
          segments: deferredCount,
        });
    }
    const open = [...round.tallies].filter(([, it]) => !isSafe(it) || it.strayCount > 0);
    this.#turns.settle(
      due,
      open.map(([{ root }]) => root),
    );
    return [...round.tallies.values()];
  }

  #tell({ root, id }: KeptSnapshot, tally: Tally, reason: string): void {
    const { logger } = this.#options;
    const fields = { path: root, snapshot: id, segments: tally.savedCount };
    if (isSafe(tally)) {
      if (tally.savedCount > 0) logger.info('last copies of a snapshot handed over', fields);
      return;
    }
    logger.warn('last copies of a snapshot may stay on this peer: keep its disks', {
      ...fields,
      segmentsLeft: tally.leftCount,
      recordsLeft: tally.leftRecordCount,
      allCounted: tally.isChecked,
      reason,
    });
  }

  #refuseIfStopping(): void {
    if (this.#stopping.aborted) throw new RingloadError('overloaded', 'this peer is stopping');
  }
}

function isSafe({ isChecked, leftCount, leftRecordCount }: Tally, excusedCount = 0): boolean {
  return isChecked && leftCount + leftRecordCount === excusedCount;
}
