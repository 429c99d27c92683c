/** A person or program that uses the cluster: its role, and the paths that it may use and see. */
import { RingloadError } from '../../base/errors.ts';
import { ANYONE_NAME, type PrincipalLimits } from '../../base/model/principal-limits.ts';
import { comparePaths, isAtOrBelow } from '../../stores/path.ts';
import { asSeenFrom, livePathOf } from '../../base/model/snapshots/snapshot-path.ts';

/** What a principal may do. Each role includes the roles before it. */
export const ROLES = ['read', 'load', 'admin'] as const;
export type Role = (typeof ROLES)[number];

export function includesRole(held: Role, wanted: Role): boolean {
  return ROLES.indexOf(held) >= ROLES.indexOf(wanted);
}

export interface Principal {
  readonly name: string;
  /** The highest that it has on any path. {@link roleAt} gives that of one path. */
  readonly role: Role;
  /**
   * Canonical paths, none below another. The principal may name them and what lies below them. Absent:
   * every path.
   */
  readonly paths?: readonly string[];
  /**
   * Present if it has the role `load` only on these, and `read` on its other paths. Canonical, none below
   * another, and each at or below one of `paths`.
   */
  readonly loadPaths?: readonly string[];
  /** Absent: it has none. */
  readonly limits?: PrincipalLimits;
  /** Those that it has chosen for this request, as `chosenPath` takes them. Absent: it reads the current ones. */
  readonly snapshots?: string;
}

/** @param snapshots empty: it has chosen none */
export function withSnapshots(principal: Principal, snapshots: string): Principal {
  if (snapshots === '') return principal;
  const chosen = { ...principal, snapshots };
  if (isAnyone(principal)) withoutToken.add(chosen);
  return chosen;
}

/** Everybody, as long as nobody has to present a token. */
export const ANYONE: Principal = { name: ANYONE_NAME, role: 'admin' };

const withoutToken = new WeakSet([ANYONE]);

/** An admin of the access file may have the same name. */
export function isAnyone(principal: Principal): boolean {
  return withoutToken.has(principal);
}

/** A caller without a valid token, where one is wanted. */
export const NOBODY: Principal = { name: 'nobody', role: 'read', paths: [] };

/** Some stores take keys for file paths. There, `a/../b` is `b`. */
const DOTS = /(?:^|\/)\.\.?(?:\/|$)/;

/** A file in a snapshot has the rights of its live path. */
export function mayUse({ paths }: Principal, path: string): boolean {
  if (paths === undefined) return true;
  const live = livePathOf(path);
  return paths.some((root) => isAtOrBelow(root, live)) && !DOTS.test(path);
}

/** @throws forbidden for a path that the principal may not use */
export function requireUse(principal: Principal, path: string): void {
  if (mayUse(principal, path)) return;
  const own = principal.paths?.join(', ') ?? '';
  const cause =
    principal === NOBODY ? 'a request for a path needs a token' : `its paths are ${own}`;
  const message = `${principal.name} may not use '${path.slice(0, 200)}': ${cause}`;
  throw new RingloadError('forbidden', message);
}

/** The principal as it may load, free and write: only with the paths on which it has the role `load`. */
export function asLoader({ loadPaths, ...principal }: Principal): Principal {
  const paths = principal.role === 'read' ? [] : loadPaths;
  return paths ? { ...principal, paths } : principal;
}

/** The role that holds for the path and for all below it. Undefined: the principal may not use the path. */
export function roleAt(principal: Principal, path: string): Role | undefined {
  if (!mayUse(principal, path)) return undefined;
  return mayUse(asLoader(principal), path) ? principal.role : 'read';
}

/** @throws forbidden unless the principal has the role `load` or `admin` on the path */
export function requireLoad(principal: Principal, path: string): void {
  requireUse(principal, path);
  if (roleAt(principal, path) !== 'read') return;
  const own = principal.loadPaths ? `, which it has only on ${principal.loadPaths.join(', ')}` : '';
  const message = `${principal.name} has the role read on '${path.slice(0, 200)}': this needs the role load${own}`;
  throw new RingloadError('forbidden', message);
}

/**
 * What a principal sees of a directory: all of it, or its own paths below it, in the order of the files
 * that they contain. Empty if the principal may use nothing there.
 */
export function partsOf(principal: Principal, root: string): readonly string[] {
  if (mayUse(principal, root)) return [root];
  const below = (principal.paths ?? [])
    .filter((path) => isAtOrBelow(livePathOf(root), path))
    .map((path) => asSeenFrom(root, path));
  return below.sort((left, right) => comparePaths(`${left}/`, `${right}/`));
}

// Keeps the paths of others out of the texts that a principal with paths gets.
//
// Messages are written by all parts, and by peers of other versions, for readers who may see everything: a
// full cache names the pins, a conflict the other job, a failed store its last file. So texts are checked
// where they leave the peer. A path may contain any character and has no end that could be found, so a
// text is cut where the first foreign path begins.

/**
 * The beginning of a path, up to where prose usually goes on. A web address that names only a server is
 * no path, but the endpoint of a store or of a peer.
 */
const PATH = /\b(?:https?:\/\/[^\s/]*\/[^\s,;:'")]+|(?!https?:)[a-z][a-z0-9]*:\/\/[^\s,;:'")]*)/g;
/** What follows a path in prose, or leads to one below it. */
const END = /^(?:$|[/\s,;:'")]|\.(?:\s|$))/;
const CUT = '[other paths are not shown]';

/** The text up to its first path that is neither the principal's nor a directory above these. */
export function textFor({ paths }: Principal, text: string): string {
  if (paths === undefined) return text;
  for (const { 0: named, index } of text.matchAll(PATH)) {
    const isShown = (own: string): boolean =>
      isAtOrBelow(named, own) ||
      (text.startsWith(own, index) && END.test(text.slice(index + own.length)));
    if (paths.some(isShown)) continue;
    const shown = text.slice(0, index);
    const isInBrackets = shown.lastIndexOf('(') > shown.lastIndexOf(')');
    return `${shown}…${isInBrackets ? ')' : ''} ${CUT}`;
  }
  return text;
}

/** A copy of a failure or an incident with {@link textFor} of its message. */
export function messageFor<T extends { readonly message: string }>(
  principal: Principal,
  reported: T,
): T {
  return { ...reported, message: textFor(principal, reported.message) };
}

/** The error as the principal may see it. Refusals of a request only repeat what it has sent. */
export function errorFor<T>(principal: Principal, thrown: T): T | RingloadError {
  if (!(thrown instanceof RingloadError)) return thrown;
  const { code, message, details } = thrown;
  if (code === 'forbidden' || code === 'invalid_argument') return thrown;
  const shown = textFor(principal, message);
  return shown === message ? thrown : new RingloadError(code, shown, { details, cause: thrown });
}
