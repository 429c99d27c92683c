/**
 * Mounts: the prefixes of under stores that this cluster may access, and how to reach each store.
 *
 * Every access to a store goes through {@link MountTable}, which compares whole path segments. So
 * nothing outside a configured mount is ever contacted. Endpoints and credentials come only from the
 * mounts, never from a request. A mount names the source of its credentials (environment variables
 * or files); it never contains the credentials.
 */
import { RingloadError } from '../base/errors.ts';
import { settingFault } from './settings.ts';
import { kindOf, refusalOf, STORE_KINDS } from './table.ts';
import { canonicalRoot, isAtOrBelow, parsePath } from './path.ts';
import type { UnderStore, UnderStores } from './under-store.ts';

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
  | TokenSource;

/** The source of a single secret, such as a token. */
export type TokenSource =
  | { readonly kind: 'env-token'; readonly tokenName: string }
  | { readonly kind: 'file-token'; readonly tokenPath: string };

export function isToken(source: CredentialSource): source is TokenSource {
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
  readonly writes?: 'refused' | 'through';
  readonly bucket?: string;
  readonly [setting: string]: unknown;
}

export interface MountConfig extends MountSettings {
  /** The mounted prefix. */
  readonly path: string;
  readonly limits?: Partial<UfsLimits>;
}

/**
 * Checks one mount and returns it with its canonical path.
 * @throws config_invalid naming the mount and the rule.
 */
export function checkMount<Mount extends MountConfig>(mount: Mount): Mount {
  const refusal = refusalOf(mount.path);
  if (refusal !== undefined) throw invalid(mount.path, refusal);
  const path = canonicalMountPath(mount.path);
  const { limits, ...settings } = { ...mount, path };
  const kind = kindOf(path);
  const fault = kind && settingFault(kind, settings);
  if (fault?.name === 'endpoint') checkEndpoint(path, mount.endpoint ?? '');
  if (fault) throw invalid(path, fault.name ? `${fault.name}: ${fault.rule}` : fault.rule);
  for (const [name, value] of Object.entries(limits ?? {})) {
    const smallest = name === 'retryMaxCount' || name === 'throughputMinBytes' ? 0 : 1;
    if (!Number.isSafeInteger(value) || value < smallest) {
      throw invalid(path, `limits.${name} is ${value}, expected a whole number from ${smallest}`);
    }
  }
  return { ...mount, path };
}

export interface MountedStore {
  readonly path: string;
  readonly store: UnderStore;
}

/** Finds the mount of a path. The longest matching prefix wins, so mounts may be nested. */
export class MountTable implements UnderStores {
  readonly mounts: readonly string[];
  readonly #longestFirst: readonly MountedStore[];

  /** @throws config_invalid for a malformed or repeated path. */
  constructor(mounted: readonly MountedStore[]) {
    const entries = mounted.map(({ path, store }) => ({ path: canonicalMountPath(path), store }));
    this.mounts = entries.map(({ path }) => path);
    for (const [index, path] of this.mounts.entries()) {
      if (this.mounts.indexOf(path) !== index) throw invalid(path, 'is configured twice');
    }
    this.#longestFirst = entries.toSorted((a, b) => b.path.length - a.path.length);
  }

  storeOf(path: string): UnderStore {
    parsePath(path);
    const found = this.#longestFirst.find((mounted) => isAtOrBelow(mounted.path, path));
    if (found) return found.store;
    const known = this.mounts.length === 0 ? 'none is configured' : this.mounts.join(', ');
    const message = `${path} lies outside every store: ${known}; ${mountAdvice(path)}`;
    throw new RingloadError('path_not_mounted', message, { details: { path } });
  }

  async close(): Promise<void> {
    const stores = new Set(this.#longestFirst.map(({ store }) => store));
    await Promise.all([...stores].map((store) => store.close()));
  }
}

/** Names the usual mount that would contain the path. */
function mountAdvice(path: string): string {
  const meant = STORE_KINDS.map((each) => each.meantBy?.(path)).find(Boolean);
  if (meant !== undefined)
    return `write ${meant}, and if that is in no store, ${mountAdvice(meant)}`;
  const kind = kindOf(path);
  const parts = parsePath(path);
  if (kind?.isDirectory) {
    return `a directory is added in the configuration of every peer: --mount ${parts.scheme}:///DIRECTORY`;
  }
  const mount = kind?.mountOf?.(parts) ?? `${parts.scheme}://${parts.authority}`;
  return `add it with 'ringload mount add ${mount}'`;
}

function canonicalMountPath(text: string): string {
  try {
    return canonicalRoot(text);
  } catch (thrown) {
    throw new RingloadError('config_invalid', `store: ${(thrown as Error).message}`, {
      cause: thrown,
    });
  }
}

/** Says more exactly what is wrong with an endpoint that was refused. */
function checkEndpoint(path: string, endpoint: string): void {
  const url = URL.canParse(endpoint) ? new URL(endpoint) : undefined;
  if (!url || (url.protocol !== 'http:' && url.protocol !== 'https:')) {
    throw invalid(path, 'its endpoint is not of the form http(s)://host[:port]');
  }
  // The messages do not repeat the endpoint, because it may contain a password.
  if (url.username !== '' || url.password !== '') {
    throw invalid(path, 'its endpoint contains credentials: put them into `credentials`');
  }
  if (url.pathname !== '/' || url.search !== '' || url.hash !== '') {
    throw invalid(path, 'its endpoint has a path, query or fragment');
  }
}

function invalid(path: string, rule: string): RingloadError {
  return new RingloadError('config_invalid', `store ${path}: ${rule}`);
}
