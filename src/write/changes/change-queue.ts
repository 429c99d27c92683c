/** Brings the intents and changes of this peer into the log. A group is repeated until a leader takes it. */
import { sleep, within, type Clock, type Timer } from '../../base/clock.ts';
import { toRingloadError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Call } from '../../base/calls/peer-call.ts';
import type { ChangeGroup } from '../../cluster/state/records/changes.ts';
import { ChangeGroups, type ChangeGroupsOptions, type Step } from './change-groups.ts';
import type { Currency } from '../../versions/leases/currency.ts';
import type { LeaderLine } from '../../versions/leases/leader-line.ts';

const RETRY_MS = 50;
const GIVEN_UP_RETRY_MS = 250;
const TICK_MS = 250;
/** How long a step waits at a peer that is not cut off. */
const WAIT_MAX_MS = 15_000;
/** Steps that nobody waits for leave after this time, unless others take them along. */
const RIDE_MS = 10;
const CLOSE_MAX_MS = 500;

export interface ChangeQueueOptions extends Pick<ChangeGroupsOptions, 'nextHead'> {
  readonly calls: { readonly changesAdd: Pick<Call<ChangeGroup>, 'ask'> };
  readonly line: LeaderLine;
  readonly currency: Pick<Currency, 'isCutOff' | 'check' | 'onChange'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class ChangeQueue {
  readonly #options: ChangeQueueOptions;
  readonly #closed = new AbortController();
  readonly #groups: ChangeGroups;
  readonly #waiting = new Set<(isOrdered: boolean) => void>();
  #lastLeft: Promise<void> = Promise.resolve();
  #hasGivenUp = false;
  #patience: Timer | undefined;
  #ride: Timer | undefined;

  constructor(options: ChangeQueueOptions) {
    this.#options = options;
    this.#groups = new ChangeGroups({ ...options, send: (take) => this.#send(take) });
    const waitAgain = (): void => {
      if (!this.#hasGivenUp || this.#closed.signal.aborted) return;
      this.#hasGivenUp = false;
      if (!this.#groups.isEmpty) this.#bePatient();
    };
    options.line.onLeader = waitAgain;
    options.currency.onChange(waitAgain);
  }

  /**
   * @returns true when the steps are committed and every current peer has applied them; false when this
   *   peer is cut off, or no leader has taken a group for a while. They are ordered later then.
   */
  add(steps: readonly Step[]): Promise<boolean> {
    return steps.length === 0 ? Promise.resolve(true) : this.#wait(this.addPatiently(steps));
  }

  /** Resolves when the steps are ordered, however long that takes. */
  addPatiently(steps: readonly Step[]): Promise<void> {
    const ordered = this.#groups.add(steps);
    this.#hurry();
    return ordered;
  }

  /** Leaves the steps to the next group. */
  leave(steps: readonly Step[]): void {
    this.#lastLeft = this.#groups.add(steps);
    this.#ride ??= this.#options.clock.setTimer(RIDE_MS, () => this.#hurry());
  }

  /** As {@link add}, for all steps that were left so far. */
  flush(): Promise<boolean> {
    this.#hurry();
    return this.#wait(this.#lastLeft);
  }

  /** Takes a step back, unless a leader may have it. */
  withdraw(step: Step): boolean {
    return this.#groups.withdraw(step);
  }

  /** An intent whose end is lost makes all peers ask the store until this one is back. */
  async close(): Promise<void> {
    if (!this.#groups.isEmpty) await within(this.#options.clock, CLOSE_MAX_MS, this.flush());
    this.#closed.abort();
    this.#groups.close();
    this.#ride?.cancel();
    this.#giveUp();
  }

  #hurry(): void {
    this.#ride?.cancel();
    this.#ride = undefined;
    this.#groups.send();
  }

  #wait(ordered: Promise<void>): Promise<boolean> {
    if (this.#hasGivenUp) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#waiting.add(resolve);
      void ordered.then(() => {
        this.#waiting.delete(resolve);
        resolve(true);
      });
    });
  }

  async #send(take: () => ChangeGroup): Promise<boolean> {
    const { calls, line, clock, logger } = this.#options;
    const { signal } = this.#closed;
    if (!this.#patience && !this.#hasGivenUp) this.#bePatient();
    try {
      await line.ask((leader) => calls.changesAdd.ask(leader, take()));
    } catch (thrown) {
      logger.debug('changes are not ordered yet', { reason: toRingloadError(thrown).message });
      const delayMs = this.#hasGivenUp ? GIVEN_UP_RETRY_MS : RETRY_MS;
      await sleep(clock, delayMs, signal).catch(() => undefined);
      return false;
    }
    this.#patience?.cancel();
    this.#patience = undefined;
    this.#hasGivenUp = signal.aborted;
    return true;
  }

  /** Counts ticks, so that a pause of this process does not use up the patience. */
  #bePatient(waitedMs = 0): void {
    const { clock, currency, logger } = this.#options;
    if (this.#closed.signal.aborted) return;
    this.#patience = clock.setTimer(TICK_MS, () => {
      const totalMs = waitedMs + TICK_MS;
      if (totalMs < WAIT_MAX_MS && !currency.isCutOff) {
        currency.check();
        this.#bePatient(totalMs);
        return;
      }
      if (currency.isCutOff)
        logger.warn('no leader orders writes: only the peers in reach learn of them at once');
      this.#giveUp();
    });
  }

  #giveUp(): void {
    this.#patience?.cancel();
    this.#patience = undefined;
    this.#hasGivenUp = true;
    for (const resolve of this.#waiting) resolve(false);
    this.#waiting.clear();
  }
}
