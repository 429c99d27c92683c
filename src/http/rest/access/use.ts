/** One request's use of the services: who sent it, what right it needs, and what is noted of its changes. */
import { type Ends, isWithinHost } from '../../../base/connection-ends.ts';
import type { LinkRights } from '../../../read/rights/link-rights.ts';
import {
  requireLoad,
  requireUse,
  type Principal,
  isAnyone,
  partsOf,
  type Role,
} from '../../../read/rights/principal.ts';
import type { AuditEntry } from '../../../base/model/reports/audit.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { Attempt } from '../../../write/once/attempt.ts';

export interface Use {
  readonly caller: Principal;
  readonly links: LinkRights;
  readonly attempt: Attempt;
  /** Notes a change that was made. */
  readonly note: (change: Pick<AuditEntry, 'action' | 'subject' | 'details'>) => void;
}

/** @throws forbidden unless the caller is an admin */
export function requireAdmin({ caller }: Pick<Use, 'caller'>, what: string): void {
  if (caller.role === 'admin') return;
  const message = `${caller.name} may not ${what}: that needs the role admin, not ${caller.role}`;
  throw new RingloadError('forbidden', message);
}

/** The name under which pins and frees of the caller are recorded. Undefined for an admin without a token. */
export function ownerOf({ caller }: Use): string | undefined {
  return isAnyone(caller) ? undefined : caller.name;
}

/**
 * `read` looks at something, `load` changes what is cached, `admin` changes rules and the cluster. `open`
 * needs no token, and `metrics` needs one only if `access.metrics` is `token`.
 */
export type RouteRole = Role | 'open' | 'metrics';

/** What a caller needs for an operation. */
export interface Right<OfPath = 'named' | 'partly'> {
  readonly role: RouteRole;
  /**
   * For a caller with paths of its own:
   * - `named`: it has the role on the `path` of the request, if that is given;
   * - `partly`: it may use that path, or something below it;
   * - `all`: it is refused, because the operation concerns every path;
   * - `own`: `run` refuses or leaves out the paths of others, as `services.files` and `services.jobs` do;
   * - `none`: the operation concerns no path.
   */
  readonly paths: 'all' | 'own' | 'none' | OfPath;
  /** Without a token, a peer takes the request only from its own host. */
  readonly isLocalIfOpen?: true;
}

/** The role was checked before the request was read. @throws forbidden */
export function requireRight(right: Right, caller: Principal, ends: Ends, path?: string): void {
  if (right.isLocalIfOpen) requireAdminOrHost(caller, ends);
  if (right.paths === 'all' && caller.paths) {
    const message = `${caller.name} may not make a request that concerns all paths, because it has paths of its own`;
    throw new RingloadError('forbidden', message);
  }
  if (path === undefined) return;
  if (right.paths === 'named') (right.role === 'load' ? requireLoad : requireUse)(caller, path);
  if (right.paths === 'partly') requirePart(caller, path);
}

/** @throws forbidden unless the caller may use the path, or something below it */
export function requirePart(caller: Principal, path: string): void {
  if (partsOf(caller, path).length === 0) requireUse(caller, path);
}

/**
 * For a route of the role admin that needs a token if the request comes over the network.
 * @throws forbidden if the caller has no token, and is on another host
 */
export function requireAdminOrHost(caller: Principal | undefined, ends: Ends): void {
  if (!caller || !isAnyone(caller) || isWithinHost(ends)) return;
  const message = `without a token, this peer takes this request only from its own host, not from ${ends.remoteAddress ?? ''}: run the command there, or set up a token with the role admin`;
  throw new RingloadError('forbidden', message);
}
