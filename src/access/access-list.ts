/** All principals of a cluster, found by what they present: a token, or a key pair of an S3 client. */
import { createHash } from 'node:crypto';
import type { Principal } from './principal.ts';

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

export class AccessList {
  readonly principals: readonly Principal[];
  /** Equal for equal principals with equal tokens and key pairs. */
  readonly digest: string;
  /** By {@link hashOf} their tokens. */
  readonly byTokenHash = new Map<string, Principal>();
  /** By access key id. */
  readonly keys: ReadonlyMap<string, OwnedKey>;

  /** @param entries no two have the same token or access key id. */
  constructor(entries: readonly AccessEntry[]) {
    const keys = new Map<string, OwnedKey>();
    this.principals = entries.map(({ tokenHashes, keys: own, ...principal }) => {
      for (const hash of tokenHashes) this.byTokenHash.set(hash, principal);
      for (const [id, secret] of own) keys.set(id, { secret, principal });
      return principal;
    });
    this.keys = keys;
    this.digest = hashOf(JSON.stringify(entries.map((entry) => [entry, ...entry.keys])));
  }

  ofToken(token: string): Principal | undefined {
    return this.byTokenHash.get(hashOf(token));
  }
}

/** How the access file holds a token. Tokens are random and long, so a plain hash cannot be reversed. */
export function hashOf(token: string): string {
  return createHash('sha256').update(token).digest('hex');
}
