/**
 * The checked mounts of a peer. Every access to a store goes through {@link MountTable}, which compares whole
 * path segments. So nothing outside a configured mount is ever contacted.
 */
import { cited, shell } from '../base/text/shell.ts';
import { RingloadError } from '../base/errors.ts';
import { settingFault } from './settings.ts';
import { kindOf, refusalOf, STORE_KINDS } from './table.ts';
import { canonicalRoot, isAtOrBelow, parsePath } from './path.ts';
import type { UnderStore, UnderStores } from './under-store.ts';
import type { MountConfig } from './mounts.ts';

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
    const known = this.mounts.join(', ') || 'none yet';
    const message = `${path} lies outside every store: the cluster has ${known}; ${mountAdvice(path)}`;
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
  return `add it with ${cited(shell`ringload mount add ${mount}`)}`;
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
