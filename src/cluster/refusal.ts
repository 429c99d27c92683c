/**
 * The reasons for which a peer refuses another one. The list is closed; the same names appear in
 * handshakes, errors and counters.
 *
 * A `lasting` reason needs a person, because a setting differs: the dialler then uses its longest
 * delay. The other reasons pass by themselves.
 */
import { RingloadError } from '../base/errors.ts';

interface RefusalTraits {
  readonly httpStatus: number;
  readonly lasting: boolean;
  readonly meaning: string;
}

export const REFUSALS = {
  malformed_handshake: r(400, true, 'the handshake is not one of this protocol'),
  protocol_version: r(426, true, 'the releases of the two peers are too far apart'),
  browser_origin: r(403, true, 'links from browsers are not allowed'),
  not_a_peer: r(404, true, 'the program at that address is not a Ringload peer'),
  other_cluster: r(403, true, 'the cluster ids differ'),
  secret_required: r(
    401,
    true,
    'the cluster needs a shared secret, and the caller did not prove one',
  ),
  wrong_secret: r(403, true, 'the shared secrets differ'),
  other_user: r(403, true, 'the peers run as different users, which needs a shared secret'),
  tls_required: r(400, true, 'the called peer takes connections with TLS only'),
  certificate_required: r(
    403,
    true,
    'the caller has shown no certificate from a CA of the called peer',
  ),
  replayed: r(403, false, 'the challenge was used before'),
  challenge_expired: r(403, false, 'the challenge is too old'),
  own_id: r(409, true, 'the caller has the id of the peer it called'),
  wrong_target: r(421, true, 'a different peer than expected answers at that address'),
  not_member: r(403, false, 'the cluster does not know the caller'),
  no_cluster_yet: r(503, false, 'the called peer has not joined a cluster yet'),
  stale_generation: r(409, true, 'a later start of the same peer id is connected'),
  duplicate_id: r(409, true, 'another process with the same peer id is connected'),
  stale_dial: r(409, false, 'a later dial of the caller arrived before this one'),
  duplicate_link: r(409, false, 'the two peers already have a link'),
  overloaded: r(503, false, 'the called peer has too many short-lived links'),
  closing: r(503, false, 'the called peer is shutting down'),
} as const satisfies Record<string, RefusalTraits>;

export type RefusalReason = keyof typeof REFUSALS;

export function isRefusalReason(text: string): text is RefusalReason {
  return Object.hasOwn(REFUSALS, text);
}

/**
 * Creates `peer_refused` with the reason in its details; {@link refusalOf} reads the reason back.
 */
export function refusedError(reason: RefusalReason, address: string): RingloadError {
  return new RingloadError(
    'peer_refused',
    `refused by the peer at ${address}: ${reason}, ${REFUSALS[reason].meaning}`,
    { details: { reason, address } },
  );
}

export function refusalOf(error: RingloadError): RefusalReason | undefined {
  const reason = error.code === 'peer_refused' ? error.details['reason'] : undefined;
  return typeof reason === 'string' && isRefusalReason(reason) ? reason : undefined;
}

function r(httpStatus: number, lasting: boolean, meaning: string): RefusalTraits {
  return { httpStatus, lasting, meaning };
}

export function unreachable(address: string, why: string): RingloadError {
  return new RingloadError('peer_unreachable', `reach ${address}: ${why}`, {
    details: { address },
  });
}
