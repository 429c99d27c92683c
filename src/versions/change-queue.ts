/**
 * Brings the changes of this peer into the log, in their order. They travel in groups. One group is under way at a
 * time, and is repeated until a leader takes it. All that comes meanwhile shares the next one.
 */
import { sleep, within, type Clock, type Timer } from '../base/clock.ts';
import { RingloadError, toRingloadError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import type { Call } from '../base/calls/peer-call.ts';
import type { ChangeDraft, ChangeGroup } from '../cluster/state/records/changes.ts';
import type { Currency } from './leases/currency.ts';
import type { LeaderLine } from './leases/leader-line.ts';

/** These keep a group below the largest command. */
const GROUP_MAX_COUNT = 1000;
const GROUP_MAX_CHARS = 100_000;
const RETRY_MS = 50;
const GIVEN_UP_RETRY_MS = 250;
const TICK_MS = 250;
/** How long a caller waits at a peer that is not cut off. */
const WAIT_MAX_MS = 15_000;
const CLOSE_MAX_MS = 500;

/** Peers of 0.9.0 need these fields in each group: see `compat/old-intents.ts`. */
const NO_INTENTS = { sequence: 0, mounts: [], begun: [], open: [], closed: [] } as const;

export interface ChangeQueueOptions {
  readonly sender: Omit<ChangeGroup, 'changes'>;
  readonly calls: { readonly changesAdd: Pick<Call<ChangeGroup>, 'ask'> };
  readonly line: LeaderLine;
  readonly currency: Pick<Currency, 'isCutOff' | 'check' | 'onChange'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Group {
  readonly changes: ChangeDraft[];
  chars: number;
  /** A leader may have it, so it takes no further changes. */
  wasSent: boolean;
  readonly ordered: PromiseWithResolvers<void>;
}

export class ChangeQueue {
  readonly #options: ChangeQueueOptions;
  readonly #closed = new AbortController();
  /** The first one is under way. */
  readonly #groups: Group[] = [];
  readonly #waiting = new Set<(isOrdered: boolean) => void>();
  #isSending = false;
  #hasGivenUp = false;
  #patience: Timer | undefined;

  constructor(options: ChangeQueueOptions) {
    this.#options = options;
    const waitAgain = (): void => {
      if (!this.#hasGivenUp || this.#closed.signal.aborted) return;
      this.#hasGivenUp = false;
      if (this.#groups.length > 0) this.#bePatient();
    };
    options.line.onLeader = waitAgain;
    options.currency.onChange(waitAgain);
  }

  /** The number of changes that no leader has taken yet. */
  get count(): number {
    return this.#groups.reduce((sum, { changes }) => sum + changes.length, 0);
  }

  /**
   * @returns true when the changes are committed and every current peer has applied them; false when this
   *   peer is cut off, or no leader has taken a group for a while. They are ordered later then.
   */
  add(changes: readonly ChangeDraft[]): Promise<boolean> {
    return changes.length === 0 ? Promise.resolve(true) : this.#wait(this.addPatiently(changes));
  }

  /** Resolves when these changes and all earlier ones are ordered, however long that takes. */
  addPatiently(changes: readonly ChangeDraft[]): Promise<void> {
    let group = this.#openGroup();
    for (const change of changes) {
      group = this.#openGroup();
      group.changes.push(change);
      group.chars += JSON.stringify(change).length;
    }
    if (!this.#isSending) void this.#sendAll();
    return group.ordered.promise;
  }

  /** Waits until every current peer has applied what was committed before the call. False: as in {@link add}. */
  barrier(): Promise<boolean> {
    return this.#wait(this.addPatiently([]));
  }

  /** As {@link barrier}. @throws no_leader */
  async untilApplied(): Promise<void> {
    if (!(await this.barrier()))
      throw new RingloadError('no_leader', 'no leader has told the peers of the change');
  }

  async close(): Promise<void> {
    const last = this.#groups.at(-1);
    if (last) await within(this.#options.clock, CLOSE_MAX_MS, this.#wait(last.ordered.promise));
    this.#closed.abort();
    this.#giveUp();
  }

  #openGroup(): Group {
    const last = this.#groups.at(-1);
    const isOpen =
      last &&
      !last.wasSent &&
      last.changes.length < GROUP_MAX_COUNT &&
      last.chars < GROUP_MAX_CHARS;
    if (isOpen) return last;
    const group: Group = {
      changes: [],
      chars: 0,
      wasSent: false,
      ordered: Promise.withResolvers(),
    };
    this.#groups.push(group);
    return group;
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

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    for (let group; (group = this.#groups[0]) && !this.#closed.signal.aborted;) {
      if (!(await this.#send(group))) continue;
      this.#groups.shift();
      group.ordered.resolve();
    }
    this.#isSending = false;
  }

  /** False: the group has to be sent again. */
  async #send(group: Group): Promise<boolean> {
    const { sender, calls, line, clock, logger } = this.#options;
    const { signal } = this.#closed;
    if (!this.#patience && !this.#hasGivenUp) this.#bePatient();
    try {
      await line.ask((leader) => {
        group.wasSent = true;
        return calls.changesAdd.ask(leader, { ...sender, ...NO_INTENTS, changes: group.changes });
      });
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
      logger.warn('no leader takes the changes of this peer: the others learn of them later');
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
