/**
 * Keeps this peer from being the only one with a part of a snapshot, which the store may not have any more.
 *
 * Repair waits for a new ring and for the first home of a file. A rescue waits for neither: each peer looks
 * after what it holds itself (`rescue-round.ts`), so it works after any sequence of losses that has left
 * one copy, and without a quorum.
 *
 * A peer that stops refuses to keep anything from the moment of its signal, and only then looks for other
 * holders. So of two holders that stop together, at least one finds that it has the last copy.
 */
import { errorFields, RingloadError } from '../../base/errors.ts';
import { StopController, unlessAborted } from '../../base/stop-signal.ts';
import type { KeptSnapshot } from './kept-snapshots.ts';
import { Patrol } from './patrol.ts';
import { RescueRound, type RescueOptions, type Tally } from './rescue-round.ts';

/** So many rounds wait for an owner that does not respond and is not suspect: it may be restarting. */
const PATIENT_ROUND_COUNT = 4;
/** Of the time for a handover. In the rest, what is left is only counted. */
const COPYING_SHARE = 0.9;

export class Rescue {
  readonly #options: RescueOptions;
  readonly #patrol: Patrol;
  #isStopping = false;

  constructor(options: RescueOptions) {
    this.#options = options;
    this.#patrol = new Patrol({
      ...options,
      round: async (failureCount, signal) => {
        const isPatient = failureCount < PATIENT_ROUND_COUNT;
        const round = new RescueRound(options, { isPatient, signal, copying: signal });
        await round.run(options.snapshots());
        for (const [{ root, id }, { savedCount }] of round.tallies) {
          const fields = { path: root, snapshot: id, segments: savedCount };
          if (savedCount > 0) options.logger.info('last copies of a snapshot doubled', fields);
        }
        return [...round.tallies.values()].every(isSafe);
      },
    });
  }

  /** Settles when the round that runs has ended. */
  get round(): Promise<unknown> {
    return this.#patrol.round;
  }

  request(isInOrder?: boolean): void {
    this.#patrol.request(isInOrder);
  }

  close(): void {
    this.#patrol.close();
  }

  /**
   * Runs a request on which another peer will count as a copy.
   * @throws overloaded if this peer is stopping by the end of it: its handover may have missed the copy
   */
  async take<T>(store: () => Promise<T>): Promise<T> {
    this.#refuseIfStopping();
    const result = await store();
    this.#refuseIfStopping();
    return result;
  }

  /**
   * Gives what no other peer keeps to peers that stay, and logs what it could not. Never rejects.
   * @returns the snapshots of which this peer may still have the only copy of something
   */
  async handOver(limitMs: number): Promise<KeptSnapshot[]> {
    const { clock, snapshots, placement, logger } = this.#options;
    this.#isStopping = true;
    this.close();
    if (placement().members.length < 2) return [];
    const [signal, copying] = [new StopController(), new StopController()];
    const timers = [
      clock.setTimer(COPYING_SHARE * limitMs, () => copying.abort()),
      clock.setTimer(limitMs, () => signal.abort()),
    ];
    const round = new RescueRound(this.#options, { isLeaving: true, signal, copying });
    const seen = new Set<string>();
    try {
      // A load may publish a further one meanwhile.
      for (let fresh = snapshots(); fresh.length > 0;) {
        for (const { space } of fresh) seen.add(space);
        await unlessAborted(round.run(fresh), signal);
        fresh = snapshots().filter(({ space }) => !seen.has(space));
      }
    } catch (thrown) {
      if (!signal.aborted) logger.warn('check of snapshots not finished', errorFields(thrown));
    }
    for (const timer of timers) timer.cancel();
    const reason = copying.aborted ? 'the time is over' : 'no other peer has taken them';
    for (const [snapshot, tally] of round.tallies) this.#tell(snapshot, tally, reason);
    return [...round.tallies].flatMap(([snapshot, tally]) => (isSafe(tally) ? [] : [snapshot]));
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
    if (this.#isStopping) throw new RingloadError('overloaded', 'this peer is stopping');
  }
}

function isSafe({ isChecked, leftCount, leftRecordCount }: Tally): boolean {
  return isChecked && leftCount + leftRecordCount === 0;
}
