/**
 * The one place that says whether this peer may serve. The rule is the same for members and guests, and for
 * all paths.
 *
 * | the peer | a read |
 * |---|---|
 * | has a lease | is served at once |
 * | reaches a majority of the voters | is served when the peer has applied their logs (`log-proof.ts`), or fails |
 * | has reached no majority during a whole attempt, and so is *cut off* | is served from the last applied state with a warning, or is refused |
 *
 * An *attempt* is one try to reach the leader or the voters. Its success counts only for the reads that came
 * before it began, and its timeout counts only the time in which this process runs.
 *
 * A cut-off peer makes one attempt after another. If its process is paused for as long as a lease lasts, it
 * no longer counts as cut off, because the other peers may be back. Reads then wait for a new attempt.
 */
import { within, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import { watchCutOff } from '../../base/http/cut-off.ts';
import type { ShortTimers } from '../../base/short-timers.ts';
import type { FollowedMounts } from '../../stores/mounts.ts';
import { LogProof, type LogProofOptions } from './log-proof.ts';
import { CATCH_UP_MAX_MS, LEASE_MS, type ReadLease } from './read-lease.ts';

/** How often an attempt is checked: while no majority has responded, and while this peer lacks log entries. */
const TICK_MS = { alone: 100, behind: 10 };

export const CUT_OFF =
  'this peer is cut off: it reaches no majority of the voters, so its files may be out of date';

export interface CurrencyOptions extends LogProofOptions {
  readonly lease: Pick<ReadLease, 'leftMs' | 'want' | 'isExpected' | 'onChange'>;
  readonly followed: Pick<FollowedMounts, 'follow'>;
  readonly whenCutOff: 'serve' | 'refuse';
  readonly clock: Clock;
  readonly timers: Pick<ShortTimers, 'majorityMs' | 'leaderMs'>;
}

interface Reader {
  readonly isCovered: () => boolean;
  readonly resolve: () => void;
  readonly reject: (error: RingloadError) => void;
  waitedMs: number;
}

export class Currency {
  /** Called when {@link phase} or {@link servesCutOffForMs} has changed. */
  onProgress: () => void = () => undefined;
  /** Starts at 0, and grows when the peer is cut off and again when that ends. `watchCutOff` reads it. */
  phase = 0;
  /** The peer was cut off, and has not been current since. */
  #isUnproven = false;
  readonly #options: CurrencyOptions;
  readonly #readers = new Set<Reader>();
  readonly #listeners: (() => void)[] = [];
  readonly #hasLease = (): boolean => this.#options.lease.leftMs > 0;
  #cutOffUntilMs = -Infinity;
  #proof: LogProof | undefined;
  #isRunning = false;
  #isClosed = false;

  constructor(options: CurrencyOptions) {
    this.#options = options;
    options.lease.onChange(() => {
      if (!this.#hasLease()) return;
      this.#isUnproven = false;
      this.#setCutOff(false);
      this.#release([...this.#readers].filter(({ isCovered }) => isCovered()));
      this.#proof?.onResponse();
    });
  }

  get isCutOff(): boolean {
    return this.#options.clock.nowMs() < this.#cutOffUntilMs;
  }

  get isRefusing(): boolean {
    return this.#options.whenCutOff === 'refuse' && this.isCutOff;
  }

  /** How much longer other threads may serve under the rules for a cut-off peer. Zero or less: they may not. */
  get servesCutOffForMs(): number {
    const { whenCutOff, clock } = this.#options;
    return whenCutOff === 'serve' ? this.#cutOffUntilMs - clock.nowMs() : 0;
  }

  /** Calls the listener when the peer is cut off, and when that ends. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** @returns whether the peer was cut off at any moment since this call */
  watch(): () => boolean {
    return watchCutOff(() => this.phase);
  }

  /**
   * Runs `read` when this peer may serve.
   * @param isCovered as in {@link catchUp}
   * @throws no_leader
   */
  serve<T>(read: () => Promise<T>, isCovered?: () => boolean): Promise<T> {
    const mayRefuse = this.#options.whenCutOff === 'refuse';
    const go = (): Promise<T> =>
      mayRefuse && this.#isUnproven ? Promise.reject(cutOffError()) : read();
    return this.catchUp(isCovered)?.then(go) ?? go();
  }

  /**
   * Resolves when this peer has applied all changes that were acknowledged before the call, or is cut off.
   * Returns undefined if there is nothing to wait for.
   * @param isCovered whether the lease is enough for this reader. Default: any lease is enough.
   * @throws no_leader if the peer reaches a majority and cannot catch up
   */
  catchUp(isCovered = this.#hasLease): Promise<void> | undefined {
    this.#options.lease.want();
    if (isCovered() || this.isCutOff) return undefined;
    return new Promise((resolve, reject) => {
      this.#readers.add({ isCovered, resolve, reject, waitedMs: 0 });
      this.check();
    });
  }

  /** Finds out whether this peer is cut off, also if nobody reads. */
  check(): void {
    if (!this.#isRunning) void this.#run();
  }

  close(): void {
    this.#isClosed = true;
    this.#proof?.onResponse();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    for (let isSettled = false; !isSettled && !this.#isClosed;) {
      if (this.#isUnproven) this.#options.lease.want();
      const readers = [...this.#readers];
      const outcome = await this.#attempt(readers);
      if (outcome === 'current') {
        await this.#options.followed.follow();
        this.#isUnproven = false;
        this.#release(readers);
      } else if (outcome === 'alone' && !this.#hasLease()) {
        this.#isUnproven = true;
        this.#setCutOff(true);
        this.#release([...this.#readers]);
      }
      const late = readers.filter(({ waitedMs }) => waitedMs >= CATCH_UP_MAX_MS);
      this.#release(late, 'this peer lacks changes that the voters have, and no leader sends them');
      isSettled = this.#readers.size === 0 && (outcome === 'current' || this.#hasLease());
    }
    this.#release([...this.#readers], 'this peer is stopping');
    this.#isRunning = false;
  }

  /** Makes one attempt. Undefined: it was given up, and proves nothing. */
  async #attempt(readers: readonly Reader[]): Promise<LogProof['outcome'] | undefined> {
    const { lease, clock, timers } = this.#options;
    const proof = (this.#proof = new LogProof(this.#options));
    const hadLease = this.#hasLease();
    if (hadLease) proof.askLeader();
    for (let spentMs = 0; !this.#isClosed;) {
      const { outcome } = proof;
      this.#setCutOff(this.isCutOff && outcome === 'alone');
      if (outcome === 'current' || spentMs >= timers.majorityMs) return outcome;
      if (!hadLease && this.#hasLease()) return undefined;
      const awaitsLeader = (hadLease || lease.isExpected) && spentMs < timers.leaderMs;
      if (!awaitsLeader) proof.askVoters();
      const fromMs = clock.nowMs();
      await within(clock, TICK_MS[outcome], new Promise<void>((go) => (proof.onResponse = go)));
      const tookMs = clock.nowMs() - fromMs;
      if (tookMs >= LEASE_MS) return undefined;
      const ranMs = Math.min(tookMs, TICK_MS.alone);
      spentMs += ranMs;
      for (const reader of readers) reader.waitedMs += ranMs;
    }
    return undefined;
  }

  #setCutOff(isCutOff: boolean): void {
    const isChange = isCutOff !== (this.phase % 2 === 1);
    if (!isCutOff && !isChange) return;
    if (isChange) this.phase += 1;
    this.#cutOffUntilMs = isCutOff ? this.#options.clock.nowMs() + LEASE_MS : -Infinity;
    this.onProgress();
    if (isChange) for (const listener of this.#listeners) listener();
  }

  #release(readers: readonly Reader[], failure?: string): void {
    for (const reader of readers) {
      this.#readers.delete(reader);
      if (failure === undefined) reader.resolve();
      else reader.reject(new RingloadError('no_leader', failure));
    }
  }
}

export function cutOffError(): RingloadError {
  return new RingloadError('no_leader', CUT_OFF);
}
