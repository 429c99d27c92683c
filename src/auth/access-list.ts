/** All principals of a cluster, found by what they present: a token, or a key pair of an S3 client. */
import { createHash } from 'node:crypto';
import { finiteLimits, type PrincipalLimits } from '../base/model/principal-limits.ts';
import { withDefaults } from './file-limits.ts';
import type { Principal } from '../read/rights/principal.ts';

export interface AccessEntry extends Principal {
  /** SHA-256 of each token, in lower-case hex digits. */
  readonly tokenHashes: readonly string[];
  /** Secrets by access key id. */
  readonly keys: ReadonlyMap<string, string>;
}

/** A key pair and its owner. */
export interface OwnedKey {
  readonly secret: string;
  readonly principal: Principal;
}

/** A token, as it signs grants: see `src/http/rest/access/grants.ts`. */
export interface GrantSigner {
  readonly principal: Principal;
  /** Two while the secret of the cluster changes. */
  readonly keys: readonly string[];
}

export class AccessList {
  readonly principals: readonly Principal[];
  /** Equal for equal principals with equal tokens and key pairs. */
  readonly digest: string;
  /** By {@link hashOf} their tokens. */
  readonly byTokenHash = new Map<string, Principal>();
  /** The hashes of tokens, by {@link signerIdOf} them. */
  readonly #bySignerId = new Map<string, string>();
  /** By access key id. */
  readonly keys: ReadonlyMap<string, OwnedKey>;
  readonly #limits: ReadonlyMap<string, PrincipalLimits | undefined>;
  readonly #defaults: PrincipalLimits | undefined;
  readonly #given: readonly AccessEntry[];

  /** @param given no two have the same token or access key id. */
  constructor(given: readonly AccessEntry[], defaults: PrincipalLimits = {}) {
    this.#given = given;
    const entries = given.map((entry) => withDefaults(entry, defaults));
    this.#limits = new Map(entries.map(({ name, limits }) => [name, limits]));
    this.#defaults = finiteLimits(defaults);
    const keys = new Map<string, OwnedKey>();
    this.principals = entries.map(({ tokenHashes, keys: own, ...principal }) => {
      for (const hash of tokenHashes) {
        this.byTokenHash.set(hash, principal);
        this.#bySignerId.set(signerIdOf(hash), hash);
      }
      for (const [id, secret] of own) keys.set(id, { secret, principal });
      return principal;
    });
    this.keys = keys;
    const described = entries.map((entry) => [entry, ...entry.keys]);
    this.digest = hashOf(JSON.stringify(this.#defaults ? [described, this.#defaults] : described));
  }

  /** With further principals, to which the defaults apply too. */
  with(further: readonly AccessEntry[]): AccessList {
    return new AccessList([...this.#given, ...further], this.#defaults);
  }

  /** The jobs and pins of a principal that has left the file have the defaults. */
  limitsOf(name: string): PrincipalLimits | undefined {
    return this.#limits.has(name) ? this.#limits.get(name) : this.#defaults;
  }

  ofToken(token: string): Principal | undefined {
    return this.byTokenHash.get(hashOf(token));
  }

  /** @param secrets of the cluster. Without them, whoever reads the access file could sign. */
  signerOf(id: string, secrets: readonly string[]): GrantSigner | undefined {
    const hash = this.#bySignerId.get(id) ?? '';
    const principal = this.byTokenHash.get(hash);
    return principal && { principal, keys: secrets.map((secret) => `${hash} ${secret}`) };
  }
}

/** How the access file holds a token. Tokens are random and long, so a plain hash cannot be reversed. */
export function hashOf(token: string): string {
  return createHash('sha256').update(token).digest('hex');
}

/** Names a token in public. It tells neither the token nor its hash. */
export function signerIdOf(tokenHash: string): string {
  return hashOf(tokenHash).slice(0, 24);
}

/**
 * The token of an Authorization header: `Bearer TOKEN`, or `Basic` with the token as password, for
 * clients that read it from a `.netrc` file or a URL.
 */
export function tokenOf(header: string): string | undefined {
  const [, scheme = '', value = ''] =
    /^(Bearer|Basic) +([A-Za-z0-9._~+/=-]+) *$/i.exec(header) ?? [];
  if (scheme.toLowerCase() !== 'basic') return value === '' ? undefined : value;
  const pair = Buffer.from(value, 'base64').toString();
  return pair.slice(pair.indexOf(':') + 1);
}
