/**
 * Finds out whether another process runs under the id of this peer (a *twin*), or whether the cluster has
 * removed this peer. A twin exists when a data directory was copied and both copies were started.
 *
 * The other members know: they have a live link to that id, and tell which process is at its other end.
 *
 * - A peer that starts asks them before it opens any link. Why: the members would take a later start for
 *   the same peer after a restart, and would close the link to the process that runs.
 * - A peer that runs asks the members that have no link to it. While it was cut off, a twin may have
 *   started or the cluster may have removed it, and only members get links, so no other way tells it.
 *
 * A response may name this very process, because the two ends of a link do not open and close at the same
 * moment. A response may also name a process that has died: after a power cut the link stays until its
 * timeout. So only a process that one member names for longer than that counts as a twin. The time is
 * counted in responses, so that a stall of this peer or of the member adds nothing to it.
 */
import { sleep, type Clock, type Timer, repeat } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import type { PeerId, RaftId } from '../../base/ids.ts';
import { gather } from '../../base/calls/peer-call.ts';
import type { PeerAddress, PeerNetwork } from '../peer-network.ts';
import type { AliveReply, MemberCalls } from './member-calls.ts';

const POLL_MS = 250;
const WATCH_MS = 2000;
/** Each question needs a connection of its own, so few members are asked at a time. */
const ASKED_MAX_COUNT = 12;

/** Tells callers the process to which this peer has a link under the caller's id. */
export function respondAlive(
  { network, calls, linkTimeoutMs, clock }: Omit<DuplicateIdOptions, 'self' | 'raftId' | 'others'>,
  standingOf: (id: PeerId, raftId: RaftId | undefined) => Omit<AliveReply, 'instance'>,
): void {
  calls.alive.handle((caller, from) => {
    const link = network.linkTo(from);
    // On a busy host a silent link stays open beyond its timeout.
    const isLive = clock.nowMs() - (link?.lastHeardMs ?? -Infinity) <= linkTimeoutMs;
    return { instance: isLive ? link?.instance : undefined, ...standingOf(from, caller?.raftId) };
  });
}

export interface DuplicateIdOptions {
  readonly self: PeerId;
  readonly raftId: RaftId;
  readonly network: PeerNetwork;
  readonly calls: MemberCalls;
  /** The members to which this peer keeps links, as a twin would. */
  readonly others: () => readonly PeerAddress[];
  /** Silence after which a link is closed. */
  readonly linkTimeoutMs: number;
  readonly clock: Clock;
}

/**
 * Has to be called before this peer opens any link.
 * @throws data_dir_foreign when another process runs under the id of this peer
 */
export async function refuseDuplicateId(
  options: DuplicateIdOptions,
  signal: AbortSignal,
): Promise<void> {
  let counts: Sightings = new Map();
  for (;;) {
    counts = countSightings(options, counts, await askUnlinked(options));
    if (counts.size === 0) return;
    if (showsTwin(options, counts, POLL_MS)) throw duplicateIdError(options.self);
    await sleep(options.clock, POLL_MS, signal);
  }
}

/** Asks every two seconds, for as long as this peer runs. */
export class DuplicateIdWatch {
  readonly #options: DuplicateIdOptions;
  readonly #timer: Timer;
  #counts: Sightings = new Map();
  #find: (error: RingloadError) => void = () => undefined;

  /** Resolves when another process runs under the id of this peer: this process must end. */
  readonly found = new Promise<RingloadError>((resolve) => {
    this.#find = resolve;
  });

  #leave: () => void = () => undefined;

  /** Resolves when the cluster has removed this peer. */
  readonly left = new Promise<void>((resolve) => {
    this.#leave = resolve;
  });

  constructor(options: DuplicateIdOptions) {
    this.#options = options;
    this.#timer = repeat(options.clock, WATCH_MS, () => this.#probe());
  }

  close(): void {
    this.#timer.cancel();
  }

  /** Asks the peer at that address whether this one was removed. It may be no member that this one knows. */
  async askAt(address: string): Promise<void> {
    const { calls, raftId } = this.#options;
    const reply = await calls.alive.askAt(address, { raftId }).catch(() => undefined);
    if (reply?.left === true) this.#leave();
  }

  async #probe(): Promise<void> {
    const options = this.#options;
    const replies = await askUnlinked(options);
    if ([...replies.values()].some(({ left }) => left)) this.#leave();
    this.#counts = countSightings(options, this.#counts, replies);
    if (showsTwin(options, this.#counts, WATCH_MS)) this.#find(duplicateIdError(options.self));
  }
}

/** For each member that names another process: in how many responses in a row it has done so. */
type Sightings = ReadonlyMap<PeerId, number>;

function countSightings(
  { network }: DuplicateIdOptions,
  before: Sightings,
  replies: ReadonlyMap<PeerId, AliveReply>,
): Sightings {
  const counts = new Map<PeerId, number>();
  for (const [id, { instance = network.instance }] of replies) {
    if (instance !== network.instance) counts.set(id, (before.get(id) ?? 0) + 1);
  }
  return counts;
}

function showsTwin(
  { linkTimeoutMs }: DuplicateIdOptions,
  counts: Sightings,
  intervalMs: number,
): boolean {
  return [...counts.values()].some(
    (count) => (count - 1) * intervalMs >= 2 * linkTimeoutMs + WATCH_MS,
  );
}

/** The responses of the members that have no link to this process; without those that cannot be reached. */
async function askUnlinked(options: DuplicateIdOptions): Promise<ReadonlyMap<PeerId, AliveReply>> {
  const { network, calls, others, raftId } = options;
  const unlinked = others().filter(({ id }) => network.linkTo(id)?.connected !== true);
  const addresses = new Map(
    unlinked.slice(0, ASKED_MAX_COUNT).map(({ id, address }) => [id, address]),
  );
  const ask = (id: PeerId): Promise<AliveReply> =>
    calls.alive.askAt(addresses.get(id) ?? '', { raftId });
  return (await gather([...addresses.keys()], ask)).responses;
}

function duplicateIdError(self: PeerId): RingloadError {
  const message = `another process runs as peer ${self}: one of the two data directories is a copy of the other`;
  return new RingloadError('data_dir_foreign', message);
}
