/**
 * All limits of the links between peers, with their defaults and the relations between them.
 *
 * The defaults suit a LAN: a dead peer is detected within 3 s, a restarted peer is linked again
 * within 2 s, and one link never holds more than about 48 MiB of unsent or partly received data.
 */
import { RingloadError } from '../../base/errors.ts';
import { KIB, MIB } from '../../base/units.ts';

export interface PeerLimits {
  /** Largest WebSocket frame that is accepted; a larger one closes its link. */
  readonly frameMaxBytes: number;
  /** Largest message that may be sent or received, with all its parts joined. */
  readonly messageMaxBytes: number;
  /**
   * Larger messages are sent in parts of this size, so that small frames can pass between the
   * parts.
   */
  readonly partBytes: number;
  /**
   * When a link has more unsent bytes, `send` returns false and `request` fails with `overloaded`.
   */
  readonly sendBufferMaxBytes: number;
  /** Deepest nesting of arrays and objects in a frame. */
  readonly nestingMax: number;
  /**
   * Most requests of one link that handlers process at a time; further ones are refused with
   * `overloaded`.
   */
  readonly inboundRequestsMax: number;
  /**
   * Most requests of one link that may wait for their response; further ones fail with `overloaded`.
   */
  readonly outboundRequestsMax: number;
  /** Most links for single requests that are accepted at a time. */
  readonly callsMax: number;
  /** Longest life of a link for a single request. */
  readonly callMaxMs: number;
  readonly pingIntervalMs: number;
  /** A link is dead after this time without a sign from the other side. */
  readonly deadAfterMs: number;
  /**
   * Time for a dial, from the first packet to the finished handshake, including both upgrade
   * requests.
   */
  readonly dialTimeoutMs: number;
  /**
   * First and largest delay between two dials. The real delay is random, between half of the value
   * and the value.
   */
  readonly dialBackoffMinMs: number;
  readonly dialBackoffMaxMs: number;
  /**
   * How long the peer with the larger id waits before it dials, so that usually only one of the two
   * peers dials.
   */
  readonly dialCourtesyMs: number;
  /** Most first dials at a time, and as many retries; further ones wait for their turn. */
  readonly dialsMax: number;
  /** Most requests and messages that wait for the dial of one peer. */
  readonly queuedMax: number;
  /** Time without requests and messages after which a link that neither side keeps is closed. */
  readonly idleAfterMs: number;
  /** Most silent peers that are probed through others at a time. */
  readonly probesMax: number;
  /** How long a retired link without open requests waits for the other side to retire it too. */
  readonly drainMaxMs: number;
  /** How long a challenge is valid after its issue. */
  readonly challengeMaxMs: number;
}

export const DEFAULT_PEER_LIMITS: PeerLimits = {
  frameMaxBytes: 8 * MIB,
  messageMaxBytes: 32 * MIB,
  partBytes: 256 * KIB,
  sendBufferMaxBytes: 8 * MIB,
  nestingMax: 64,
  inboundRequestsMax: 4_096,
  outboundRequestsMax: 16_384,
  callsMax: 64,
  callMaxMs: 60_000,
  pingIntervalMs: 500,
  deadAfterMs: 2_500,
  dialTimeoutMs: 3_000,
  dialBackoffMinMs: 50,
  dialBackoffMaxMs: 2_000,
  dialCourtesyMs: 200,
  dialsMax: 32,
  queuedMax: 16_384,
  idleAfterMs: 15_000,
  probesMax: 32,
  drainMaxMs: 5_000,
  challengeMaxMs: 10_000,
};

/** Bytes that the part header and the authentication tag add to a frame, rounded up. */
const FRAME_OVERHEAD_BYTES = 64;

/**
 * The defaults, changed by `overrides`.
 * @throws config_invalid when a limit is not a positive whole number or two limits contradict
 *   each other.
 */
export function resolvePeerLimits(overrides: Partial<PeerLimits> = {}): PeerLimits {
  const limits: PeerLimits = { ...DEFAULT_PEER_LIMITS, ...overrides };
  for (const [name, value] of Object.entries(limits) as [string, number][]) {
    if (!Number.isSafeInteger(value) || value < 1) {
      throw new RingloadError(
        'config_invalid',
        `peer limit ${name} is ${value}, not a whole number above 0`,
      );
    }
  }
  demand(limits.partBytes + FRAME_OVERHEAD_BYTES <= limits.frameMaxBytes, limits, [
    'partBytes',
    'frameMaxBytes',
  ]);
  demand(limits.partBytes <= limits.messageMaxBytes, limits, ['partBytes', 'messageMaxBytes']);
  demand(limits.pingIntervalMs * 2 <= limits.deadAfterMs, limits, [
    'pingIntervalMs',
    'deadAfterMs',
  ]);
  demand(limits.dialBackoffMinMs <= limits.dialBackoffMaxMs, limits, [
    'dialBackoffMinMs',
    'dialBackoffMaxMs',
  ]);
  return Object.freeze(limits);
}

function demand(
  holds: boolean,
  limits: PeerLimits,
  [small, large]: readonly [keyof PeerLimits, keyof PeerLimits],
): void {
  if (holds) return;
  throw new RingloadError(
    'config_invalid',
    `peer limit ${small} (${limits[small]}) is too large for ${large} (${limits[large]})`,
  );
}
