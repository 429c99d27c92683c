/**
 * Mounts: the prefixes of under stores that this cluster may access, and how to reach each store.
 *
 * Endpoints and credentials come only from the mounts, never from a request. A mount names the source of its
 * credentials (environment variables or files); it never contains the credentials.
 */

/** The source of a mount's credentials. Its kind of store says what they mean. */
export type CredentialSource =
  /** Requests are not signed. For public buckets. */
  | { readonly kind: 'anonymous' }
  | {
      readonly kind: 'env';
      readonly accessKeyIdName: string;
      readonly secretAccessKeyName: string;
      readonly sessionTokenName?: string;
    }
  /**
   * Each file contains one value; white space around it is ignored. The files are read again when
   * the store refuses the credentials.
   */
  | {
      readonly kind: 'file';
      readonly accessKeyIdPath: string;
      readonly secretAccessKeyPath: string;
      readonly sessionTokenPath?: string;
    }
  | SecretSource;

/** The source of a single secret, such as a token. */
export type SecretSource =
  | { readonly kind: 'env-token'; readonly tokenName: string }
  | { readonly kind: 'file-token'; readonly tokenPath: string };

export function isToken(source: CredentialSource): source is SecretSource {
  return source.kind === 'env-token' || source.kind === 'file-token';
}

/** Deadlines, budgets and bounds of the traffic to one mount. */
export interface UfsLimits {
  /** Deadline for a TCP connect. */
  readonly connectTimeoutMs: number;
  /**
   * From sending a request to the last header byte of the response. Includes the TLS handshake and the
   * wait for a free socket.
   */
  readonly requestTimeoutMs: number;
  /** Deadline for a whole listing page or a whole stat, including the body. */
  readonly listTimeoutMs: number;
  /** Deadline for a whole readRange with its retries. Only time spent waiting for the store counts. */
  readonly readTimeoutMs: number;
  /**
   * A body is given up if fewer than `throughputMinBytes` arrive within this time. Only time spent
   * waiting for the store counts.
   */
  readonly throughputWindowMs: number;
  readonly throughputMinBytes: number;
  /** Retries of one call. A readRange may retry once more for every 16 MiB. */
  readonly retryMaxCount: number;
  /**
   * Delay before the first retry. Each further retry doubles it, and each delay is jittered. Four
   * times as long when the store asks to slow down.
   */
  readonly retryDelayMs: number;
  readonly retryDelayMaxMs: number;
  /** Most sockets to the endpoint. Further requests wait; the wait counts as `requestTimeoutMs`. */
  readonly connectionMaxCount: number;
}

export const UFS_DEFAULT_LIMITS: UfsLimits = {
  connectTimeoutMs: 3_000,
  requestTimeoutMs: 20_000,
  listTimeoutMs: 60_000,
  readTimeoutMs: 600_000,
  throughputWindowMs: 10_000,
  throughputMinBytes: 64 * 1024,
  retryMaxCount: 4,
  retryDelayMs: 100,
  retryDelayMaxMs: 5_000,
  connectionMaxCount: 128,
};

/**
 * The settings that code outside a store reads. `stores/kind.ts` and `stores/settings.ts` describe
 * them, and each kind of store adds its own.
 */
export interface MountSettings {
  readonly endpoint?: string;
  readonly credentials?: CredentialSource;
  readonly responseChecksums?: 'verify' | 'thorough' | 'ignore';
  readonly freshness?: string;
  /** A stored mount may have a further value: see `retired-settings.ts`. */
  readonly writes?: 'refused' | 'live';
  readonly bucket?: string;
  readonly [setting: string]: unknown;
}

export function takesWrites({ writes }: Pick<MountSettings, 'writes'>): boolean {
  return writes === 'live';
}

export interface MountConfig extends MountSettings {
  /** The mounted prefix. */
  readonly path: string;
  readonly limits?: Partial<UfsLimits>;
}

/** The settings of a store decide what its paths show. They come into force later than the entries that change them. */
export interface FollowedMounts {
  /** Waits for those of the applied state. False: the peer still has those of its last run. */
  areInForce(): Promise<boolean>;
  /** The same for a peer that has proved its state to be current, and so no longer needs those of its last run. */
  follow(): Promise<void>;
}
