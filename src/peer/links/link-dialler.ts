/** Dials every wanted peer that has no link; the delay between dials grows with each failure. */
import { backoff } from '../../base/clock.ts';
import type { RingloadError } from '../../base/errors.ts';
import type { PeerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { type Random, jitter } from '../../base/random.ts';
import type { PeerLimits } from '../limits.ts';
import { countRefusal } from '../counters.ts';
import type { SessionContext } from './session.ts';
import { type PeerSlot, stopDialling } from './peer-slot.ts';
import { refusalOf, type RefusalReason, REFUSALS, refusedError } from '../handshake/refusal.ts';
import type { Dialler, Hello, RemotePeer, Wire } from '../frames/wire.ts';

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
    counters.dialFailures++;
    if (refusal !== undefined) countRefusal(counters.refusedDials, refusal);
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
