/**
 * A member as the *host* of guests. It passes the commands that it has applied on to them, and knows how far
 * each has applied them: a guest's next request for news tells it.
 *
 * Only the host knows its guests, in its memory. One that stops asking is forgotten.
 */
import { pollUntil, sleep, within, type Clock, type Timer } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import { isGuestId, logIndex, type LogIndex, type PeerId } from '../../../base/ids.ts';
import { isSelected } from '../../../base/model/copies.ts';
import { randomInt, type Random } from '../../../base/random.ts';
import type { Consensus } from '../../../raft/consensus.ts';
import type { PeerNetwork } from '../../peer-network.ts';
import type { Proposer } from '../consensus/proposer.ts';
import type { ReplicatedState } from '../consensus/replicated-state.ts';
import {
  HOLD_MS,
  type FollowRequest,
  type GuestCalls,
  type GuestFacts,
  type GuestFill,
  type HostedGuest,
  type LoadRound,
  type LogNews,
  type Welcome,
} from './guest-calls.ts';
import { FollowedLog } from './log-tail.ts';
import { BoundedMap } from '../../../base/collections/bounded-map.ts';

/** Longer than a lease lasts. */
const FORGET_MS = 5000;
const VANISHED_MAX_COUNT = 1000;
const APPLY_WAIT_MS = 2000;
/** Shorter than the deadline of the guest that joins. */
const COMMIT_DEADLINE_MS = 4000;
const NAMED_MAX_COUNT = 7;

export interface GuestHostOptions {
  readonly self: PeerId;
  readonly calls: GuestCalls;
  readonly network: Pick<PeerNetwork, 'linkTo'>;
  readonly state: ReplicatedState;
  readonly consensus: Pick<Consensus, 'status' | 'onStatusChange'>;
  readonly proposer: Pick<Proposer, 'commit'>;
  readonly hearsLeader: () => boolean;
  readonly clock: Clock;
  readonly random: Random;
}

interface Guest {
  facts: GuestFacts;
  /** It has applied the log up to here. */
  index: LogIndex;
  leaseUntilMs: number;
  forget: Timer | undefined;
  /** Called when it asks again, or is forgotten. */
  readonly waiting: Set<() => void>;
}

export class GuestHost {
  /** Until then the guests of this peer's last process may have leases. */
  unknownUntilMs = -Infinity;
  readonly #options: GuestHostOptions;
  readonly #tail: FollowedLog;
  /** By address: when a guest was forgotten that had not said that it leaves. */
  readonly #vanishedMs = new BoundedMap<string, number>(VANISHED_MAX_COUNT);
  readonly #guests = new Map<PeerId, Guest>();
  /** Requests that wait for news. */
  readonly #held = new Set<() => void>();
  #isClosed = false;

  constructor(options: GuestHostOptions) {
    const { calls, state, consensus, clock } = options;
    this.#options = options;
    this.#tail = new FollowedLog(state, clock);
    this.#tail.onEntry = () => wakeAll(this.#held);
    consensus.onStatusChange(() => wakeAll(this.#held));
    calls.join.handle(() => this.#welcome());
    calls.follow.handle((request, from) => this.#follow(request, from));
    calls.state.handle(({ index, offset }) => this.#tail.piece(index, offset));
    calls.leave.handle((_, from) => this.#forget(from));
    calls.list.handle(() => this.list());
    calls.load.handle((round) => this.#load(round));
  }

  /** The guests that have a link to this member. */
  list(): HostedGuest[] {
    const { self: hostId } = this.#options;
    const linked = [...this.#guests].filter(([id]) => this.#isLinked(id));
    return linked.map(([id, { facts }]) => ({ ...facts, id, hostId }));
  }

  /** The addresses of the guests that have fallen silent since then, without leaving. */
  silentSince(sinceMs: number): string[] {
    return [
      ...[...this.#guests].flatMap(([id, { facts }]) => (this.#isLinked(id) ? [] : facts.address)),
      ...[...this.#vanishedMs].flatMap(([address, atMs]) => (atMs > sinceMs ? address : [])),
    ];
  }

  /** The guest may take itself for current for so long. @throws conflict if it is no guest of this member */
  noteLease(id: PeerId, forMs: number): void {
    const guest = this.#guests.get(id);
    if (!guest || this.#isClosed)
      throw new RingloadError('conflict', `this peer is not the upstream member of ${id}`);
    guest.leaseUntilMs = Math.max(guest.leaseUntilMs, this.#options.clock.nowMs() + forMs);
    this.#keep(id, guest);
  }

  /** Resolves when each guest has applied what this member has, or its lease has ended. */
  async untilHoldersKnow(): Promise<void> {
    const { state, clock } = this.#options;
    if (!state.current.guests) return;
    await this.#untilApplied();
    const unknownMs = Math.ceil(this.unknownUntilMs - clock.nowMs());
    if (unknownMs > 0) await sleep(clock, unknownMs);
  }

  /** The guests are sent away, and count until they have returned their leases. */
  close(): void {
    this.#isClosed = true;
    for (const { forget } of this.#guests.values()) forget?.cancel();
    wakeAll(this.#held);
    this.#tail.close();
  }

  #isLinked(id: PeerId): boolean {
    return this.#options.network.linkTo(id)?.connected === true;
  }

  get #index(): LogIndex {
    return logIndex(Math.max(this.#tail.last, this.#options.consensus.status().appliedIndex));
  }

  /** Only the first guest of a cluster costs an entry in the log. */
  async #welcome(): Promise<Welcome> {
    const { self, state, proposer, random } = this.#options;
    if (!state.current.guests) {
      await proposer.commit({ kind: 'guests.expect', selectors: [] }, COMMIT_DEADLINE_MS);
    }
    const { clusterId, members } = state.current;
    if (clusterId === undefined) throw new RingloadError('no_leader', 'this peer is still joining');
    const up = [...members.values()].filter((each) => each.state === 'up' && each.id !== self);
    const start = randomInt(random, Math.max(1, up.length));
    const named = [...up.slice(start), ...up.slice(0, start)].slice(0, NAMED_MAX_COUNT);
    const places = [...named, members.get(self) ?? []].flat();
    return {
      clusterId,
      members: places.map(({ id, address, generation }) => ({ id, address, generation })),
    };
  }

  async #follow(request: FollowRequest, id: PeerId): Promise<LogNews> {
    const { index, mayHold, facts } = request;
    const { state, consensus, hearsLeader, clock } = this.#options;
    if (!isGuestId(id)) throw new RingloadError('forbidden', `peer ${id} is no guest`);
    if (this.#isClosed || !state.current.guests)
      throw new RingloadError('overloaded', 'this peer is stopping, or catching up');
    const known = this.#guests.get(id);
    const guest = known ?? newGuest(facts);
    Object.assign(guest, { facts, index });
    this.#keep(id, guest);
    wakeAll(guest.waiting);
    if (known && mayHold && index >= this.#index) await nextWake(clock, HOLD_MS, this.#held);
    const tail = this.#tail.after(index);
    const { term, voters, leaderId } = consensus.status();
    const end = tail?.hasMore ? tail.entries?.at(-1)?.[0] : undefined;
    const news = { term, voters, hasMore: true, ...tail, index: end ?? this.#index };
    return { ...news, ...(hearsLeader() && { leaderId }) };
  }

  #keep(id: PeerId, guest: Guest): void {
    this.#guests.set(id, guest);
    guest.forget?.cancel();
    guest.forget = this.#options.clock.setTimer(FORGET_MS, () => {
      this.#vanishedMs.set(guest.facts.address, this.#options.clock.nowMs());
      this.#forget(id);
    });
    this.#vanishedMs.delete(guest.facts.address);
  }

  #forget(id: PeerId): void {
    const guest = this.#guests.get(id);
    if (!guest) return;
    this.#guests.delete(id);
    guest.forget?.cancel();
    wakeAll(guest.waiting);
  }

  /** A lease that a guest gets after the call does not count, since it comes with these entries */
  async #untilApplied(): Promise<void> {
    const { clock } = this.#options;
    const { last } = this.#tail;
    const wait = async ([id, guest]: readonly [PeerId, Guest]): Promise<void> => {
      const untilMs = guest.leaseUntilMs;
      while (guest.index < last && this.#guests.get(id) === guest) {
        const leftMs = untilMs - clock.nowMs();
        if (leftMs <= 0) return;
        await nextWake(clock, Math.ceil(leftMs), guest.waiting);
      }
    };
    await Promise.all([...this.#guests].map(wait));
  }

  async #load({ index, on, ...pass }: LoadRound): Promise<(GuestFill & { id: PeerId })[]> {
    const { calls, clock } = this.#options;
    if (this.#guests.size > 0) await pollUntil(clock, APPLY_WAIT_MS, () => this.#index >= index);
    await this.untilHoldersKnow();
    const selected = this.list().filter(({ labels }) => on && isSelected(labels, on));
    return Promise.all(
      selected.map(async ({ id }) => {
        const fill = await calls.fill
          .ask(id, { ...pass, index })
          .catch(() => ({ state: 'copying' }) as const);
        return { ...fill, id };
      }),
    );
  }
}

function newGuest(facts: GuestFacts): Guest {
  const times = { leaseUntilMs: -Infinity, forget: undefined };
  return { facts, index: logIndex(0), ...times, waiting: new Set() };
}

function wakeAll(waiting: Set<() => void>): void {
  for (const wake of waiting) wake();
  waiting.clear();
}

async function nextWake(clock: Clock, maxMs: number, waiting: Set<() => void>): Promise<void> {
  let wake = (): void => undefined;
  await within(clock, maxMs, new Promise<void>((resolve) => waiting.add((wake = resolve))));
  waiting.delete(wake);
}
