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
 * An answer may name this very process, because the two ends of a link do not open and close at the same
 * moment. An answer may also name a process that has died: after a power cut the link stays until its
 * timeout. So only a process that is named for longer than that counts as a twin.
 */
import { sleep, type Clock, type Timer } from '../base/clock.ts';
import { RingloadError } from '../base/errors.ts';
import type { PeerId } from '../base/ids.ts';
import type { PeerAddress, PeerNetwork } from '../peer/peer-network.ts';

export const ALIVE = 'cluster.alive';
const DEADLINE_MS = 1000;
const POLL_MS = 250;
const WATCH_MS = 2000;

interface AliveReply {
  /** The process to which the member has a live link under the caller's id; absent without a link. */
  readonly instance: string | undefined;
  /** The cluster has removed the caller. */
  readonly left: boolean;
}

/** Answers callers with the process to which this peer has a link under the caller's id. */
export function answerAlive(network: PeerNetwork, hasLeft: (id: PeerId) => boolean): void {
  network.onRequest(ALIVE, (from): Promise<AliveReply> => {
    return Promise.resolve({ instance: network.linkTo(from)?.instance, left: hasLeft(from) });
  });
}

export interface DuplicateIdOptions {
  readonly self: PeerId;
  readonly network: PeerNetwork;
  /** The other members, as this peer knows them. */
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
  const { self, network, clock } = options;
  const untilMs = clock.nowMs() + patienceMs(options);
  while (isIdTaken(network, await askUnlinked(options))) {
    if (clock.nowMs() >= untilMs) throw duplicateIdError(self);
    await sleep(clock, POLL_MS, signal);
  }
}

/** Asks every two seconds, for as long as this peer runs. */
export class DuplicateIdWatch {
  readonly #options: DuplicateIdOptions;
  #timer: Timer | undefined;
  #closed = false;
  #sinceMs: number | undefined;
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
    this.#next();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #next(): void {
    if (this.#closed) return;
    this.#timer = this.#options.clock.setTimer(WATCH_MS, () => {
      void this.#look().then(() => {
        this.#next();
      });
    });
  }

  async #look(): Promise<void> {
    const { clock, network, self } = this.#options;
    const replies = await askUnlinked(this.#options);
    if (replies.some(({ left }) => left)) this.#leave();
    if (!isIdTaken(network, replies)) {
      this.#sinceMs = undefined;
      return;
    }
    const nowMs = clock.nowMs();
    this.#sinceMs ??= nowMs;
    if (nowMs - this.#sinceMs >= patienceMs(this.#options)) this.#find(duplicateIdError(self));
  }
}

function isIdTaken(network: PeerNetwork, replies: readonly AliveReply[]): boolean {
  return replies.some(({ instance }) => instance !== undefined && instance !== network.instance);
}

function patienceMs({ linkTimeoutMs }: DuplicateIdOptions): number {
  return 2 * linkTimeoutMs + WATCH_MS;
}

/** The answers of the members that have no link to this process; without those that cannot be reached. */
async function askUnlinked({ network, others }: DuplicateIdOptions): Promise<AliveReply[]> {
  const linked = network.links().filter(({ connected }) => connected);
  const unlinked = others().filter(({ id }) => !linked.some(({ peerId }) => peerId === id));
  const replies = await Promise.all(
    unlinked.map(({ address }) =>
      network.requestAt(address, ALIVE, null, DEADLINE_MS).catch(() => null),
    ),
  );
  return replies.filter((reply): reply is AliveReply => reply !== null);
}

function duplicateIdError(self: PeerId): RingloadError {
  const message = `another process runs as peer ${self}: one of the two data directories is a copy of the other`;
  return new RingloadError('data_dir_foreign', message);
}
