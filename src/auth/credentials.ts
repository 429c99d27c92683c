/** New tokens and key pairs, and what the secret of the cluster protects and proves. */
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  hkdfSync,
  timingSafeEqual,
} from 'node:crypto';
import type { Principal } from '../read/rights/principal.ts';
import type { KeyPair } from './job-credentials.ts';

const CIPHER = 'aes-256-gcm';
const [NONCE_BYTES, TAG_BYTES] = [12, 16];
const SECRET_TOKEN = /^rl_secret\.(\d{1,12})\.([\w-]{43})$/;
/** As for a signed request of S3, the clocks may differ by so much. */
const SECRET_TOKEN_S = 15 * 60;

/** Of a source that is fit for secrets. */
export type RandomBytes = (count: number) => Buffer;

/** Whoever has the secret of the cluster. No user can have this name. */
const SECRET_HOLDER: Principal = { name: '(secret)', role: 'admin' };

export function newToken(randomBytes: RandomBytes): string {
  return `rl_${randomBytes(32).toString('base64url')}`;
}

export function newKeyPair(randomBytes: RandomBytes): KeyPair {
  const id = `RL${randomBytes(9).toString('hex').toUpperCase()}`;
  return { id, secret: randomBytes(30).toString('base64url') };
}

export function seal(
  { id, secret }: KeyPair,
  clusterSecret: string,
  randomBytes: RandomBytes,
): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, keyOf(clusterSecret, id), nonce);
  const text = Buffer.concat([cipher.update(secret), cipher.final()]);
  return Buffer.concat([nonce, cipher.getAuthTag(), text]).toString('base64url');
}

/** Undefined: it was sealed with another secret. */
export function unseal(id: string, sealed: string, clusterSecret: string): string | undefined {
  const bytes = Buffer.from(sealed, 'base64url');
  const cipher = createDecipheriv(CIPHER, keyOf(clusterSecret, id), bytes.subarray(0, NONCE_BYTES));
  cipher.setAuthTag(bytes.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES));
  const text = cipher.update(bytes.subarray(NONCE_BYTES + TAG_BYTES));
  try {
    return Buffer.concat([text, cipher.final()]).toString();
  } catch {
    return undefined;
  }
}

function keyOf(clusterSecret: string, id: string): Buffer {
  return Buffer.from(hkdfSync('sha256', clusterSecret, id, 'ringload key pair', 32));
}

/** A token that is made of the secret, and soon ends, because nobody can revoke it. */
export function secretTokenOf(clusterSecret: string, wallMs: number): string {
  const seconds = Math.floor(wallMs / 1000);
  const mac = createHmac('sha256', clusterSecret).update(`ringload admin\n${seconds}`);
  return `rl_secret.${seconds}.${mac.digest('base64url')}`;
}

export function isSecretToken(token: string | undefined): boolean {
  return token?.startsWith('rl_secret.') === true;
}

/** Undefined unless the token is made of one of these secrets, and is recent. */
export function secretHolderOf(
  token: string,
  clusterSecrets: readonly string[],
  wallMs: number,
): Principal | undefined {
  const seconds = Number(SECRET_TOKEN.exec(token)?.[1]);
  if (!(Math.abs(wallMs / 1000 - seconds) <= SECRET_TOKEN_S)) return undefined;
  const given = Buffer.from(token);
  const isRight = clusterSecrets.some((secret) => {
    const right = Buffer.from(secretTokenOf(secret, 1000 * seconds));
    return right.length === given.length && timingSafeEqual(right, given);
  });
  return isRight ? SECRET_HOLDER : undefined;
}
