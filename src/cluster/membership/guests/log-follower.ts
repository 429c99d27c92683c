/**
 * A guest's side of the cluster. It asks one member, its *host*, for the commands that the host has applied,
 * and applies them to a state of its own. To the other parts of the peer it looks like the consensus of a
 * learner. It takes another host when this one fails, or hears no leader.
 *
 * Whether the guest may serve is not decided here: see `versions/leases/currency.ts`.
 */
import { backoff, sleep, type Clock } from '../../../base/clock.ts';
import { errorFields, RingloadError, toRingloadError } from '../../../base/errors.ts';
import { logIndex, raftId, term, type LogIndex, type PeerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { crossesZones } from '../../../base/model/placement.ts';
import { jitter, randomInt, type Random } from '../../../base/random.ts';
import { unlessAborted } from '../../../base/stop-signal.ts';
import type { Consensus, RaftStatus } from '../../../raft/consensus.ts';
import type { PeerNetwork } from '../../peer-network.ts';
import type { Advance } from '../../state/advance.ts';
import type { ReplicatedState } from '../consensus/replicated-state.ts';
import { HOLD_MS, type GuestCalls, type GuestFacts, type LogNews } from './guest-calls.ts';

const RETRY_MIN_MS = 20;
const RETRY_MAX_MS = 500;
/** Longer than an election takes. */
const UNLED_MAX_MS = 3000;
const SEARCH_EVERY_MS = 2000;

export interface LogFollowerOptions {
  readonly calls: GuestCalls;
  readonly network: Pick<PeerNetwork, 'linkTo' | 'onLinkChange'>;
  /** New, or as the guest has stored it. */
  readonly state: ReplicatedState;
  /** As of that state. */
  readonly voters: LogNews['voters'];
  readonly facts: Omit<GuestFacts, keyof GuestUsage>;
  readonly usage: () => GuestUsage;
  /** Called before a host is told that this guest has left it: the lease has to end. */
  readonly onLeave: () => void;
  /** Resolves when a crash cannot undo it. Called before a snapshot may switch. Never rejects. */
  readonly keep: (advance: Advance) => Promise<void>;
  /** Members that the state may lack. */
  readonly named: () => readonly PeerId[];
  /** Looks for members at the configured addresses. Never rejects. */
  readonly search: () => Promise<void>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export type GuestUsage = Pick<
  GuestFacts,
  'usedBytes' | 'selectedBytes' | 'keptBytes' | 'leftOutBytes' | 'fault' | 'ailments'
>;

export class LogFollower implements Consensus {
  host: PeerId | undefined;
  /** The guest has once had all entries of a host. */
  hasCaughtUp = false;
  /** When a host last told of a leader. */
  ledMs = -Infinity;
  readonly #options: LogFollowerOptions;
  readonly #closed = new AbortController();
  readonly #listeners = new Set<(status: RaftStatus) => void>();
  #index: LogIndex;
  #loggedHost: PeerId | undefined;
  #news: Pick<LogNews, 'term' | 'voters' | 'leaderId'>;
  #fail: (error: Error) => void = () => undefined;

  readonly failed = new Promise<Error>((resolve) => {
    this.#fail = resolve;
  });

  constructor(options: LogFollowerOptions) {
    this.#options = options;
    this.#index = options.state.lastEntry;
    this.#news = { term: term(0), voters: options.voters };
  }

  /** @param kept what the last process was about to apply */
  start(kept?: Advance): void {
    if (kept) this.#advance(kept);
    void this.#run();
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

  /** Returns the lease. */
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
      } else {
        this.#takeStatus({ ...this.#news, leaderId: undefined }, false);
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
        member !== undefined && (member.state !== 'up' || member.slow !== undefined),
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
    const { calls, clock, facts, state } = this.#options;
    const isSlow = (id = host): boolean => state.current.members.get(id)?.slow !== undefined;
    const { signal } = this.#closed;
    for (let ledMs = clock.nowMs(), count = 0; clock.nowMs() - ledMs < UNLED_MAX_MS; count++) {
      const asked = { index: this.#index, mayHold: count > 0 && this.hasCaughtUp };
      const request = { ...asked, facts: { ...facts, ...this.#options.usage() } };
      const news = await unlessAborted(calls.follow.ask(host, request), signal);
      if (!news.entries) await this.#restoreFrom(host);
      else await this.#take({ entries: news.entries, index: news.index });
      signal.throwIfAborted();
      if (news.leaderId !== undefined) ledMs = this.ledMs = clock.nowMs();
      // The voters have to be those of the last applied entry.
      const { voters } = news.hasMore || news.index < this.#index ? this.#news : news;
      this.#takeStatus({ ...news, voters }, count === 0);
      this.hasCaughtUp ||= !news.hasMore;
      if (news.leaderId !== undefined) this.#logHost(host);
      if (isSlow() && !isSlow(this.#chooseHost(host))) return;
    }
  }

  #logHost(host: PeerId): void {
    if (host === this.#loggedHost) return;
    this.#loggedHost = host;
    const { state, logger } = this.#options;
    const upstream = state.current.members.get(host)?.address ?? host;
    logger.info('this guest follows an upstream member', { upstream });
  }

  async #take(advance: Advance): Promise<void> {
    const { state, keep } = this.#options;
    if ('state' in advance || advance.entries.some(([, command]) => state.isLasting(command)))
      await unlessAborted(keep(advance), this.#closed.signal);
    this.#advance(advance);
  }

  #advance(advance: Advance): void {
    const { state } = this.#options;
    this.#orFail(() => {
      if ('state' in advance) state.restore(advance.state, (this.#index = advance.index));
      else for (const [at, command] of advance.entries) state.apply(command, (this.#index = at));
    });
    this.#index = logIndex(Math.max(this.#index, advance.index));
  }

  async #restoreFrom(host: PeerId): Promise<void> {
    const { calls } = this.#options;
    let [text, index] = ['', undefined as LogIndex | undefined];
    for (let isLast = false; !isLast;) {
      const request = { offset: text.length, ...(index !== undefined && { index }) };
      const piece = await unlessAborted(calls.state.ask(host, request), this.#closed.signal);
      text += piece.text;
      ({ index, isLast } = piece);
    }
    if (index !== undefined && index > this.#index) await this.#take({ state: text, index });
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

  /** Never rejects. */
  async #leave(): Promise<void> {
    const { host } = this;
    if (host === undefined) return;
    this.host = undefined;
    this.#options.onLeave();
    await this.#options.calls.leave.ask(host, null).catch(ignore);
  }
}

function notLeading(): Promise<never> {
  return Promise.reject(new RingloadError('not_leader', 'a guest does not lead'));
}

function ignore(): void {
  // A guest takes no part in Raft.
}
