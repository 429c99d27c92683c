/**
 * How a peer without a cluster gets into one. It looks at all addresses that it knows, again and again:
 *
 * - When a member responds, this peer asks it for admission.
 * - When enough empty peers respond, one of them founds a cluster, by the rules of `founding.ts`.
 *
 * All that this peer promises is durable before another peer hears of it, and written in turn.
 */
import { backoff, sleep, type Clock } from '../../../base/clock.ts';
import { toRingloadError, RingloadError } from '../../../base/errors.ts';
import type { ClusterId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { jitter, type Random } from '../../../base/random.ts';
import type { StopSignal } from '../../../base/stop-signal.ts';
import type { ClusterState } from '../../state/cluster-state.ts';
import { type Announcement, isPresent, type Member } from '../../state/records/member.ts';
import type { MeetReply, JoinReply, MemberCalls } from '../member-calls.ts';
import type { Proposer } from '../consensus/proposer.ts';
import {
  agreementAfter,
  emptyPeers,
  nextStep,
  supportersOf,
  type Founding,
  type FoundingView,
  type Proposal,
} from './founding.ts';
import { isLastingRefusal, Prober, describeWait } from './prober.ts';
import { FOUNDER_RAFT_ID } from '../membership.ts';

export interface EntranceOptions {
  readonly calls: MemberCalls;
  /** `host:port` of the peers that found or have founded the cluster; may name this peer. */
  readonly addresses: readonly string[];
  /** As in {@link FoundingView}. */
  readonly expect: number;
  readonly announcement: Announcement;
  /** What this peer agreed to in an earlier start. */
  readonly agreed: Founding | undefined;
  readonly newClusterId: () => ClusterId;
  /** Resolves when the agreement is durable. */
  readonly rememberAgreement: (agreed: Founding) => Promise<void>;
  /** Resolves when the membership is durable. */
  readonly rememberEntry: (entry: JoinReply) => Promise<void>;
  /** Told what this peer waits for, whenever that changes. */
  readonly onWait: (text: string) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: StopSignal;
}

/** Shorter than the deadline of the peer that asks for admission. */
const COMMIT_DEADLINE_MS = 4000;
const JOIN_RETRY_MIN_MS = 250;
const JOIN_RETRY_MAX_MS = 4000;
const LOST_HINT = '; if most voters are lost for good, run ringload cluster recover at that peer';
/** A reason to wait that lasts for so long is logged: hosts that start together wait only moments. */
const PATIENCE_MS = 3000;

export class Entrance {
  readonly #options: EntranceOptions;
  readonly #prober: Prober;
  /** What the log already has. */
  readonly #said = new Set<string>();
  #wait: { readonly text: string; readonly sinceMs: number } | undefined;
  #agreed: Founding | undefined;
  #isMember = false;
  #notAdmitted: string | undefined;
  #joinCount = 0;
  #enoughSinceMs: number | undefined;
  #writes: Promise<unknown> = Promise.resolve();
  #wake: () => void = () => undefined;

  constructor(options: EntranceOptions) {
    this.#options = options;
    this.#agreed = options.agreed;
    this.#prober = new Prober({
      calls: options.calls,
      ownAddress: options.announcement.address,
      clock: options.clock,
      random: options.random,
      proposal: () => this.#proposal(),
      onProbe: () => {
        this.#wake();
      },
    });
  }

  /** Responds to a peer that probes this one. Resolves when what the response says is durable. */
  respond(proposal: Proposal | null): Promise<MeetReply> {
    return this.#inTurn(async () => {
      if (this.#isMember) return { isMember: true };
      const { id } = this.#options.announcement;
      if (proposal) await this.#agreeTo(agreementAfter(id, this.#agreed, proposal));
      return { isMember: false, id, agreed: this.#agreed ?? null };
    });
  }

  /** Adds addresses at which members of a cluster are said to be. */
  probe(addresses: readonly string[]): void {
    for (const address of addresses) this.#prober.watch(address);
  }

  /**
   * Resolves when this peer has founded or joined a cluster and its membership is durable.
   * @throws peer_refused when a peer refuses this one for good and no cluster is found; cancelled
   */
  async enter(): Promise<JoinReply> {
    const { signal, addresses } = this.#options;
    const stop = (): void => {
      this.#wake();
    };
    signal.addEventListener('abort', stop, { once: true });
    try {
      this.probe(addresses);
      for (;;) {
        const news = new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        if (signal.aborted) throw signal.reason;
        const entry = await this.#step();
        if (entry) return entry;
        this.#sayWait();
        await news;
      }
    } finally {
      signal.removeEventListener('abort', stop);
      this.#prober.close();
    }
  }

  async #step(): Promise<JoinReply | undefined> {
    const view = this.#view();
    switch (nextStep(view)) {
      case 'join':
        return this.#join();
      case 'propose':
        await this.#inTurn(() => this.#propose());
        return undefined;
      case 'found':
        return this.#inTurn(() => this.#found());
      case 'wait':
        this.#checkRefusals(view);
        return undefined;
    }
  }

  /**
   * Gives up when peers refuse this one for good. Why not at the first of several: the one that refuses
   * may be the one with the wrong settings, and the others found a cluster without it.
   */
  #checkRefusals({ expect, probeResults }: FoundingView): void {
    if (!this.#prober.hasSeenAll) return;
    const others = probeResults.filter(({ kind }) => kind !== 'self');
    const refused = others.flatMap((result) => (result.kind === 'refused' ? [result.error] : []));
    const [first] = refused;
    if (first && (expect === 0 || refused.length === others.length)) throw first;
  }

  #view(): FoundingView {
    const { addresses, announcement, expect, clock } = this.#options;
    const named = new Set(addresses);
    const probeResults = [...this.#prober.probeResults].flatMap(([address, result]) =>
      named.has(address) || result.kind === 'member' ? [result] : [],
    );
    const self = announcement.id;
    const nowMs = clock.nowMs();
    if (emptyPeers({ self, probeResults }).length < expect) this.#enoughSinceMs = undefined;
    else this.#enoughSinceMs ??= nowMs;
    const waitedMs = nowMs - (this.#enoughSinceMs ?? nowMs);
    return { self, agreed: this.#agreed, expect, probeResults, waitedMs };
  }

  async #propose(): Promise<void> {
    if (this.#agreed) return;
    const { announcement, newClusterId } = this.#options;
    await this.#agreeTo({ clusterId: newClusterId(), founder: announcement.id });
  }

  /** Founds the cluster, unless this peer has agreed to another founding meanwhile. */
  async #found(): Promise<JoinReply | undefined> {
    const { announcement, logger } = this.#options;
    if (this.#agreed?.founder !== announcement.id) return undefined;
    const { clusterId } = this.#agreed;
    const peers = supportersOf(this.#agreed, this.#view());
    await this.#settle({ clusterId, raftId: FOUNDER_RAFT_ID, members: [] });
    logger.info('founded a cluster', { cluster: clusterId, peers: peers.length });
    return { clusterId, raftId: FOUNDER_RAFT_ID, members: [] };
  }

  /**
   * Asks the members in turn for admission. A cluster without a leader cannot admit this peer yet, nor can
   * one that many peers join at once: the retries back off.
   */
  async #join(): Promise<JoinReply | undefined> {
    const { calls, announcement, clock, random, signal } = this.#options;
    for (const [address, { kind }] of this.#prober.probeResults) {
      if (kind !== 'member') continue;
      try {
        const entry = await calls.join.askAt(address, announcement);
        await this.#inTurn(() => this.#settle(entry));
        return entry;
      } catch (thrown) {
        const error = toRingloadError(thrown);
        if (isLastingRefusal(error)) throw error;
        this.#notAdmitted = `${address}: ${error.message}${error.code === 'no_leader' ? LOST_HINT : ''}`;
        // The other members would ask the same leader.
        if (error.code === 'overloaded') break;
      }
    }
    this.#sayWait();
    const delayMs = backoff(++this.#joinCount, JOIN_RETRY_MIN_MS, JOIN_RETRY_MAX_MS);
    await sleep(clock, jitter(random, delayMs), signal);
    this.#wake();
    return undefined;
  }

  async #agreeTo(founding: Founding): Promise<void> {
    if (founding.clusterId === this.#agreed?.clusterId) return;
    await this.#options.rememberAgreement(founding);
    this.#agreed = founding;
    this.#wake();
  }

  async #settle(entry: JoinReply): Promise<void> {
    await this.#options.rememberEntry(entry);
    this.#isMember = true;
  }

  #inTurn<Result>(write: () => Promise<Result>): Promise<Result> {
    const result = this.#writes.then(write);
    this.#writes = result.catch(() => undefined);
    return result;
  }

  /** The founding of this peer, with those that agreed to it. */
  #proposal(): Proposal | null {
    const founding = this.#agreed;
    if (founding?.founder !== this.#options.announcement.id) return null;
    return { founding, agreedBy: supportersOf(founding, this.#view()) };
  }

  #sayWait(): void {
    const { logger, onWait, announcement, clock } = this.#options;
    if (!this.#prober.hasSeenAll) return;
    const text = describeWait(this.#view(), this.#prober.probeResults, {
      notAdmitted: this.#notAdmitted,
      ownAddress: announcement.address,
    });
    const nowMs = clock.nowMs();
    if (this.#wait?.text !== text) {
      this.#wait = { text, sinceMs: nowMs };
      onWait(text);
    }
    if (nowMs - this.#wait.sinceMs < PATIENCE_MS || this.#said.has(text)) return;
    this.#said.add(text);
    logger.info('waiting for a cluster', { reason: text });
  }
}

/** The other side: a member has the cluster admit the peers that ask it. */
export function admitJoiners(options: {
  readonly calls: MemberCalls;
  readonly proposer: Proposer;
  readonly state: () => ClusterState;
  /** Called before the admission of a voter that was dropped. */
  readonly onReturn: (member: Member) => void;
  readonly clock: Clock;
}): void {
  const { calls, proposer, state, onReturn, clock } = options;
  calls.join.handle(async (member, from) => {
    if (member.id !== from)
      throw new RingloadError('forbidden', `peer ${from} asked to admit a different peer`);
    const known = state().members.get(from);
    if (known?.isDropped) onReturn(known);
    const command = { kind: 'member.admit', member, atMs: clock.wallMs() } as const;
    const { raftId } = (await proposer.commit(command, COMMIT_DEADLINE_MS)) as Pick<
      JoinReply,
      'raftId'
    >;
    const { clusterId, members } = state();
    if (clusterId === undefined)
      throw new RingloadError('no_leader', 'the cluster is still being founded');
    const present = [...members.values()].filter(isPresent);
    return { clusterId, raftId, members: present.map(({ id, address }) => ({ id, address })) };
  });
}
