/**
 * Refuses the changes that have waited for this peer through a *pause*: a stall that is longer than a lease.
 * The cluster has gone on without the peer, and the client may have given up and made later changes.
 *
 * Nothing tells how long a request has waited in the system's buffers. So all that arrives while the peer
 * is *waking* counts as having waited. The refusal is held back until the peer is awake, and so a client
 * that is still there needs only one retry.
 *
 * A host that pauses again and again with no time in between is busy. There only a much longer pause counts,
 * or the peer would never take a change.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import { RingloadError } from '../../base/errors.ts';
import { SAMPLE_MS, type StallWatch } from '../../base/stall-watch.ts';
import { LEASE_MS } from '../../versions/leases/read-lease.ts';

/** The time in which a peer with a free processor reads what waits at its ports. */
const WAKING_MS = 1000;
/** After so many pauses in a row the host counts as busy. */
const ROW_MAX_COUNT = 3;

export interface PausesOptions {
  readonly clock: Clock;
  readonly stalls: Pick<StallWatch, 'stalls' | 'expectedDelayMs'>;
  readonly onRefused: () => void;
}

export class Pauses {
  readonly #options: PausesOptions;

  constructor(options: PausesOptions) {
    this.#options = options;
  }

  /**
   * To be called right before a change leaves this peer.
   * @param arrivedMs when this peer has read the request
   * @throws peer_paused
   */
  async requireNoneSince(arrivedMs: number): Promise<void> {
    const { clock, onRefused } = this.#options;
    const awakeMs = this.#awakeMs();
    if (arrivedMs >= awakeMs) return;
    onRefused();
    while (clock.nowMs() < awakeMs) await sleep(clock, Math.ceil(awakeMs - clock.nowMs()));
    const message = 'this peer has stood still while the request waited: send it again';
    throw new RingloadError('peer_paused', message);
  }

  /**
   * Resolves when this peer has read what has reached its ports during its last stall, also during one that is no
   * pause. Until then a client that has closed its connection seems to be waiting.
   */
  async untilAwake(): Promise<void> {
    const { clock, stalls } = this.#options;
    const leftMs = (stalls.stalls().at(-1)?.endMs ?? -Infinity) + this.#wakingMs - clock.nowMs();
    if (leftMs > 0) await sleep(clock, Math.ceil(leftMs));
  }

  get #wakingMs(): number {
    return WAKING_MS + this.#options.stalls.expectedDelayMs();
  }

  /** The end of the waking after the last pause that counts. */
  #awakeMs(): number {
    const { stalls } = this.#options;
    const wakingMs = this.#wakingMs;
    let awakeMs = -Infinity;
    let last = { endMs: -Infinity, lengthMs: 0, rowCount: 0 };
    for (const { endMs, lengthMs } of stalls.stalls()) {
      const startMs = endMs - lengthMs - SAMPLE_MS;
      // A short stall prolongs a waking.
      if (endMs - startMs <= LEASE_MS && startMs >= awakeMs) continue;
      const rowCount = startMs - last.endMs < 2 * wakingMs ? last.rowCount + 1 : 1;
      if (rowCount <= ROW_MAX_COUNT || lengthMs > 2 * last.lengthMs) awakeMs = endMs + wakingMs;
      last = { endMs, lengthMs, rowCount };
    }
    return awakeMs;
  }
}
