/**
 * Deletes on this peer what the cluster has agreed to free: at once, or when the peer is back. The
 * replicated state also records that this peer has done so. So after a restart a free is neither
 * forgotten nor repeated over files that were loaded since.
 *
 * Invariant: nothing is deleted before the cluster knows the current start of this peer. Until
 * then, the peer's own log may lack the entry that says that it has already deleted.
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { sleep, withTimeout, type Clock } from '../base/clock.ts';
import { toRingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { FreeRecord } from '../cluster/frees.ts';
import { freeLocally, type FreeingParts } from './free-locally.ts';
import { NOTHING_FREED, plus, type FreedAmounts } from './report.ts';

export interface FreeExecutorOptions {
  readonly self: PeerId;
  /** Start generation of this process. */
  readonly generation: number;
  readonly state: () => Pick<ClusterState, 'members' | 'frees' | 'lastFree'>;
  readonly parts: FreeingParts;
  /**
   * Commits to the replicated state that this peer has deleted everything up to this free. @throws
   * no_leader, …
   */
  readonly tell: (number: number) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const RETRY_DELAY_MS = 1000;
/** How long to wait until this peer's own state has the committed entry. */
const HEAR_MAX_MS = 5000;
/** Number of frees whose amounts are kept for requests. */
const AMOUNTS_MAX_COUNT = 1000;

export class FreeExecutor {
  readonly #options: FreeExecutorOptions;
  readonly #stop = new AbortController();
  readonly #amounts = new BoundedMap<number, FreedAmounts>(AMOUNTS_MAX_COUNT);
  readonly #waiting = new Set<() => void>();
  #running = false;

  constructor(options: FreeExecutorOptions) {
    this.#options = options;
  }

  /** Must be called after every change of the replicated state. */
  look(): void {
    for (const answer of [...this.#waiting]) answer();
    if (this.#running || this.#stop.signal.aborted || this.#due().length === 0) return;
    this.#running = true;
    void this.#run();
  }

  /** Resolves with what this peer deleted for this free, once it has done so. */
  freed(number: number, signal: AbortSignal): Promise<FreedAmounts> {
    return new Promise((resolve, reject) => {
      const ends = AbortSignal.any([signal, this.#stop.signal]);
      const answer = (): void => {
        if (!ends.aborted && !this.#isDone(number)) return;
        this.#waiting.delete(answer);
        ends.removeEventListener('abort', answer);
        if (ends.aborted) reject(ends.reason as Error);
        else resolve(this.#amounts.get(number) ?? NOTHING_FREED);
      };
      this.#waiting.add(answer);
      ends.addEventListener('abort', answer);
      answer();
    });
  }

  close(): void {
    this.#stop.abort(new Error('this peer is shutting down'));
  }

  #isDone(number: number): boolean {
    const { frees, lastFree } = this.#options.state();
    return (
      lastFree >= number && !frees.some((free) => free.number === number && this.#isMine(free))
    );
  }

  #isMine({ waitsFor }: FreeRecord): boolean {
    return waitsFor.includes(this.#options.self);
  }

  #due(): readonly FreeRecord[] {
    const { self, generation, state } = this.#options;
    const { members, frees } = state();
    if (members.get(self)?.generation !== generation) return [];
    return frees.filter((free) => this.#isMine(free));
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stop;
    for (let due = this.#due(); due.length > 0 && !signal.aborted; due = this.#due()) {
      // After the commit, wait until this peer's own state has it. Otherwise the same free would
      // look open again.
      const isDone = await this.#letGo(due).catch((thrown: unknown) => {
        this.#warn(thrown);
        return false;
      });
      if (!isDone) await sleep(clock, RETRY_DELAY_MS, signal).catch(() => undefined);
    }
    this.#running = false;
  }

  async #letGo(due: readonly FreeRecord[]): Promise<boolean> {
    const { parts, tell, clock } = this.#options;
    const amounts = await freeLocally(parts, due, this.#stop.signal);
    for (const [position, { number }] of due.entries())
      this.#remember(number, amounts[position] ?? NOTHING_FREED);
    const last = due.at(-1)?.number ?? 0;
    await tell(last);
    await withTimeout(clock, HEAR_MAX_MS, (signal) => this.freed(last, signal));
    return true;
  }

  #warn(thrown: unknown): void {
    if (this.#stop.signal.aborted) return;
    const { code, message } = toRingloadError(thrown);
    this.#options.logger.warn('freed files are not deleted yet, will retry', {
      code,
      reason: message,
    });
  }

  /** Adds the amounts of a repeated attempt to those of the first. */
  #remember(number: number, amounts: FreedAmounts): void {
    const known = this.#amounts.get(number);
    const { freed } = known ?? NOTHING_FREED;
    this.#amounts.set(number, {
      ...amounts,
      records: (known?.records ?? 0) + amounts.records,
      freed: plus(freed, amounts.freed),
    });
  }
}
