/**
 * Decides when to dial a peer again. Pure. The delays are short so that a restarted peer is linked
 * again quickly.
 */
import { backoff } from '../../base/clock.ts';
import { jitter, type Random } from '../../base/random.ts';
import type { PeerLimits } from '../limits.ts';

export interface DialHistory {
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

export function nextDialDelayMs(history: DialHistory, limits: PeerLimits, random: Random): number {
  const courtesyMs = history.courtesy ? limits.dialCourtesyMs : 0;
  if (history.failuresCount === 0) return courtesyMs;
  const { dialBackoffMinMs: minMs, dialBackoffMaxMs: maxMs } = limits;
  const delayMs = history.lastingRefusal ? maxMs : backoff(history.failuresCount, minMs, maxMs);
  return courtesyMs + jitter(random, delayMs);
}
