/**
 * Proves knowledge of the shared secret: HMAC-SHA256 over the whole handshake, with a different
 * label for each direction. The keys of the session are derived in the same way.
 *
 * The transcript contains the cluster, both peers, the purpose and a nonce from each side. So a
 * proof is not valid for another peer, in the other direction, or a second time.
 */
import { createHmac, createSecretKey, timingSafeEqual, type KeyObject } from 'node:crypto';
import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { ClusterId, PeerId } from '../../../base/ids.ts';
import type { Hello, RemotePeer } from '../frames/wire.ts';

const SECRET_MIN_BYTES = 16;
const SECRETS_MAX_COUNT = 2;

/** Everything that both sides have sent when the caller proves itself. */
export interface Transcript {
  readonly hello: Hello;
  /** Sent by the caller. */
  readonly nonce: string;
  /** Sent by the called peer. */
  readonly challenge: string;
  readonly acceptorId: PeerId;
  readonly clusterId: ClusterId;
}

export interface SessionKeys {
  readonly fromDialler: KeyObject;
  readonly fromAcceptor: KeyObject;
}

/**
 * @param secrets the secret in use and, during a change of secret, a second valid one.
 * @throws config_invalid when there are more than two, or one is shorter than 16 bytes.
 */
export function importSecrets(secrets: readonly string[]): readonly KeyObject[] {
  if (secrets.length > SECRETS_MAX_COUNT) {
    throw new RingloadError(
      'config_invalid',
      `${secrets.length} cluster secrets given, at most ${SECRETS_MAX_COUNT} are valid at a time`,
    );
  }
  return secrets.map((secret) => {
    const bytes = Buffer.from(secret, 'utf8');
    if (bytes.length < SECRET_MIN_BYTES) {
      throw new RingloadError(
        'config_invalid',
        `a cluster secret has ${bytes.length} bytes, it needs at least ${SECRET_MIN_BYTES}`,
      );
    }
    return createSecretKey(bytes);
  });
}

export function diallerProof(secret: KeyObject, transcript: Transcript): string {
  return hmac(secret, 'dialler', transcript).toString('base64url');
}

export function acceptorProof(
  secret: KeyObject,
  transcript: Transcript,
  acceptor: RemotePeer,
): string {
  return hmac(secret, 'acceptor', transcript, acceptor).toString('base64url');
}

export function sessionKeys(
  secret: KeyObject,
  transcript: Transcript,
  acceptor: RemotePeer,
): SessionKeys {
  return {
    fromDialler: createSecretKey(hmac(secret, 'frames of the dialler', transcript, acceptor)),
    fromAcceptor: createSecretKey(hmac(secret, 'frames of the acceptor', transcript, acceptor)),
  };
}

/** Returns the secret for which `makeProof` gives one of `proofs`. */
export function findSecret(
  secrets: readonly KeyObject[],
  proofs: readonly string[],
  makeProof: (secret: KeyObject) => string,
): KeyObject | undefined {
  return secrets.find((secret) => {
    const expected = makeProof(secret);
    return proofs.some((proof) => isSameText(proof, expected));
  });
}

function hmac(
  secret: KeyObject,
  label: string,
  { hello, nonce, challenge, acceptorId, clusterId }: Transcript,
  acceptor?: RemotePeer,
): Buffer {
  const said = [
    'ringload.v1',
    label,
    hello.purpose,
    hello.id,
    hello.generation,
    hello.instance,
    hello.dialNumber,
    hello.clusterId ?? null,
    hello.targetId ?? null,
    acceptorId,
    clusterId,
    nonce,
    challenge,
    acceptor?.generation ?? null,
    acceptor?.instance ?? null,
  ];
  return createHmac('sha256', secret).update(JSON.stringify(said)).digest();
}

function isSameText(left: string, right: string): boolean {
  const leftBytes = Buffer.from(left);
  const rightBytes = Buffer.from(right);
  return leftBytes.length === rightBytes.length && timingSafeEqual(leftBytes, rightBytes);
}

/** Limit of successful handshakes within the lifetime of a challenge. */
const USED_MAX_COUNT = 16_384;

export type ChallengeState = 'valid' | 'expired' | 'used';

export interface ChallengeBookOptions {
  /** Random for each process, so challenges from an earlier start are invalid. */
  readonly key: Uint8Array;
  readonly clock: Clock;
  readonly lifeMs: number;
  /** Returns an unpredictable value that never repeats. */
  readonly createNonce: () => string;
}

/**
 * Issues and checks one-time challenges without storing them: each challenge carries its time of
 * issue and an authentication tag. Unauthenticated callers can request any number of challenges
 * without using memory here. Only challenges that got a valid proof are stored,
 * until they expire.
 */
export class ChallengeBook {
  readonly #options: ChallengeBookOptions;
  /** Maps each used challenge to the time of its use, in order of use. */
  readonly #used = new Map<string, number>();

  constructor(options: ChallengeBookOptions) {
    this.#options = options;
  }

  issue(): string {
    const body = `${this.#options.createNonce()}.${Math.floor(this.#options.clock.nowMs())}`;
    return `${body}.${this.#tag(body)}`;
  }

  /** Returns `expired` also for a challenge that this process did not issue. */
  check(challenge: string): ChallengeState {
    const cut = challenge.lastIndexOf('.');
    const body = challenge.slice(0, Math.max(0, cut));
    if (!isSameText(challenge.slice(cut + 1), this.#tag(body))) return 'expired';
    const issuedMs = Number(body.slice(body.lastIndexOf('.') + 1));
    if (this.#options.clock.nowMs() - issuedMs > this.#options.lifeMs) return 'expired';
    return this.#used.has(challenge) ? 'used' : 'valid';
  }

  /**
   * Marks a challenge as used; call it after the proof was verified. Returns false when there are
   * too many handshakes at once.
   */
  use(challenge: string): boolean {
    const nowMs = this.#options.clock.nowMs();
    for (const [used, usedMs] of this.#used) {
      if (nowMs - usedMs <= this.#options.lifeMs + 1) break;
      this.#used.delete(used);
    }
    if (this.#used.size >= USED_MAX_COUNT) return false;
    this.#used.set(challenge, nowMs);
    return true;
  }

  #tag(body: string): string {
    return createHmac('sha256', this.#options.key).update(body).digest('base64url');
  }
}
