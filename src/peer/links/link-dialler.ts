/**
 * What this peer keeps about each other peer, and the dials to those that are wanted and have no link.
 * The delay between dials grows with each failure.
 */
import { backoff, type Timer } from '../../base/clock.ts';
import type { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { Patience } from '../../base/patience.ts';
import { jitter, type Random } from '../../base/random.ts';
import { countDialFailure } from '../counters.ts';
import type { Dialler, Hello, RemotePeer, Wire, Dial } from '../frames/wire.ts';
import { refusalOf, REFUSALS, refusedError, type RefusalReason } from '../handshake/refusal.ts';
import type { PeerLimits } from '../limits.ts';
import type { LinkStatus } from '../peer-network.ts';
import type { SessionContext, LinkSession } from './session.ts';

/** More details of a link than {@link LinkStatus}, for `doctor` and logs. */
export interface LinkDiagnosis extends LinkStatus {
  readonly address: string | undefined;
  readonly dialledBySelf: boolean | undefined;
  /** Round trip of the latest ping; only the side that dialled measures it. */
  readonly roundTripMs: number | undefined;
  readonly failuresCount: number;
  /** Why the last dial failed; undefined when the last one succeeded. */
  readonly lastFailure: string | undefined;
}

/**
 * The state that this peer keeps about one other peer: its address, its links, and the results of
 * dialling it.
 */
export interface PeerSlot {
  readonly id: PeerId;
  /**
   * Undefined when the peer is not in `setPeers` and is linked only because it dialled this one.
   */
  address: string | undefined;
  current: LinkSession | undefined;
  /** An accepted link whose dialler has not sent a frame yet: the dialler may have given it up. */
  unconfirmed: LinkSession | undefined;
  /** The surplus link of a pair; it only finishes its open requests. */
  draining: LinkSession | undefined;
  dial: Dial | undefined;
  redial: Timer | undefined;
  /** Failed dials and short-lived links since the last link that lasted. */
  failuresCount: number;
  lastFailure: RingloadError | undefined;
  lastHeardMs: number | undefined;
  /** Grows with each silence after which the same process was heard again. */
  readonly patience: Patience;
  generation: number | undefined;
  usesTls: boolean;
}

export function createSlot(id: PeerId, address: string | undefined, timeoutMs: number): PeerSlot {
  return {
    id,
    address,
    current: undefined,
    unconfirmed: undefined,
    draining: undefined,
    dial: undefined,
    redial: undefined,
    failuresCount: 0,
    lastFailure: undefined,
    lastHeardMs: undefined,
    patience: new Patience(timeoutMs),
    generation: undefined,
    usesTls: false,
  };
}

/** Cancels the planned dial and the dial under way. */
export function stopDialling(slot: PeerSlot): void {
  slot.redial?.cancel();
  slot.redial = undefined;
  slot.dial?.abort();
  slot.dial = undefined;
}

export function statusOf(slot: PeerSlot): LinkStatus {
  const heardMs = [slot.lastHeardMs, slot.current?.lastHeardMs, slot.draining?.lastHeardMs];
  const known = heardMs.filter((value) => value !== undefined);
  const refusal = slot.lastFailure && refusalOf(slot.lastFailure);
  return {
    peerId: slot.id,
    connected: slot.current !== undefined,
    reachable: slot.current !== undefined,
    lastHeardMs: known.length === 0 ? undefined : Math.max(...known),
    generation: slot.current?.remote.generation ?? slot.generation,
    instance: slot.current?.remote.instance,
    usesTls: slot.usesTls,
    ...(refusal !== undefined && { refusal }),
  };
}

export function diagnosisOf(slot: PeerSlot): LinkDiagnosis {
  return {
    ...statusOf(slot),
    address: slot.address,
    dialledBySelf: slot.current?.dialledBySelf,
    roundTripMs: slot.current?.roundTripMs,
    failuresCount: slot.failuresCount,
    lastFailure: slot.lastFailure?.message,
  };
}

export interface LinkDiallerOptions extends Pick<SessionContext, 'clock' | 'limits' | 'counters'> {
  readonly self: PeerId;
  readonly random: Random;
  readonly logger: Logger;
  readonly dialler: Dialler;
  /** Creates the first message of a dial; each dial gets its own number. */
  readonly hello: (to: PeerId) => Hello;
  /** Called when a peer answered. Opens the link, or returns the reason for a refusal. */
  readonly open: (
    slot: PeerSlot,
    remote: RemotePeer,
    wire: Wire,
    dialNumber: number,
  ) => RefusalReason | undefined;
}

export class LinkDialler {
  readonly #options: LinkDiallerOptions;
  #isClosed = false;

  constructor(options: LinkDiallerOptions) {
    this.#options = options;
  }

  /** Adds a peer to the wanted peers, or changes its address. */
  want(slot: PeerSlot, address: string): void {
    const moved = slot.address !== address;
    slot.address = address;
    if (moved && !slot.current) {
      slot.failuresCount = 0;
      stopDialling(slot);
    }
    this.plan(slot);
  }

  /** Starts no more dials. */
  close(): void {
    this.#isClosed = true;
  }

  /** Plans the next dial, unless the peer has a link or a dial is already under way or planned. */
  plan(slot: PeerSlot): void {
    const idle = !slot.current && !slot.dial && !slot.redial;
    if (this.#isClosed || slot.address === undefined || !idle) return;
    const refusal = slot.lastFailure && refusalOf(slot.lastFailure);
    const delayMs = nextDialDelayMs(
      {
        failuresCount: slot.failuresCount,
        lastingRefusal: refusal !== undefined && REFUSALS[refusal].lasting,
        courtesy: slot.id < this.#options.self,
      },
      this.#options.limits,
      this.#options.random,
    );
    slot.redial = this.#options.clock.setTimer(delayMs, () => {
      slot.redial = undefined;
      this.#dial(slot);
    });
  }

  #dial(slot: PeerSlot): void {
    const { address } = slot;
    if (this.#isClosed || address === undefined || slot.current) return;
    this.#options.counters.dials++;
    const hello = this.#options.hello(slot.id);
    slot.dial = this.#options.dialler.dial(
      { address, hello },
      {
        onOpen: (remote, wire) => {
          slot.dial = undefined;
          const refusal = this.#options.open(slot, remote, wire, hello.dialNumber);
          if (refusal !== undefined) this.#failed(slot, refusedError(refusal, address));
        },
        onFailure: (error) => {
          slot.dial = undefined;
          this.#failed(slot, error);
        },
      },
    );
  }

  #failed(slot: PeerSlot, error: RingloadError): void {
    const { counters, logger } = this.#options;
    const refusal = refusalOf(error);
    countDialFailure(counters, error);
    // Why: the other peer dialled at the same time, and its link is open.
    if (slot.current) return;
    if (slot.unconfirmed && refusal === 'duplicate_link') {
      this.plan(slot);
      return;
    }
    if (slot.lastFailure?.message !== error.message && refusal !== 'duplicate_link') {
      logger.warn('dial failed', { peerId: slot.id, address: slot.address, error: error.message });
    }
    slot.lastFailure = error;
    slot.failuresCount++;
    this.plan(slot);
  }
}

interface DialHistory {
  /** Failed dials and short-lived links since the last link that lasted. */
  readonly failuresCount: number;
  /** True when the last dial was refused for a reason that only a person can remove. */
  readonly lastingRefusal: boolean;
  /**
   * True when the other peer has the smaller id: it is expected to dial, so this peer waits a
   * little.
   */
  readonly courtesy: boolean;
}

/**
 * Decides when to dial a peer again. Pure. The delays are short so that a restarted peer is linked
 * again quickly.
 */
export function nextDialDelayMs(history: DialHistory, limits: PeerLimits, random: Random): number {
  const courtesyMs = history.courtesy ? limits.dialCourtesyMs : 0;
  if (history.failuresCount === 0) return courtesyMs;
  const { dialBackoffMinMs: minMs, dialBackoffMaxMs: maxMs } = limits;
  const delayMs = history.lastingRefusal ? maxMs : backoff(history.failuresCount, minMs, maxMs);
  return courtesyMs + jitter(random, delayMs);
}
