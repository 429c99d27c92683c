/**
 * The rights of a principal, from the fields of the access file or the flags of `ringload access`.
 *
 * `role` holds on `paths`, or on all paths. `read` and `load` list further paths with that role. Rights only add
 * up, so a field that could be taken for a restriction, and is none, is refused.
 */
import { invalidArgument } from '../base/errors.ts';
import { ROLES, type Principal, type Role } from '../read/rights/principal.ts';
import { isAtOrBelow } from '../stores/path.ts';

export const PATH_FIELDS = ['paths', 'read', 'load'] as const;

/** The paths are canonical, and no list is empty. */
export type StatedRights = { readonly role?: Role } & {
  readonly [Field in (typeof PATH_FIELDS)[number]]?: readonly string[];
};

export type Rights = Pick<Principal, 'role' | 'paths' | 'loadPaths'>;

/** @throws invalid_argument */
export function rightsOf({ role, paths, read = [], load = [] }: StatedRights): Rights {
  if (role === undefined && (paths !== undefined || read.length + load.length === 0))
    throw invalidArgument(`expected a role: ${ROLES.join(', ')}`);
  const [further] = [...read, ...load];
  if (role !== undefined && further === undefined)
    return { role, ...(paths && { paths: outermost(paths) }) };
  if (role === 'admin')
    throw invalidArgument(
      `an admin has that role on all its paths, so ${further} can have no other`,
    );
  const hasAll = role !== undefined && paths === undefined;
  const idle = role === 'load' ? further : read[0];
  if (hasAll && idle !== undefined) {
    const rule = 'leave the role out, or name its paths';
    throw invalidArgument(`the role ${role} holds on all paths, also on ${idle}: ${rule}`);
  }
  const pathsWith = (wanted: Role, own: readonly string[]): readonly string[] =>
    role === wanted ? [...(paths ?? []), ...own] : own;
  const [readPaths, loadPaths] = [pathsWith('read', read), outermost(pathsWith('load', load))];
  for (const path of readPaths) {
    const around = loadPaths.find((each) => isAtOrBelow(each, path));
    if (around === undefined) continue;
    const rule = 'a path cannot have a lower role than one around it';
    throw invalidArgument(`${path} has the role read, but ${around} has the role load: ${rule}`);
  }
  if (hasAll) return { role: 'load', loadPaths };
  const all = outermost([...readPaths, ...loadPaths]);
  if (loadPaths.length === 0) return { role: 'read', paths: all };
  return { role: 'load', paths: all, ...(readPaths.length > 0 && { loadPaths }) };
}

/** Such as `read on s3://data; load on s3://out/a, s3://out/b`. */
export function rightsText({ role, paths, loadPaths }: Rights): string {
  const listed = (all?: readonly string[]): string => all?.toSorted().join(', ') ?? 'all paths';
  if (!loadPaths) return `${role} on ${listed(paths)}`;
  const readPaths = paths?.filter((path) => !loadPaths.includes(path));
  return `read on ${listed(readPaths)}; load on ${listed(loadPaths)}`;
}

function outermost(paths: readonly string[]): string[] {
  const isInside = (path: string): boolean =>
    paths.some((other) => other !== path && isAtOrBelow(other, path));
  return [...new Set(paths.filter((path) => !isInside(path)))];
}
