/** One request's use of the services: who sent it, and what is noted of its changes. */
import type { LinkRights } from '../../../read/rights/link-rights.ts';
import { requireUse, type Principal } from '../../../read/rights/principal.ts';
import type { AuditEntry } from '../../../base/model/audit.ts';
import { RingloadError } from '../../../base/errors.ts';
import type { Attempt } from '../../../write/once/attempt.ts';

export interface Use {
  readonly caller: Principal;
  readonly links: LinkRights;
  readonly attempt: () => Attempt;
  /** Notes a change that was made. */
  readonly note: (change: Pick<AuditEntry, 'action' | 'subject' | 'details'>) => void;
}

/** @throws forbidden unless the caller is an admin */
export function requireAdmin({ caller }: Pick<Use, 'caller'>, what: string): void {
  if (caller.role === 'admin') return;
  const message = `${caller.name} may not ${what}: that needs the role admin, not ${caller.role}`;
  throw new RingloadError('forbidden', message);
}

/** @throws forbidden for a path that the caller may not use */
export function requirePath({ caller }: Pick<Use, 'caller'>, path: string): void {
  requireUse(caller, path);
}
