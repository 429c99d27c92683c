/**
 * A grant stands in for a token, for one purpose (its scope) and for an hour. Clients of xet need grants,
 * because they send their own token only to the hub's routes.
 *
 * A grant is `SIGNER.EXPIRY.SIGNATURE`. Its key is made of the token's hash and the secret of the cluster,
 * so every peer can check it and none stores it. It has the rights that the token has at the time of its
 * use, and ends with that token. While the secret changes, a grant has a signature for each secret.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { Clock } from '../../../base/clock.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { Principal } from '../../../read/rights/principal.ts';
import { hashOf, signerIdOf, type GrantSigner } from '../../../auth/access-list.ts';

/** `huggingface_hub` renews a grant that has less than five minutes left. */
const LIFETIME_S = 3600;
const GRANT = /^([0-9a-f]{24})\.(\d{1,12})((?:\.[\w-]{43}){0,3})$/;
const NO_SIGNER = '0'.repeat(24);

interface Signers {
  findSigner(id: string): GrantSigner | undefined;
}

export interface SignedGrant {
  readonly text: string;
  /** Since 1970. */
  readonly expiresS: number;
}

export class SignedGrants {
  readonly #signers: Signers;
  readonly #clock: Clock;

  constructor(signers: Signers, clock: Clock) {
    this.#signers = signers;
    this.#clock = clock;
  }

  /**
   * Makes grants for a caller. Those of a caller without a token have no signature.
   * @param credential the token or the grant by which the caller was admitted
   */
  issuerFor(credential: string): (scope: string) => SignedGrant {
    const own = signerIdOf(hashOf(credential));
    const id = this.#signers.findSigner(own) ? own : (GRANT.exec(credential)?.[1] ?? own);
    const keys = this.#signers.findSigner(id)?.keys ?? [];
    const expiresS = Math.floor(this.#clock.wallMs() / 1000) + LIFETIME_S;
    return (scope) => {
      const signatures = keys.map((key) => signatureOf(key, String(expiresS), scope));
      return {
        text: [keys.length > 0 ? id : NO_SIGNER, expiresS, ...signatures].join('.'),
        expiresS,
      };
    };
  }

  /**
   * The principal whose grant it is. Undefined: the text is no grant.
   * @throws with the code `refusal` if the grant has expired, is for another scope, or its token is gone
   */
  granteeOf(
    text: string,
    scope: string,
    refusal: 'unauthenticated' | 'forbidden',
  ): Principal | undefined {
    const [, id, expiresS = '', signatures = ''] = GRANT.exec(text) ?? [];
    if (id === undefined) return undefined;
    const signer = this.#signers.findSigner(id);
    const given = signatures.split('.').slice(1);
    const isSigned = signer?.keys.some((key) => {
      const right = Buffer.from(signatureOf(key, expiresS, scope));
      return given.some((signature) => timingSafeEqual(Buffer.from(signature), right));
    });
    if (!isSigned) {
      const message = 'the grant is for another request, or this peer does not know its token';
      throw new RingloadError(refusal, message);
    }
    const expiresMs = 1000 * Number(expiresS);
    if (this.#clock.wallMs() < expiresMs) return signer?.principal;
    throw new RingloadError(
      refusal,
      `the grant has expired at ${new Date(expiresMs).toISOString()}`,
    );
  }
}

/** Whether it is the grant of a caller that had no token. It gives nothing. */
export function isUnsignedGrant(text = ''): boolean {
  return GRANT.exec(text)?.[1] === NO_SIGNER;
}

function signatureOf(key: string, expiresS: string, scope: string): string {
  return createHmac('sha256', key)
    .update(`ringload grant\n${expiresS}\n${scope}`)
    .digest('base64url');
}
