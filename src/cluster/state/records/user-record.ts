/** The principals that live in the cluster, with their tokens and key pairs. See `auth/cluster-users.ts`. */
import type { LimitName } from '../../../base/model/principal-limits.ts';

export interface UserRights {
  readonly role: 'read' | 'load' | 'admin';
  readonly paths?: readonly string[];
  readonly loadPaths?: readonly string[];
}

/** As the access file has them. */
export type LimitTexts = Readonly<Partial<Record<LimitName, string>>>;

export interface CredentialRecord {
  /** Of a key pair, its access key id. It tells nothing of a token. */
  readonly id: string;
  readonly label?: string;
  readonly madeAtMs: number;
  readonly expiresAtMs?: number;
  /** Of a token. */
  readonly hash?: string;
  /** The secret key of a key pair, encrypted with each secret that the cluster has, the newest last. */
  readonly sealed?: readonly string[];
}

export interface UserRecord {
  readonly name: string;
  readonly rights: UserRights;
  readonly limits: LimitTexts;
  readonly credentials: readonly CredentialRecord[];
}
