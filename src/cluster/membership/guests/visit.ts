/**
 * A guest's side of the cluster. It asks one member, its *host*, for the commands that the host has applied,
 * and applies them to a state of its own. To the other parts of the peer it looks like the consensus of a
 * learner.
 *
 * A response that brings the guest up to date *confirms* it, counted from before the request. The guest
 * serves files only while it is confirmed. It takes another host when this one fails, or hears no leader.
 *
 * No change waits for a guest that is not confirmed, and its next host may itself be behind. So that host has
 * to catch up with the leader. Only when no host has had a leader for some time does any of them do.
 */
import { backoff, pollUntil, sleep, type Clock } from '../../../base/clock.ts';
import { errorFields, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { logIndex, raftId, term, type LogIndex, type PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { crossesZones } from '../../../base/model/placement.ts';
import { jitter, randomInt, type Random } from '../../../base/random.ts';
import { unlessAborted } from '../../../base/stop-signal.ts';
import type { Consensus, RaftStatus } from '../../../raft/consensus.ts';
import type { PeerNetwork } from '../../peer-network.ts';
import type { ReplicatedState } from '../consensus/replicated-state.ts';
import {
  CONFIRMED_MS,
  HOLD_MS,
  type GuestCalls,
  type GuestFacts,
  type LogNews,
} from './guest-calls.ts';

const RETRY_MIN_MS = 20;
const RETRY_MAX_MS = 500;
/** Longer than an election takes. */
const UNLED_MAX_MS = 3000;
/** For so long a returning guest looks for a host that can catch up. */
const UNSURE_MAX_MS = 2000;
const SEARCH_EVERY_MS = 2000;
/** A read waits so long for a confirmation, counted from the end of the last one. */
const READ_WAIT_MS = 5000;

export const UNCONFIRMED =
  'this guest reaches no peer of the ring, so it cannot know that its files are current';

export interface VisitOptions {
  readonly calls: GuestCalls;
  readonly network: Pick<PeerNetwork, 'linkTo' | 'onLinkChange'>;
  /** Must be new. */
  readonly state: ReplicatedState;
  readonly facts: Omit<GuestFacts, keyof GuestUsage>;
  /** Members that the state may lack. */
  readonly named: () => readonly PeerId[];
  /** Looks for members at the configured addresses. Never rejects. */
  readonly search: () => Promise<void>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

type GuestUsage = Pick<
  GuestFacts,
  'usedBytes' | 'selectedBytes' | 'keptBytes' | 'leftOutBytes' | 'fault' | 'ailments'
>;

export class Visit implements Consensus {
  usage: () => GuestUsage = () => ({
    usedBytes: 0,
    selectedBytes: 0,
    keptBytes: 0,
    leftOutBytes: 0,
  });
  /** Called when {@link confirmedForMs} has changed. */
  onConfirmation: () => void = () => undefined;
  /** Called before a host is told that this guest has left it: the lease has to end. */
  onLeave: () => void = () => undefined;
  host: PeerId | undefined;
  /** When a host last told of a leader. */
  ledMs = -Infinity;
  readonly #options: VisitOptions;
  readonly #closed = new AbortController();
  readonly #listeners = new Set<(status: RaftStatus) => void>();
  #index = logIndex(0);
  #loggedHost: PeerId | undefined;
  #news: Pick<LogNews, 'term' | 'voters' | 'leaderId'> = { term: term(0), voters: [] };
  #confirmedUntilMs = -Infinity;
  /** The end of the last confirmation, as it was given. */
  #lastUntilMs = -Infinity;
  #waitUntilMs = -Infinity;
  /** The first and the last of an unbroken row of responses without a leader. */
  #unled: { readonly firstMs: number; readonly lastMs: number } | undefined;
  #fail: (error: Error) => void = () => undefined;

  readonly failed = new Promise<Error>((resolve) => {
    this.#fail = resolve;
  });

  constructor(options: VisitOptions) {
    this.#options = options;
  }

  /** Not positive: the guest must serve no file. */
  get confirmedForMs(): number {
    return this.#confirmedUntilMs - this.#options.clock.nowMs();
  }

  /** Whether the guest was not confirmed for longer than a change of its host takes. */
  get isLost(): boolean {
    return this.#options.clock.nowMs() > this.#lastUntilMs + HOLD_MS;
  }

  start(): void {
    void this.#run();
  }

  /** Undefined if the guest is confirmed. @throws overloaded */
  untilConfirmed(): Promise<void> | undefined {
    if (this.confirmedForMs > 0) return undefined;
    const { clock } = this.#options;
    // The first read after a lapse starts the wait: this process may have stood still.
    if (this.#waitUntilMs === -Infinity) this.#waitUntilMs = clock.nowMs() + READ_WAIT_MS;
    const isOver = (): boolean => this.confirmedForMs > 0 || this.#closed.signal.aborted;
    return pollUntil(clock, this.#waitUntilMs - clock.nowMs(), isOver).then(() => {
      if (this.confirmedForMs <= 0) throw new RingloadError('overloaded', UNCONFIRMED);
    });
  }

  status(): RaftStatus {
    const { term: current, voters, leaderId } = this.#news;
    return {
      id: raftId(0),
      role: 'learner',
      term: current,
      leaderId,
      commitIndex: this.#index,
      appliedIndex: this.#index,
      voters,
      learners: [],
      matchIndex: new Map(),
    };
  }

  onStatusChange(listener: (status: RaftStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Returns the lease. The guest serves no file from here on. */
  async stop(): Promise<void> {
    this.#closed.abort(new RingloadError('cancelled', 'this guest is stopping'));
    await this.#leave();
  }

  readonly propose = notLeading;
  readonly readBarrier = notLeading;
  readonly changeMembership = notLeading;
  readonly transferLeadership = notLeading;
  readonly receive = ignore;
  readonly expectDelay = ignore;
  readonly reportUnreachable = ignore;

  async #run(): Promise<void> {
    const { search, clock, random, logger } = this.#options;
    const { signal } = this.#closed;
    let [failureCount, searchedMs] = [0, clock.nowMs()];
    for (let last: PeerId | undefined; !signal.aborted;) {
      const sinceMs = clock.nowMs();
      last = this.host = this.#chooseHost(last);
      if (last) {
        await this.#stayAt(last).catch((thrown: unknown) => {
          logger.debug('this guest leaves its upstream member', {
            host: last,
            ...errorFields(thrown),
          });
        });
        void this.#leave();
      }
      failureCount = clock.nowMs() - sinceMs > HOLD_MS ? 0 : failureCount + 1;
      if (clock.nowMs() - Math.max(searchedMs, this.ledMs) > SEARCH_EVERY_MS) {
        searchedMs = clock.nowMs();
        void search();
      }
      if (failureCount === 0) continue;
      const delayMs = jitter(random, backoff(failureCount, RETRY_MIN_MS, RETRY_MAX_MS));
      await sleep(clock, delayMs, signal).catch(ignore);
    }
  }

  /** Any reachable member, but rather one that is up, in this zone, and does not lead. */
  #chooseHost(last: PeerId | undefined): PeerId | undefined {
    const { state, network, named, facts, random } = this.#options;
    const { members } = state.current;
    const rankOf = (id: PeerId): number => {
      const member = members.get(id);
      const flaws = [
        id === last,
        member !== undefined && member.state !== 'up',
        crossesZones(facts.zone, member?.zone) && this.#news.leaderId !== undefined,
        member !== undefined && member.raftId === this.#news.leaderId,
      ];
      return flaws.reduce((rank, flaw) => 2 * rank + Number(flaw), 0);
    };
    const ids = [...new Set([...members.keys(), ...named()])];
    const reachable = ids.filter((id) => network.linkTo(id)?.reachable === true);
    const least = Math.min(...reachable.map(rankOf));
    const best = reachable.filter((id) => rankOf(id) === least);
    return best[randomInt(random, Math.max(1, best.length))];
  }

  /** Follows the host until another one may be better. @throws when it fails */
  async #stayAt(host: PeerId): Promise<void> {
    const { calls, clock, facts } = this.#options;
    const { signal } = this.#closed;
    for (let ledMs = clock.nowMs(), count = 0; clock.nowMs() - ledMs < UNLED_MAX_MS; count++) {
      const askedMs = clock.nowMs();
      const mayHold = this.confirmedForMs > 1.5 * HOLD_MS;
      const asked = { index: this.#index, mayHold, isReturning: this.confirmedForMs <= 0 };
      const request = { ...asked, facts: { ...facts, ...this.usage() } };
      const news = await unlessAborted(calls.follow.ask(host, request), signal);
      if (!news.entries) await this.#restoreFrom(host);
      else this.#apply(news.entries, news.index);
      signal.throwIfAborted();
      if (news.leaderId !== undefined) ledMs = this.ledMs = clock.nowMs();
      this.#takeStatus(news, count === 0);
      if (this.#noteLeader(news, askedMs) < UNSURE_MAX_MS && news.isUnsure) return;
      if (!news.hasMore) this.#confirm(askedMs + CONFIRMED_MS);
      if (news.leaderId !== undefined) this.#logHost(host);
    }
  }

  #logHost(host: PeerId): void {
    if (host === this.#loggedHost) return;
    this.#loggedHost = host;
    const { state, logger } = this.#options;
    const upstream = state.current.members.get(host)?.address ?? host;
    logger.info('this guest follows an upstream member', { upstream });
  }

  /** @returns for how long no host has had a leader. A pause of this process starts that time anew. */
  #noteLeader({ leaderId }: LogNews, askedMs: number): number {
    const before = this.#unled;
    const firstMs = before && askedMs - before.lastMs <= CONFIRMED_MS ? before.firstMs : askedMs;
    this.#unled = leaderId === undefined ? { firstMs, lastMs: askedMs } : undefined;
    return askedMs - firstMs;
  }

  #apply(entries: NonNullable<LogNews['entries']>, index: LogIndex): void {
    const { state } = this.#options;
    this.#orFail(() => {
      for (const [at, command] of entries) state.apply(command, (this.#index = at));
    });
    this.#index = logIndex(Math.max(this.#index, index));
  }

  async #restoreFrom(host: PeerId): Promise<void> {
    const { calls, state } = this.#options;
    let [text, index] = ['', undefined as LogIndex | undefined];
    for (let isLast = false; !isLast;) {
      const request = { offset: text.length, ...(index !== undefined && { index }) };
      const piece = await unlessAborted(calls.state.ask(host, request), this.#closed.signal);
      text += piece.text;
      ({ index, isLast } = piece);
    }
    if (index !== undefined && index > this.#index)
      this.#orFail(() => state.restore(text, (this.#index = index)));
  }

  /** A state that differs from the others ends the peer, as it ends a member. */
  #orFail(change: () => void): void {
    try {
      change();
    } catch (thrown) {
      this.#fail(toRingloadError(thrown));
      void this.stop();
      throw thrown;
    }
  }

  #takeStatus(news: Pick<LogNews, 'term' | 'voters' | 'leaderId'>, isNewHost: boolean): void {
    const { term: current, voters, leaderId } = news;
    const before = this.#news;
    const isSame = before.term === current && before.leaderId === leaderId;
    if (isSame && before.voters.join() === voters.join() && !isNewHost) return;
    this.#news = { term: current, voters, leaderId };
    for (const listener of [...this.#listeners]) listener(this.status());
  }

  #confirm(untilMs: number): void {
    this.#confirmedUntilMs = untilMs;
    this.#lastUntilMs = Math.max(this.#lastUntilMs, untilMs);
    if (this.confirmedForMs > 0) this.#waitUntilMs = -Infinity;
    this.onConfirmation();
  }

  /** Never rejects. */
  async #leave(): Promise<void> {
    const { host } = this;
    if (host === undefined) return;
    this.host = undefined;
    this.#confirm(-Infinity);
    this.onLeave();
    await this.#options.calls.leave.ask(host, null).catch(ignore);
  }
}

function notLeading(): Promise<never> {
  return Promise.reject(new RingloadError('not_leader', 'a guest does not lead'));
}

function ignore(): void {
  // A guest takes no part in Raft.
}
