/** What callers may do without a token or a signature. */
import { ANYONE, type Principal, type Role } from '../read/rights/principal.ts';

/** Their roles. Absent: they are refused. Plain values. */
export interface Tokenless {
  /** Of the user that runs the peer, and of root, on the peer's own host. */
  readonly ownUser?: Role | undefined;
  readonly others?: Role | undefined;
}

export const ONLY_OWN_USER =
  "this port serves only the user that runs the peer, and root: make a token or a key pair with 'ringload access', or set access.anonymousRole";

const WITH_ROLE: Readonly<Record<Role, Principal>> = {
  read: { ...ANYONE, role: 'read' },
  load: { ...ANYONE, role: 'load' },
  admin: ANYONE,
};

export function tokenlessPrincipal(roles: Tokenless, isOwnUser = false): Principal | undefined {
  const role = isOwnUser ? roles.ownUser : roles.others;
  return role && WITH_ROLE[role];
}
